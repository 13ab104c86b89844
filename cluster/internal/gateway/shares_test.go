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
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// crew is the members of a share: what each of them got.
type crew struct {
	t  *testing.T
	mu sync.Mutex
	// got maps a payload to the members that got it, in order; "!" marks a
	// repeated delivery.
	got map[string][]string
}

func newCrew(t *testing.T) *crew { return &crew{t: t, got: map[string][]string{}} }

// note is the OnMessage of a member.
func (c *crew) note(name string) func(*mqttc.Client, *mqtt.Publish) {
	return func(_ *mqttc.Client, p *mqtt.Publish) {
		c.mu.Lock()
		defer c.mu.Unlock()
		who := name
		if p.Dup {
			who += "!"
		}
		c.got[string(p.Payload)] = append(c.got[string(p.Payload)], who)
	}
}

// by counts the messages that each member got.
func (c *crew) by() map[string]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := map[string]int{}
	for _, who := range c.got {
		for _, w := range who {
			out[strings.TrimSuffix(w, "!")]++
		}
	}
	return out
}

// await waits until every payload of prefix was received.
func (c *crew) await(prefix string, n int) {
	c.t.Helper()
	clustertest.WaitFor(c.t, 15*time.Second, fmt.Sprint(n, " messages ", prefix), func() string {
		c.mu.Lock()
		defer c.mu.Unlock()
		have := 0
		for k := range c.got {
			if strings.HasPrefix(k, prefix) {
				have++
			}
		}
		if have == n {
			return ""
		}
		return fmt.Sprint("have ", have)
	})
}

func (c *crew) once(prefix string) {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	for k, who := range c.got {
		if strings.HasPrefix(k, prefix) && len(who) != 1 {
			c.t.Errorf("message %s came to %v", k, who)
		}
	}
}

func (c *crew) member(n *cluster.Node, name string, clean bool, filter string, qos byte) *mqttc.Client {
	c.t.Helper()
	m := clustertest.Dial(c.t, n, name, clean, c.note(name))
	c.t.Cleanup(m.Abort)
	if filter != "" {
		clustertest.Subscribe(c.t, m, filter, qos)
	}
	return m
}

// deaf is a member that acknowledges nothing.
func (c *crew) deaf(n *cluster.Node, name string, clean bool, filter string, qos byte) *mqttc.Client {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Second)
	defer cancel()
	opt := mqttc.Options{URL: "mqtt://" + n.Addrs().MQTT, ClientID: name, Clean: clean, ManualAck: true, OnMessage: c.note(name)}
	if !clean {
		opt.SessionExpiry = 3600
	}
	m, err := clustertest.Connect(ctx, c.t, opt)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(m.Abort)
	clustertest.Subscribe(c.t, m, filter, qos)
	return m
}

// TestShareOnOneNode: every message goes to one member, in turn, whatever its QoS.
func TestShareOnOneNode(t *testing.T) { clustertest.Simulate(t, testShareOnOneNode) }

func testShareOnOneNode(t *testing.T) {
	n := clustertest.Start(t, clustertest.Config(t, t.TempDir()))
	defer clustertest.Stop(t, n)
	clustertest.WaitReady(t, n)
	shareInTurn(t, []*cluster.Node{n})
}

// TestShareAcrossNodes: the same with members on all nodes.
func TestShareAcrossNodes(t *testing.T) { clustertest.Simulate(t, testShareAcrossNodes) }

func testShareAcrossNodes(t *testing.T) {
	nodes, _ := clustertest.Form(t, 3, nil)
	shareInTurn(t, nodes)
	shareSubackIsEffective(t, nodes)
	shareLosesMembers(t, nodes)
}

// TestShareStrategiesOfQoS0: a topic, or a share that is sticky, has one member, wherever it is published.
// The setting is live.
func TestShareStrategiesOfQoS0(t *testing.T) { clustertest.Simulate(t, testShareStrategiesOfQoS0) }

func testShareStrategiesOfQoS0(t *testing.T) {
	if testing.Short() {
		t.Skip("three nodes")
	}
	nodes, _ := clustertest.Form(t, 3, nil)
	c := newCrew(t)
	var pubs []*mqttc.Client
	for i := range 6 {
		c.member(nodes[i%3], fmt.Sprint("m", i), i%2 == 0, "$share/g/s/#", 0)
	}
	for i, n := range nodes {
		pubs = append(pubs, clustertest.Dial(t, n, fmt.Sprint("pub", i), true, nil))
	}
	pubs = append(pubs, pubs[0]) // or all would come to the same in turn
	const topics = 24
	for _, strategy := range []string{"hash_topic", "sticky"} {
		if _, err := nodes[0].ChangeSettings(t.Context(), map[string]string{"share.strategy": strategy}, false); err != nil {
			t.Fatal(err)
		}
		clustertest.WaitFor(t, 10*time.Second, strategy, func() string {
			for _, n := range nodes {
				if by := n.Limits().ShareStrategy.String(); by != strategy {
					return n.ID() + " goes by " + by
				}
			}
			return ""
		})
		for i := range topics {
			for k, pub := range pubs {
				clustertest.Publish(t, pub, fmt.Sprint("s/", i), fmt.Sprint(strategy, i, ".", k), 0)
			}
		}
		c.await(strategy, topics*len(pubs))
		used := map[string]bool{}
		for i := range topics {
			c.mu.Lock()
			first := c.got[fmt.Sprint(strategy, i, ".0")][0]
			for k := range pubs {
				if got := c.got[fmt.Sprint(strategy, i, ".", k)]; len(got) != 1 || got[0] != first {
					t.Errorf("%s: topic %d went to %s and to %v", strategy, i, first, got)
				}
			}
			c.mu.Unlock()
			used[first] = true
		}
		if n := len(used); strategy == "sticky" && n != 1 || strategy == "hash_topic" && n < 4 {
			t.Errorf("%s: %d of 6 members got messages", strategy, n)
		}
	}
}

// TestShareAtAGatewayGoesOn_I16: a member whose session ends with its connection fetches again what it could
// not fetch.
func TestShareAtAGatewayGoesOn_I16(t *testing.T) { clustertest.Simulate(t, testShareAtAGatewayGoesOn) }

func testShareAtAGatewayGoesOn(t *testing.T) {
	store, gateway := clustertest.WithGateway(t, func(c *cluster.Config) { c.Settings.Shards = 1 })
	c := newCrew(t)
	c.member(gateway, "worker", true, "$share/g/s/#", 1)
	pub := clustertest.Dial(t, store, "pub", true, nil)
	for i := range 3 {
		gateway.Groups.Hint(1, "nobody")
		clustertest.Publish(t, pub, "s/x", fmt.Sprint("s", i), 1)
		c.await("s", i+1)
	}
}

func shareInTurn(t *testing.T, nodes []*cluster.Node) {
	const each = 20
	for qos := byte(0); qos <= 2; qos++ {
		c := newCrew(t)
		topic := fmt.Sprintf("turn/%d", qos)
		var names []string
		var members []*mqttc.Client
		for i := range 6 {
			name := fmt.Sprintf("m%d-%d", qos, i)
			names = append(names, name)
			members = append(members, c.member(nodes[i%len(nodes)], name, i%2 == 0, "$share/g/turn/#", qos))
		}
		pub := clustertest.Dial(t, nodes[len(nodes)-1], fmt.Sprint("pub", qos), true, nil)
		for i := range each * len(names) {
			clustertest.Publish(t, pub, topic, fmt.Sprint("t", i), qos)
		}
		pub.Abort()
		c.await("t", each*len(names))
		c.once("t")
		by := c.by()
		for _, name := range names {
			if n := by[name]; n < each/2 || n > each*2 {
				t.Errorf("QoS %d: %s got %d messages, in turn are %d: %v", qos, name, n, each, by)
			}
		}
		for _, m := range members {
			if _, err := m.Unsubscribe(t.Context(), "$share/g/turn/#"); err != nil {
				t.Fatal(err)
			}
			m.Abort()
		}
		clustertest.WaitFor(t, 10*time.Second, "the share to end", func() string {
			for _, n := range nodes {
				if all, err := n.Shares(t.Context(), view.Query{Limit: 100}); err != nil || len(all.Items) != 0 {
					return fmt.Sprint(n.ID(), " lists ", all.Items, err)
				}
			}
			return ""
		})
	}
}

// shareSubackIsEffective (I5): what is published on another node after SUBACK comes.
func shareSubackIsEffective(t *testing.T, nodes []*cluster.Node) {
	c := newCrew(t)
	pub := clustertest.Dial(t, nodes[1], "suback-pub", true, nil)
	defer pub.Abort()
	for i := range 10 {
		for qos := byte(0); qos <= 1; qos++ {
			filter := fmt.Sprintf("suback/%d/%d", i, qos)
			m := c.member(nodes[0], fmt.Sprintf("suback%d%d", i, qos), qos == 0, "$share/g/"+filter, qos)
			clustertest.Publish(t, pub, filter, fmt.Sprint("s", filter), qos)
			c.await("s"+filter, 1)
			m.Abort()
		}
	}
}

// shareLosesMembers: what a member has not acknowledged goes to another one when it
// ends, and waits for it while it is durable and only away.
func shareLosesMembers(t *testing.T, nodes []*cluster.Node) {
	c := newCrew(t)
	pub := clustertest.Dial(t, nodes[0], "lose-pub", true, nil)
	defer pub.Abort()
	first := c.deaf(nodes[0], "gone", true, "$share/l/lose/#", 1)
	second := c.deaf(nodes[1], "away", false, "$share/l/lose/#", 1)
	c.member(nodes[2], "stays", true, "$share/l/lose/#", 1)
	for i := range 30 {
		clustertest.Publish(t, pub, "lose/x", fmt.Sprint("l", i), 1)
	}
	c.await("l", 30)
	first.Abort()
	second.Abort()
	for i := range 30 { // a group with a live member never stalls
		clustertest.Publish(t, pub, "lose/x", fmt.Sprint("m", i), 1)
	}
	c.await("m", 30)
	clustertest.WaitFor(t, 15*time.Second, "what the first member had to go to the one that stays", func() string {
		c.mu.Lock()
		defer c.mu.Unlock()
		for k, who := range c.got {
			if slices.Contains(who, "gone") && !slices.Contains(who, "stays") {
				return k + " went to " + fmt.Sprint(who)
			}
		}
		return ""
	})
	c.member(nodes[0], "away", false, "", 0)
	clustertest.WaitFor(t, 15*time.Second, "the queue to be empty", func() string {
		all, err := nodes[0].Shares(t.Context(), view.Query{Limit: 100})
		for _, s := range all.Items {
			if s.Name == "l" && s.Queue > 0 {
				return fmt.Sprintf("%d messages, members %+v", s.Queue, s.Members)
			}
		}
		if err != nil {
			return err.Error()
		}
		return ""
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	for k, who := range c.got {
		if slices.Contains(who, "away") && slices.Contains(who, "stays") {
			t.Errorf("%s was with a durable member that was away, and went to %v", k, who)
		}
	}
}
