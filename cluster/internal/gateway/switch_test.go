package gateway_test

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func oneShard(cfg *cluster.Config) { cfg.Settings.Shards = 1 }

// growTo splits until the cluster has that many shards and every gateway has switched.
func growTo(t *testing.T, n *cluster.Node, shards uint32) {
	t.Helper()
	plan, err := n.Grow(t.Context(), shards, view.SplitOptions{AcceptPause: true})
	if err != nil {
		t.Fatal(err)
	}
	clustertest.WaitOperation(t, n, plan.Operation.ID, "done")
}

// inQuarter returns a client ID or topic whose slot is in the given quarter of all slots. The first split moves
// the quarters 2 and 3.
func inQuarter(prefix string, quarter int) string {
	for i := 0; ; i++ {
		if key := prefix + strconv.Itoa(i); int(router.Slot("", key))/(router.Slots/4) == quarter {
			return key
		}
	}
}

// The lane holds a retained message while its shard splits. Only the topic's half stores and queues it, so the
// second phase must go to the other half. A large payload must reach both halves, too.
func TestHeldPublishesReachBothHalves_I1_I14(t *testing.T) {
	t.Parallel()
	clustertest.SimulateSubtest(t, "originated by an old log", func(t *testing.T) { heldPublishesReachBothHalves(t, 1, true) })
	clustertest.SimulateSubtest(t, "relayed with QoS 0", func(t *testing.T) { heldPublishesReachBothHalves(t, 0, false) })
	clustertest.SimulateSubtest(t, "relayed with QoS 1", func(t *testing.T) { heldPublishesReachBothHalves(t, 1, false) })
}

func heldPublishesReachBothHalves(t *testing.T, retainedQoS byte, originated bool) {
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.Shards, cfg.Lease.LostAfter = 1, 30*time.Second // the publishes must not time out
	cfg.Settings.InboxQoS0Offline = true
	n, _ := clustertest.StartCounted(t, cfg)
	topic, large := inQuarter("state/", 3), strings.Repeat("x", command.LargePayload)
	var got [2]clustertest.Inbox
	for i := range got {
		clustertest.Subscribe(t, clustertest.Dial(t, n, inQuarter("sub", 2*i), false, got[i].OnMessage), "state/#", 1)
	}
	pub := clustertest.Dial(t, n, "pub", true, nil)
	clustertest.HoldLane(n, 1)
	var routed sync.WaitGroup
	for _, p := range []*mqtt.Publish{
		{Topic: []byte(topic), Payload: []byte("on"), QoS: retainedQoS, Retain: true},
		{Topic: []byte("state/large"), Payload: []byte(large), QoS: 1},
	} {
		if originated && p.Retain {
			m := command.Message{Topic: p.Topic, Payload: p.Payload, QoS: p.QoS, Retain: true}
			routed.Add(1)
			n.Gateway.RouteOrigin(t.Context(), &state.Originated{Message: m, Flags: command.ToRetained},
				command.OriginKey{Shard: 9, Seq: 1, Low: 1}, n.Gateway.OriginLanes(), func(session.Outcome) { routed.Done() })
		} else if _, err := pub.Send(t.Context(), p, 0); err != nil {
			t.Fatal(err)
		}
	}
	clustertest.WaitFor(t, time.Minute, "the lane to hold the messages", func() string {
		if n.Groups.Lane(1).Queued() < command.PartSize {
			return "it does not"
		}
		return ""
	})
	growTo(t, n, 2)
	routed.Wait()
	clustertest.Publish(t, clustertest.Dial(t, n, "last", true, nil), topic, "end", 1)
	for i := range got {
		in := await(t, &got[i], func(in []string) bool {
			return slices.Contains(in, topic+"=end") && slices.Contains(in, "state/large="+large)
		})
		in = slices.DeleteFunc(in, func(m string) bool { return m == "state/large="+large })
		if want := []string{topic + "=on", topic + "=end"}; !slices.Equal(in, want) {
			t.Errorf("half %d got %.40q, want %q", i, in, want)
		}
	}
}

// Both halves get an upload that began before the split. The half without a subscriber must delete it.
func TestUploadAcrossASplitIsFreed(t *testing.T) {
	clustertest.Simulate(t, testUploadAcrossASplitIsFreed)
}

func testUploadAcrossASplitIsFreed(t *testing.T) {
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.Shards, cfg.Lease.LostAfter = 1, 30*time.Second // the publish must not time out
	n, _ := clustertest.StartCounted(t, cfg)
	clustertest.Subscribe(t, clustertest.Dial(t, n, inQuarter("sub", 0), false, nil), "t", 1)
	pub := clustertest.Dial(t, n, "pub", true, nil)
	clustertest.HoldLane(n, 1)
	const size = 2 * command.LargePayload
	if _, err := pub.Send(t.Context(), &mqtt.Publish{Topic: []byte("t"), Payload: make([]byte, size), QoS: 1}, 0); err != nil {
		t.Fatal(err)
	}
	clustertest.WaitFor(t, time.Minute, "the lane to hold a part", func() string {
		if n.Groups.Lane(1).Queued() < command.PartSize {
			return "it does not"
		}
		return ""
	})
	growTo(t, n, 2)
	clustertest.WaitFor(t, 10*time.Second, "the child to delete the upload", func() string {
		if got := n.Groups.Replica(2).State.DeletedBytes(); got < size {
			return fmt.Sprintf("it has deleted %d of %d bytes", got, size)
		}
		return ""
	})
}

// The shard must delete the upload of a message that fails before it is proposed.
func TestUploadOfAFailedMessageIsFreed(t *testing.T) {
	t.Parallel()
	const size = 1000
	check := func(name string, fail func(*testing.T, *cluster.Node, *command.Message)) {
		clustertest.SimulateSubtest(t, name, func(t *testing.T) {
			cfg := clustertest.Config(t, t.TempDir())
			cfg.Settings.Shards = 1
			n, _ := clustertest.StartCounted(t, cfg)
			shard := n.Groups.Replica(1).State
			before := shard.DeletedBytes()
			fail(t, n, &command.Message{Topic: []byte("t"), QoS: 2, Body: command.Body{Size: size}, Content: strings.NewReader(strings.Repeat("x", size))})
			clustertest.WaitFor(t, 3*time.Second, "the shard to delete the upload", func() string {
				if got := shard.DeletedBytes() - before; got < size {
					return fmt.Sprintf("it has deleted %d of %d bytes", got, size)
				}
				return ""
			})
		})
	}
	check("abandoned", func(t *testing.T, n *cluster.Node, m *command.Message) { // package publish tests the causes
		if err := n.Gateway.AbandonRetained(m); err != nil {
			t.Fatal(err)
		}
	})
	check("full lane", receiveIntoFullLane)
}

// receiveIntoFullLane makes a Receive fail, by filling the lane between the upload and the command.
func receiveIntoFullLane(t *testing.T, n *cluster.Node, m *command.Message) {
	t.Helper()
	l, release := n.Groups.Lane(1), clustertest.HoldLane(n, 1)
	defer release()
	filler := func(size int) func([]byte) []byte { // the shard ignores a part without an upload
		return func(dst []byte) []byte { return command.AppendPart(dst, &command.Part{Data: make([]byte, size)}) }
	}
	l.Push(filler(1), func(command.Result, uint64, error) { // in the same batch as the upload
		clustertest.HoldLane(n, 1)
		for range 33 {
			l.Push(filler(command.PartSize), nil)
		}
	})
	outcome := make(chan session.Outcome, 1)
	go n.Gateway.Receive(t.Context(), command.SessionRef{}, 1, m, func(o session.Outcome) { outcome <- o })
	clustertest.WaitFor(t, 10*time.Second, "the lane to hold the upload", func() string {
		if uint64(l.Queued()) < m.Body.Size {
			return "it does not"
		}
		return ""
	})
	release()
	if o := <-outcome; o.Err == nil {
		t.Fatalf("the outcome is %+v, want an error", o)
	}
}

// await returns what a client has received, once that is complete.
func await(t *testing.T, in *clustertest.Inbox, complete func([]string) bool) (got []string) {
	t.Helper()
	clustertest.WaitFor(t, time.Minute, "messages", func() string {
		in.Mu.Lock()
		defer in.Mu.Unlock()
		if got = slices.Clone(in.Got); complete(got) {
			return ""
		}
		return fmt.Sprintf("got %d, the last are %.40q", len(got), got[max(0, len(got)-8):])
	})
	return got
}

// A gateway that has not switched yet still asks the parent about sessions and topics that have moved.
func TestReadsFromBeforeASplit_I37(t *testing.T) { clustertest.Simulate(t, testReadsFromBeforeASplit) }

func testReadsFromBeforeASplit(t *testing.T) {
	store, gw := clustertest.WithGateway(t, oneShard)
	id, old, young := inQuarter("c", 3), inQuarter("old/", 3), inQuarter("young/", 3)
	c := clustertest.Dial(t, gw, id, false, nil)
	clustertest.Send(t, c, mqtt.Publish{Topic: []byte(old), Payload: []byte("1"), QoS: 1, Retain: true})
	horizon, _, err := gw.Gateway.Probe(t.Context(), "", []string{"#"})
	if err != nil {
		t.Fatal(err)
	}
	before := gw.Groups.Routing()
	growTo(t, store, 2)

	s, found, err := gw.Session(t.Context(), id, false)
	if err != nil || !found || s.Shard != 2 {
		t.Fatalf("the session after the split: %+v, %v", s, err)
	}
	question := wire.Ref(wire.Uint(nil, 1), command.SessionRef{SessionKey: command.SessionKey{ClientID: id}, Epoch: s.Epoch})
	if _, err := before.AskLeader(t.Context(), 1, wire.AskOver, question); !errors.Is(err, group.ErrMoved) {
		t.Errorf("a read with the old snapshot: %v", err)
	}
	if over, err := gw.Groups.AskLeader(t.Context(), 1, wire.AskOver, question); err == nil && len(over) > 0 {
		t.Error("the parent reports a session that has moved as ended")
	}

	clustertest.Send(t, c, mqtt.Publish{Topic: []byte(young), Payload: []byte("2"), QoS: 1, Retain: true})
	page, err := gw.Gateway.Retained(t.Context(), session.RetainedQuery{Filter: "#", Limit: 10, Horizon: horizon})
	if err != nil || len(page.Msgs) != 1 || string(page.Msgs[0].Topic) != old {
		t.Errorf("the child must continue its parent's horizon: got %d messages, %v", len(page.Msgs), err)
	}
}

// stream is a publisher that numbers its messages.
type stream struct {
	topic  string
	qos    byte
	retain bool
	client *mqttc.Client
	sent   int
}

func (s *stream) run(t *testing.T, stop *atomic.Bool) {
	for !stop.Load() {
		p := &mqtt.Publish{Topic: []byte(s.topic), Payload: []byte(strconv.Itoa(s.sent)), QoS: s.qos, Retain: s.retain}
		if _, err := s.client.Publish(t.Context(), p); err != nil {
			t.Errorf("publish to %s: %v", s.topic, err)
			return
		}
		s.sent++
		time.Sleep(2 * time.Millisecond) // limits the load
	}
}

// check compares what a subscriber got with what the stream has sent.
func (s *stream) check(t *testing.T, who string, got []string) {
	t.Helper()
	next := 0
	for _, m := range got {
		if number, ok := strings.CutPrefix(m, s.topic+"="); ok {
			if number != strconv.Itoa(next) {
				t.Errorf("%s got %s, want number %d", who, m, next)
				return
			}
			next++
		}
	}
}

// subscribeAndProbe connects new sessions, and publishes to each through another node right after its SUBACK.
func subscribeAndProbe(t *testing.T, nodes []*cluster.Node, stop *atomic.Bool) {
	var probes []*mqttc.Client
	for i, n := range nodes {
		probes = append(probes, clustertest.Dial(t, n, fmt.Sprint("probe", i), true, nil))
	}
	for i := 0; !stop.Load(); i++ {
		var in clustertest.Inbox
		topic := fmt.Sprint("probe/", i)
		c := clustertest.Dial(t, nodes[i%len(nodes)], topic, i%3 == 0, in.OnMessage)
		clustertest.Subscribe(t, c, topic, 1)
		clustertest.Publish(t, probes[(i+1)%len(nodes)], topic, "seen", 1)
		in.WaitFor(t, topic+"=seen")
		_ = c.Close()
	}
}

// Three stores and a gateway-only node grow from one shard to four, with QoS 1 and 2, retained messages, a shared
// subscription and new subscribers all the time.
func TestSplitsUnderTraffic_I1_I2_I4_I5_I37(t *testing.T) {
	t.Parallel()
	nodes, _ := clustertest.Form(t, 3, oneShard)
	cfg := clustertest.MemberConfig(t, "gateway", nodes[0])
	cfg.Roles = []string{cluster.RoleGateway}
	gw, _ := clustertest.StartCounted(t, cfg)
	nodes = append(slices.Clone(nodes), gw)

	var subs [8]clustertest.Inbox
	var members clustertest.Inbox
	var clients []*mqttc.Client
	for i := range subs {
		c := clustertest.Dial(t, nodes[i/2], inQuarter(fmt.Sprint("sub", i, "-"), i%4), i%3 == 2, subs[i].OnMessage)
		clustertest.Subscribe(t, c, "s/#", byte(1+i%2))
		clients = append(clients, c)
	}
	var streams []*stream
	for i, n := range nodes {
		c := clustertest.Dial(t, n, inQuarter("member", i), false, members.OnMessage)
		clustertest.Subscribe(t, c, "$share/g/s/#", 1)
		s := &stream{topic: inQuarter("s/", i), qos: byte(1 + i/2), retain: i%2 == 1}
		s.client = clustertest.Dial(t, n, inQuarter("pub", (i+1)%4), false, nil)
		clients, streams = append(clients, c, s.client), append(streams, s)
	}

	var stop atomic.Bool
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop.Store(true)
	for _, s := range streams {
		wg.Go(func() { s.run(t, &stop) })
	}
	wg.Go(func() { subscribeAndProbe(t, nodes, &stop) })
	growTo(t, nodes[0], 4)
	stop.Store(true)
	wg.Wait()

	total := 0
	for _, s := range streams {
		total += s.sent
	}
	all := func(got []string) bool { return len(got) >= total }
	for i := range subs {
		got := await(t, &subs[i], all)
		for _, s := range streams {
			s.check(t, fmt.Sprint("subscriber ", i), got)
		}
	}
	shared := await(t, &members, all)
	if slices.Sort(shared); len(shared) != total || len(slices.Compact(shared)) != total {
		t.Errorf("the shared subscription did not get each of %d messages once", total)
	}
	for _, c := range clients {
		if err := c.Err(); err != nil {
			t.Errorf("%s was disconnected: %v", c.ClientID(), err)
		}
	}
	for _, n := range nodes {
		if got := n.Groups.RoutedShards(); got != 4 {
			t.Errorf("%s routes to %d shards", n.ID(), got)
		}
	}
}
