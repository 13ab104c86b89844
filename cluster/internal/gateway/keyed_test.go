package gateway_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func setRouteKey(t *testing.T, n *cluster.Node, levels uint32) {
	t.Helper()
	clustertest.WaitFor(t, time.Minute, "route_key_levels to be accepted", func() string {
		if _, err := n.Access.ChangeTenant(t.Context(), "default", view.TenantChange{RouteKeyLevels: &levels}); err != nil {
			return err.Error()
		}
		return ""
	})
}

func awaitRoutes(t *testing.T, n *cluster.Node, want int) {
	t.Helper()
	clustertest.WaitFor(t, time.Minute, fmt.Sprint(want, " routes on ", n.ID()), func() string {
		if got := n.Gateway.HeldRoutes(); got != want {
			return fmt.Sprint("it has ", got)
		}
		return ""
	})
}

// TestRouteKeysOnAGateway takes each kind of publish through a node that holds none of the keyed routes.
func TestRouteKeysOnAGateway(t *testing.T) {
	t.Parallel()
	store, gateway := clustertest.WithGateway(t, func(cfg *cluster.Config) {
		cfg.Settings.InboxMaxMessages, cfg.Settings.InboxOverflow = 100, "refuse"
		cfg.Session.MaxPacketSize = 2 << 20
	})
	var durable, transient, worker clustertest.Inbox
	clustertest.Subscribe(t, clustertest.Dial(t, store, "durable", false, durable.OnMessage), "devices/1/#", 2)
	clustertest.Subscribe(t, clustertest.Dial(t, gateway, "transient", true, transient.OnMessage), "devices/1/+", 1)
	awaitRoutes(t, gateway, 2)
	setRouteKey(t, gateway, 2)
	awaitRoutes(t, gateway, 0)
	pub := clustertest.Dial(t, gateway, "publisher", false, nil)

	var want []string
	arrives := func(t *testing.T, messages ...string) {
		t.Helper()
		want = append(want, messages...)
		durable.WaitFor(t, want...)
		transient.WaitFor(t, want...)
	}
	t.Run("each QoS, a large payload and the API", func(t *testing.T) {
		for qos := range byte(3) {
			for _, payload := range []string{"small", strings.Repeat("x", 600<<10)} {
				clustertest.Publish(t, pub, "devices/1/cmd", payload, qos)
				arrives(t, "devices/1/cmd="+payload)
				want = nil
				for _, in := range []*clustertest.Inbox{&durable, &transient} {
					in.Mu.Lock()
					in.Got = nil
					in.Mu.Unlock()
				}
			}
		}
		if _, err := gateway.BeginPublish(t.Context(), &view.Message{Topic: "devices/1/api", Payload: "p", QoS: 1})(); err != nil {
			t.Fatal(err)
		}
		arrives(t, "devices/1/api=p")
		if code := clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("devices/2/cmd"), QoS: 1}); code != mqtt.NoMatchingSubscribers {
			t.Errorf("a topic without subscribers: %v", code)
		}
	})
	t.Run("retained and other messages stay in order", func(t *testing.T) {
		var sent []string
		for i := range 60 { // some of the topics are stored in the shard of the durable session
			topic := fmt.Sprint("devices/1/r", i/6)
			if _, err := pub.Send(t.Context(), &mqtt.Publish{Topic: []byte(topic), Payload: fmt.Append(nil, i), QoS: 1, Retain: i%3 == 1}, 0); err != nil {
				t.Fatal(err)
			}
			if sent = append(sent, fmt.Sprintf("%s=%d", topic, i)); len(sent) == 6 {
				arrives(t, sent...)
				sent = nil
			}
		}
	})
	t.Run("a shared subscription is on every node", func(t *testing.T) {
		member := clustertest.Dial(t, store, "worker", true, worker.OnMessage)
		clustertest.Subscribe(t, member, "$share/g/devices/1/#", 1)
		clustertest.Publish(t, pub, "devices/1/job", "j", 1)
		worker.WaitFor(t, "devices/1/job=j")
		arrives(t, "devices/1/job=j")
		if _, err := member.Unsubscribe(t.Context(), "$share/g/devices/1/#"); err != nil {
			t.Fatal(err)
		}
		awaitRoutes(t, gateway, 0)
	})
	t.Run("explain", func(t *testing.T) {
		e, err := gateway.ExplainTopic(t.Context(), "devices/1/cmd")
		if err != nil || len(e.Filters) != 2 || e.Durable != 1 || e.RouteKey != "devices/1" || len(e.Refused) > 0 ||
			!slices.Equal(e.RouteHolders, []string{"store"}) || !slices.Equal(e.Nodes, []string{"gateway", "store"}) {
			t.Errorf("%+v, %v", e, err)
		}
	})
	t.Run("a full session queue", func(t *testing.T) { refusesWhenFull(t, store, pub) })
	t.Run("too many patterns", func(t *testing.T) { limitsPatterns(t, gateway) })
}

func refusesWhenFull(t *testing.T, store *cluster.Node, pub *mqttc.Client) {
	away := clustertest.Dial(t, store, "away", false, nil)
	clustertest.Subscribe(t, away, "devices/3/cmd", 1)
	if err := away.Disconnect(t.Context(), mqtt.Success); err != nil {
		t.Fatal(err)
	}
	// The shard refuses a QoS 1 message by itself, but only the gateway can refuse one with QoS 2.
	clustertest.WaitFor(t, time.Minute, "a refusal", func() string {
		if code := clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("devices/3/cmd"), QoS: 2}); code != mqtt.QuotaExceeded {
			return code.String()
		}
		return ""
	})
	var online clustertest.Inbox
	clustertest.Subscribe(t, clustertest.Dial(t, store, "online", true, online.OnMessage), "devices/3/#", 1)
	if code := clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("devices/3/cmd"), QoS: 1}); code != mqtt.QuotaExceeded {
		t.Errorf("QoS 1: %v", code)
	}
	clustertest.Publish(t, pub, "devices/3/other", "o", 1)
	online.WaitFor(t, "devices/3/other=o") // the refused message has reached nobody (I29)
}

func limitsPatterns(t *testing.T, gateway *cluster.Node) {
	c := clustertest.Dial(t, gateway, "patterns", true, nil)
	subscribe := func(from, to int) mqtt.ReasonCode {
		var filters []mqtt.SubscribeFilter
		for i := from; i < to; i++ {
			levels := strings.NewReplacer("0", "/x", "1", "/+").Replace(fmt.Sprintf("%011b", i))
			filters = append(filters, mqtt.SubscribeFilter{Filter: "devices/4" + levels, RetainHandling: 2})
		}
		codes, err := c.Subscribe(t.Context(), filters...)
		if len(codes) == 0 {
			t.Fatal(err)
		}
		return codes[len(codes)-1]
	}
	if first, second := subscribe(1, 600), subscribe(600, 1200); first.Failed() || second != mqtt.QuotaExceeded {
		t.Errorf("600 patterns: %v; 600 more: %v", first, second)
	}
}

// deviceStream publishes numbered messages to devices, and checks that each device gets all of them in order.
type deviceStream struct {
	t       *testing.T
	pub     *mqttc.Client
	inboxes [8]clustertest.Inbox
	want    [8][]string
}

func newDeviceStream(t *testing.T, from, to *cluster.Node) *deviceStream {
	s := &deviceStream{t: t, pub: clustertest.Dial(t, from, "backend", true, nil)}
	for i := range s.inboxes {
		clustertest.Subscribe(t, clustertest.Dial(t, to, fmt.Sprint("device-", i), false, s.inboxes[i].OnMessage), fmt.Sprintf("devices/%d/cmd", i), 1)
	}
	return s
}

// during publishes while change runs and once after it, and then waits for all messages.
func (s *deviceStream) during(change func()) {
	s.t.Helper()
	changing, changed := context.WithCancel(s.t.Context())
	var wg sync.WaitGroup
	for i := range s.inboxes {
		wg.Go(func() {
			for last := false; !last; time.Sleep(20 * time.Millisecond) {
				last = changing.Err() != nil
				topic, payload := fmt.Sprintf("devices/%d/cmd", i), fmt.Sprint(len(s.want[i]))
				ack, err := s.pub.Publish(s.t.Context(), &mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload), QoS: 1})
				if err != nil || ack.Code != mqtt.Success {
					s.t.Errorf("publish to %s: %v, %v", topic, ack.Code, err)
					return
				}
				s.want[i] = append(s.want[i], topic+"="+payload)
			}
		})
	}
	func() {
		defer wg.Wait()
		defer changed()
		change()
	}()
	for i := range s.inboxes {
		s.inboxes[i].WaitFor(s.t, s.want[i]...)
	}
}

// TestRouteKeysWhileHoldersChange publishes through a gateway while the key changes, a holder is killed, and
// the replicas move to a new node. The holders are not gateways. I4, I5.
func TestRouteKeysWhileHoldersChange(t *testing.T) {
	t.Parallel()
	nodes, _ := clustertest.Form(t, 4, func(cfg *cluster.Config) {
		cfg.Settings.Shards, cfg.Roles = 2, []string{cluster.RoleStore}
		cfg.Membership.StableFor, cfg.Drain.LBDelay = 200*time.Millisecond, 0
		switch cfg.NodeID {
		case "n1":
			cfg.Fatal = func(error) {} // it exits when it is removed
		case "n4":
			cfg.Roles = []string{cluster.RoleGateway}
		}
	})
	gateway := nodes[3]
	s := newDeviceStream(t, gateway, gateway)
	for _, step := range []struct{ levels, held int }{{2, 0}, {0, 8}, {3, 0}, {4, 8}, {1, 0}, {2, 0}} {
		s.during(func() {
			setRouteKey(t, gateway, uint32(step.levels))
			awaitRoutes(t, gateway, step.held)
		})
	}
	cfg := clustertest.MemberConfig(t, "n5", nodes[1])
	cfg.Roles = []string{cluster.RoleStore}
	added, _ := clustertest.StartCounted(t, cfg)
	s.during(func() {
		if _, err := gateway.RemoveNode(t.Context(), "n1", "", false); err != nil {
			t.Fatal(err)
		}
		clustertest.WaitPlaced(t, gateway, 3, "n1")
		awaitRoutes(t, added, 8)
	})
	s.during(nodes[1].Kill)
}

// TestRouteKeysAcrossSplits publishes through a gateway while the shard of the keys and of the sessions splits.
func TestRouteKeysAcrossSplits(t *testing.T) {
	t.Parallel()
	store, gateway := clustertest.WithGateway(t, func(cfg *cluster.Config) { cfg.Settings.Shards = 1 })
	s := newDeviceStream(t, gateway, store)
	setRouteKey(t, gateway, 2)
	awaitRoutes(t, gateway, 0)
	for shard := uint32(1); shard <= 2; shard++ {
		s.during(func() {
			var plan view.SplitPlan
			clustertest.WaitFor(t, time.Minute, "the split to be accepted", func() string {
				var err error
				if plan, err = store.SplitShard(t.Context(), shard, view.SplitOptions{AcceptPause: true}); err != nil {
					return err.Error()
				}
				return ""
			})
			clustertest.WaitOperation(t, store, plan.Operation.ID, "done")
		})
	}
	awaitRoutes(t, gateway, 0)
}

// TestHolderNeedsItsRoutingLease_I5 asks a node whose lease cannot be renewed, because the control group is gone.
func TestHolderNeedsItsRoutingLease_I5(t *testing.T) {
	clustertest.Simulate(t, testHolderNeedsItsRoutingLease)
}

func testHolderNeedsItsRoutingLease(t *testing.T) {
	store, gateway := clustertest.WithGateway(t, func(*cluster.Config) {})
	store.Kill()
	clustertest.WaitFor(t, time.Minute, "the routing lease to expire", func() string {
		if gateway.Gateway.MayRoute() {
			return "it is valid"
		}
		return ""
	})
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if resp, err := gateway.Peers.Ask(ctx, gateway.ID(), wire.AskLookup, wire.Bytes(wire.Bytes(nil, ""), "devices/1/cmd")); err == nil {
		t.Errorf("the lookup was answered with %v", resp)
	}
}
