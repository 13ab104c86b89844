package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/raftfsmtest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// forgetLimit is how long after a kill a gateway must be forgotten.
const forgetLimit = 90 * time.Second

// pool starts ephemeral gateways beside the nodes of a world.
type pool struct {
	*World
	t       *testing.T
	token   string
	started []*ephemeral
}

// ephemeral is one process of a pool.
type ephemeral struct {
	*cluster.Node
	host    string
	metrics *prometheus.Registry
}

// newPool forms a cluster, and ends it and all gateways with the test.
func newPool(t *testing.T, o Options) *pool {
	p := &pool{World: formed(t, o), t: t}
	t.Cleanup(func() {
		for _, g := range p.started {
			g.Kill()
		}
		p.Close(false)
		for _, failure := range p.failures {
			t.Error(failure)
		}
	})
	p.await("a pool token", readyLimit, func() error {
		token, err := p.store().CreatePoolToken(t.Context(), "edge", 0)
		p.token = token.Token
		return err
	})
	return p
}

func (p *pool) store() *cluster.Node { return p.running(p.nodes[0]) }

func (p *pool) await(what string, limit time.Duration, lack func() error) {
	p.t.Helper()
	if err := p.until(limit, lack); err != nil {
		p.t.Fatalf("%s: %v", what, err)
	}
}

// launch starts a gateway on each host at the same time.
func (p *pool) launch(hosts ...string) []*ephemeral {
	p.t.Helper()
	first := len(p.started)
	for _, host := range hosts {
		m := &machine{id: "edge", host: host, dir: filepath.Join(p.opt.Dir, fmt.Sprint("g", len(p.started))), disk: raftfsmtest.NewDisk()}
		g := &ephemeral{host: host, metrics: prometheus.NewRegistry()}
		cfg := p.config(m, 0)
		cfg.Ephemeral, cfg.Roles, cfg.BootstrapExpect, cfg.JoinToken = true, []string{cluster.RoleGateway}, 0, p.token
		cfg.Stable, cfg.Logger, cfg.Fatal, cfg.Registerer = m.disk.Stable, p.opt.Log, nil, g.metrics
		p.Hub.PowerOn(host)
		var err error
		if g.Node, err = cluster.Start(p.t.Context(), cfg); err != nil {
			p.t.Fatal(err)
		}
		p.started = append(p.started, g)
	}
	return p.started[first:]
}

// start launches gateways, and waits until all of them are ready.
func (p *pool) start(hosts ...string) []*ephemeral {
	p.t.Helper()
	gateways := p.launch(hosts...)
	for _, g := range gateways {
		p.await(g.ID()+" to be ready", readyLimit, g.unready)
	}
	return gateways
}

func (g *ephemeral) unready() error {
	for _, c := range g.ReadyChecks() {
		if !c.OK {
			return errors.Join(fmt.Errorf("%s: %s", c.Name, c.Detail), g.Failure())
		}
	}
	return nil
}

func (p *pool) kill(g *ephemeral) {
	p.Hub.Kill(g.host)
	g.Kill()
}

func (p *pool) stop(g *ephemeral) {
	p.t.Helper()
	if err := g.Stop(p.t.Context()); err != nil {
		p.t.Fatal(err)
	}
	if _, err := os.Stat(g.Cfg.DataDir); !errors.Is(err, os.ErrNotExist) {
		p.t.Errorf("the directory of a stopped gateway: %v", err)
	}
}

func (p *pool) awaitForgotten(limit time.Duration, g *ephemeral) {
	p.t.Helper()
	p.await(g.ID()+" to be forgotten", limit, func() error {
		if rec := p.store().Groups.View().Nodes[g.ID()]; rec != nil {
			return fmt.Errorf("it is %s", rec.Status())
		}
		return nil
	})
}

// watchHealth fails the test if the first store node reports a problem before the returned function is called.
func (p *pool) watchHealth() (stop func()) {
	ctx, cancel := context.WithCancel(p.t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ; ctx.Err() == nil; time.Sleep(700 * time.Millisecond) {
			if s := p.store().Status(context.Background()); ctx.Err() == nil && (!s.Healthy || len(s.Hints) > 0) {
				p.Failf("I38: the cluster reports %q and %q", s.Reasons, s.Hints)
			}
		}
	}()
	stop = func() { cancel(); <-done }
	p.t.Cleanup(stop)
	return stop
}

// watcher connects a client that counts the messages of a topic.
func (p *pool) watcher(name, host, topic string, transient bool) *atomic.Int32 {
	p.t.Helper()
	var got atomic.Int32
	c := p.newClient(name)
	c.transient = transient
	c.onPacket = func(_ int32, pk mqtt.Packet) {
		if _, ok := pk.(*mqtt.Publish); ok {
			got.Add(1)
		}
	}
	if !c.subscribe(p.dial(c, host), topic, 1) {
		p.t.Fatalf("%s cannot subscribe", name)
	}
	return &got
}

func (p *pool) dial(c *client, host string) *mqttc.Client {
	p.t.Helper()
	mc, err := c.dial(p.t.Context(), host)
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { _ = mc.Close() })
	return mc
}

// device connects a client with a will and a session that expires, which subscribes and publishes once.
func (p *pool) device(g *ephemeral) {
	p.t.Helper()
	c := p.newClient("device-" + g.ID())
	c.edit = func(_ *checker.Event, connect *mqtt.Connect) {
		connect.Will, connect.SessionExpiry = &mqtt.Will{Topic: "will", QoS: 1}, 5
	}
	mc := p.dial(c, g.host)
	if !c.subscribe(mc, "commands/"+g.ID(), 1) {
		p.t.Fatalf("%s cannot subscribe", c.name)
	}
	if ack, err := mc.Publish(p.t.Context(), &mqtt.Publish{Topic: []byte("data"), QoS: 1}); err != nil || ack.Code >= mqtt.UnspecifiedError {
		p.t.Fatalf("%s cannot publish: %v %v", c.name, ack, err)
	}
}

// sessions counts the sessions of all shards.
func (p *pool) sessions() (n int) {
	for _, r := range p.store().Groups.Replicas() {
		n += r.State.Stats().Sessions
	}
	return n
}

// TestEphemeralGatewaysLeaveNoState_I38 lets gateways come and go in waves, and kills half of them. One gateway
// stays throughout. The long form has 200 of them.
func TestEphemeralGatewaysLeaveNoState_I38(t *testing.T) {
	waves, size, limit := 2, 6, realLimit
	if os.Getenv("FLOTILLA_SCENARIOS") != "" {
		waves, size, limit = 10, 20, 5*realLimit
	}
	bubbleWithin(t, 38, limit, func(t *testing.T, o Options) {
		p := newPool(t, o)
		stays := p.start("stays")[0]
		wills, stored, live := p.watcher("w", "n1", "will", false), p.watcher("s", "n2", "data", false), p.watcher("l", "stays", "data", true)
		events, err := p.store().OpenEvents(t.Context(), view.EventQuery{})
		if err != nil {
			t.Fatal(err)
		}
		defer events.Close()
		sessions, settings := p.sessions(), maps.Clone(p.store().Groups.View().Settings)
		healthy := p.watchHealth()
		var last *ephemeral
		for range waves {
			hosts := make([]string, size) // each wave reuses the addresses of the one before
			for i := range hosts {
				hosts[i] = fmt.Sprint("g", i)
			}
			gateways := p.start(hosts...)
			for _, g := range gateways {
				p.device(g)
			}
			for i, g := range gateways {
				if i%2 == 0 {
					p.stop(g)
					p.awaitForgotten(time.Second, g)
				}
			}
			for i, g := range gateways {
				if i%2 == 1 {
					p.kill(g)
					last = g
				}
			}
		}
		p.awaitForgotten(forgetLimit, last)
		time.Sleep(15 * time.Second) // the longest interval at which a node looks for what it can drop
		healthy()

		total := int32(waves * size)
		if wills.Load() != total || stored.Load() != total || live.Load() != total {
			t.Errorf("%d devices: %d wills, %d stored and %d forwarded messages", total, wills.Load(), stored.Load(), live.Load())
		}
		if now := p.sessions(); now != sessions {
			t.Errorf("%d sessions, and %d before", now, sessions)
		}
		if now := p.store().Groups.View().Settings; !maps.Equal(now, settings) {
			t.Errorf("the settings are %v, and were %v", now, settings)
		}
		p.checkNoTrace(stays)
		if err := p.Equal(); err != nil {
			t.Error(err)
		}
	})
}

// checkNoTrace fails if a node still has a Raft member, a map entry or a metric for another gateway than stays.
func (p *pool) checkNoTrace(stays *ephemeral) {
	gone := func(id string) bool {
		return strings.Contains(id, "edge"+command.PoolSeparator) && !strings.Contains(id, stays.ID())
	}
	nodes := []*cluster.Node{stays.Node}
	for _, m := range p.nodes {
		nodes = append(nodes, p.running(m))
	}
	for _, n := range nodes {
		if members := n.Groups.Group(0).Members(); len(members) != len(nodes) {
			p.t.Errorf("the control group on %s has the members %v", n.ID(), members)
		}
		synctest.Wait()
		left := mapsWithKeys(n, func(key string) bool { return command.PoolOf(key) == "edge" && gone(key) })
		// The dashboard's charts outlive a gateway by a day. The tests of cluster/internal/admin/history cover their bound and expiry.
		delete(left, "history.archive.copies")
		delete(left, "history.archive.cursors")
		if len(left) > 0 {
			p.t.Errorf("%s still has entries for forgotten gateways: %v", n.ID(), left)
		}
		if len(mapsWithKeys(n, func(key string) bool { return key == stays.ID() })) == 0 {
			p.t.Errorf("the search does not even find the running gateway on %s", n.ID())
		}
	}
	families, err := stays.metrics.Gather()
	if err != nil {
		p.t.Fatal(err)
	}
	for _, family := range families {
		if gone(strings.ReplaceAll(family.String(), stays.ID(), "")) {
			p.t.Errorf("%s still has series for forgotten gateways", family.GetName())
		}
	}
}

// A gateway survives a short network failure. After a long one it learns that it is forgotten.
func TestForgottenGatewayExits(t *testing.T) {
	bubble(t, 39, func(t *testing.T, o Options) {
		o.Shards = 1
		p := newPool(t, o)
		g := p.start("g")[0]
		p.Hub.Isolate(g.host)
		time.Sleep(clustertest.ForgetAfter / 4)
		p.Hub.HealAll()
		p.await("the gateway to return", readyLimit, g.unready)

		op, err := p.store().DrainNode(t.Context(), g.ID(), 7, false)
		if err != nil {
			t.Fatal(err)
		}
		p.Hub.Isolate(g.host)
		p.awaitForgotten(forgetLimit, g)
		v := p.store().Groups.View()
		if _, running := v.Running(); running || v.Settings["drain.rate."+g.ID()] != "" {
			t.Errorf("the drain %s outlives its gateway: %v, %v", op.ID, v.Operations, v.Settings)
		}
		p.Hub.HealAll()
		p.await("the gateway to exit", 10*time.Second, func() error {
			if err := g.Failure(); !errors.Is(err, cluster.ErrForgotten) {
				return fmt.Errorf("its failure is %w", err)
			}
			return nil
		})
	})
}

// Gateways join while a store node is down and an operation runs. The next control leader forgets them.
func TestEphemeralGatewaysInADegradedCluster(t *testing.T) {
	bubble(t, 40, func(t *testing.T, o Options) {
		o.Shards = 1
		p := newPool(t, o)
		down := p.nodes[2]
		p.Crash(true, 0, down)
		p.await("a drain that cannot finish", readyLimit, func() error {
			_, err := p.store().DrainNode(t.Context(), down.id, 0, false)
			return err
		})
		gateways := p.start("g0", "g1", "g2")
		p.device(gateways[0])
		p.Start(down)
		p.kill(gateways[0])
		p.await("the store node to return", readyLimit, func() error {
			return errors.Join(p.store().UndrainNode(t.Context(), down.id), p.missing(down))
		})
		leader := p.lead.latest(0)
		p.Crash(false, 0, leader)
		p.Start(leader)
		p.await("the cluster", readyLimit, p.ready)
		for _, g := range gateways[1:] {
			p.await("the gateway to serve", readyLimit, g.unready)
			p.device(g)
		}
		p.awaitForgotten(forgetLimit, gateways[0])
	})
}

// The child of a split inherits the lane of a killed gateway, and must forget it too.
func TestEphemeralGatewaysAcrossASplit(t *testing.T) {
	bubble(t, 41, func(t *testing.T, o Options) {
		o.Shards = 1
		p := newPool(t, o)
		wills := p.watcher("w", "n1", "will", false)
		gateways := p.start("stays", "stopped", "killed")
		p.device(gateways[1])
		p.device(gateways[2])
		p.stop(gateways[1])
		p.await("the split to begin", readyLimit, func() error {
			_, err := p.store().SplitShard(t.Context(), 1, view.SplitOptions{})
			return err
		})
		p.kill(gateways[2])
		p.await("the split to end", readyLimit, func() error {
			if v := p.store().Groups.View(); v.Shards != 2 || v.Split != nil {
				return fmt.Errorf("%d shards, operations %+v", v.Shards, v.Operations)
			}
			return nil
		})
		next := p.start("killed")[0]
		p.device(next)
		p.awaitForgotten(forgetLimit, gateways[2])
		p.stop(next)
		time.Sleep(15 * time.Second)
		if n := wills.Load(); n != 3 {
			t.Errorf("%d wills of 3 devices", n)
		}
		p.checkNoTrace(gateways[0])
	})
}
