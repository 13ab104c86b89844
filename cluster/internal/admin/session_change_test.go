package admin_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const backendKey = "key:backend"

// backend changes sessions through the node api. Its clients connect to the other node, home.
type backend struct {
	*testing.T
	api, home *cluster.Node
	pub       *mqttc.Client
}

func (b backend) subscribe(id string, sub view.NewSubscription) view.Subscribed {
	b.Helper()
	out, err := b.api.AddSubscription(b.Context(), id, sub, backendKey)
	if err != nil {
		b.Fatalf("subscribe %s to %s: %v", id, sub.Filter, err)
	}
	return out
}

func (b backend) refused(code, id string, sub view.NewSubscription) {
	b.Helper()
	_, err := b.api.AddSubscription(b.Context(), id, sub, backendKey)
	if r, ok := errors.AsType[*view.Refusal](err); !ok || r.Code != code {
		b.Errorf("subscribe %s to %+v: %v, want %s", id, sub, err, code)
	}
}

func (b backend) purge(id string, purged, remaining uint64) {
	b.Helper()
	want := view.Purged{ClientID: id, Purged: purged, Remaining: remaining}
	if out, err := b.api.PurgeInbox(b.Context(), id, backendKey); err != nil || out != want {
		b.Fatalf("purge: %+v, %v, want %+v", out, err, want)
	}
}

func (b backend) await(id, what string, met func(view.Session) bool) {
	b.Helper()
	clustertest.WaitFor(b, time.Minute, id+" "+what, func() string {
		if s, _, err := b.api.Session(b.Context(), id, false); err != nil || !met(s) {
			return fmt.Sprintf("%+v, %v", s, err)
		}
		return ""
	})
}

// leave disconnects a client, and waits until its session knows.
func (b backend) leave(c *mqttc.Client) {
	b.Helper()
	_ = c.Close()
	b.await(c.ClientID(), "to be offline", func(s view.Session) bool { return !s.Connected })
}

// deaf connects a client that acknowledges nothing.
func (b backend) deaf(id string, window uint16, onMessage func(*mqttc.Client, *mqtt.Publish)) *mqttc.Client {
	b.Helper()
	c, err := mqttc.Dial(b.Context(), mqttc.Options{
		URL: "mqtt://" + b.home.Addrs().MQTT, ClientID: id, SessionExpiry: 3600, ReceiveMaximum: window, ManualAck: true, OnMessage: onMessage,
	})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(c.Abort)
	return c
}

// recorded returns the records of a client that name the backend's key, from both nodes.
func (b backend) recorded(id string) (out []string) {
	b.Helper()
	for _, n := range []*cluster.Node{b.api, b.home} {
		page, err := n.Journal.Query(b.Context(), journal.Query{Client: id, Limit: journal.MaxLimit})
		if err != nil {
			b.Fatal(err)
		}
		for _, r := range page.Records {
			if strings.Contains(r.Detail, backendKey) {
				out = append(out, strings.Join(strings.Fields(r.Kind.String()+" "+r.Reason+" "+r.Topic), " "))
			}
		}
	}
	slices.Sort(out)
	return out
}

func TestChangesOnBehalfOfAClient(t *testing.T) {
	t.Parallel()
	store, gateway := clustertest.WithGateway(t, func(cfg *cluster.Config) { cfg.Settings.Shards = 1 })
	pub := clustertest.Dial(t, store, "pub", true, nil)
	defer pub.Abort()
	for _, c := range []struct {
		name string
		run  func(b backend, id string)
	}{
		{"connected", subscribeConnected}, {"offline", subscribeOffline}, {"shared", subscribeShared},
		{"reconnecting", subscribeReconnecting}, {"invalid", subscribeInvalid},
		{"purge-connected", purgeConnected}, {"purge-offline", purgeOffline}, {"purge-keeps", purgeKeeps},
		{"purge-one", purgeOne},
	} {
		// Each node is once the one without a replica.
		t.Run(c.name+"-at-store", func(t *testing.T) { c.run(backend{t, store, gateway, pub}, c.name+"-1") })
		t.Run(c.name+"-at-gateway", func(t *testing.T) { c.run(backend{t, gateway, store, pub}, c.name+"-2") })
	}
	t.Run("summary", func(t *testing.T) { purgeSummarizes(backend{t, store, gateway, pub}) })
	t.Run("split", func(t *testing.T) { changeDuringSplit(backend{t, store, gateway, pub}) })
	t.Run("limits", func(t *testing.T) { subscribeWithinLimits(backend{t, store, gateway, pub}) })
}

func subscribeConnected(b backend, base string) {
	for _, clean := range []bool{true, false} {
		id, in := fmt.Sprint(base, clean), new(clustertest.Inbox)
		clustertest.Send(b, b.pub, mqtt.Publish{Topic: []byte(id + "/state"), Payload: []byte("kept"), QoS: 1, Retain: true})
		c := clustertest.Dial(b, b.home, id, clean, in.OnMessage)
		want := view.Subscribed{ClientID: id, Filter: id + "/#", QoS: 1, Connected: true}
		if got := b.subscribe(id, view.NewSubscription{Filter: id + "/#", QoS: 1}); got != want {
			b.Errorf("%+v, want %+v", got, want)
		}
		in.WaitFor(b, id+"/state=kept")
		clustertest.Publish(b, b.pub, id+"/a", "1", 1)
		in.WaitFor(b, id+"/state=kept", id+"/a=1")
		if !b.subscribe(id, view.NewSubscription{Filter: id + "/#", QoS: 1, RetainHandling: 1}).Existed {
			b.Error("the second request did not find the subscription")
		}
		clustertest.Subscribe(b, c, "marker/"+id, 1)
		if _, err := b.api.RemoveSubscription(b.Context(), id, id+"/#", backendKey); err != nil {
			b.Fatal(err)
		}
		clustertest.Publish(b, b.pub, id+"/a", "2", 1)
		clustertest.Publish(b, b.pub, "marker/"+id, "end", 1)
		in.WaitFor(b, id+"/state=kept", id+"/a=1", "marker/"+id+"=end")
		if _, err := b.api.RemoveSubscription(b.Context(), id, id+"/#", backendKey); !errors.Is(err, view.ErrNotFound) {
			b.Errorf("a filter that the session lacks: %v", err)
		}
		f := id + "/#"
		if got := b.recorded(id); !slices.Equal(got, []string{"subscribed " + f, "subscribed " + f, "unsubscribed " + f}) {
			b.Errorf("the history has %q", got)
		}
		c.Abort()
	}
}

func subscribeOffline(b backend, id string) {
	clustertest.Send(b, b.pub, mqtt.Publish{Topic: []byte(id + "/state"), Payload: []byte("kept"), QoS: 1, Retain: true})
	c := clustertest.Dial(b, b.home, id, false, nil)
	clustertest.Subscribe(b, c, "own/"+id, 1)
	b.leave(c)
	if got := b.subscribe(id, view.NewSubscription{Filter: id + "/#", QoS: 2}); got.Connected || got.QoS != 2 {
		b.Errorf("%+v", got)
	}
	if _, err := b.api.RemoveSubscription(b.Context(), id, "own/"+id, backendKey); err != nil {
		b.Fatal(err)
	}
	clustertest.Publish(b, b.pub, "own/"+id, "lost", 1)
	clustertest.Publish(b, b.pub, id+"/a", "1", 1)
	in := new(clustertest.Inbox)
	defer clustertest.Dial(b, b.home, id, false, in.OnMessage).Abort()
	in.WaitFor(b, id+"/a=1", id+"/state=kept")
	if got := b.recorded(id); !slices.Equal(got, []string{"subscribed " + id + "/#", "unsubscribed own/" + id}) {
		b.Errorf("the history has %q", got)
	}
}

func subscribeShared(b backend, id string) {
	b.leave(clustertest.Dial(b, b.home, id, false, nil))
	b.subscribe(id, view.NewSubscription{Filter: "$share/" + id + "/" + id, QoS: 1, Share: &view.ShareOptions{Strategy: "sticky", Partitions: 2}})
	page, err := b.api.Shares(b.Context(), view.Query{Name: id, Limit: 1})
	if err != nil || len(page.Items) != 1 || page.Items[0].Strategy != "sticky" || page.Items[0].Partitions != 2 {
		b.Fatalf("%+v, %v", page.Items, err)
	}
	clustertest.Publish(b, b.pub, id, "waits", 1)
	in := new(clustertest.Inbox)
	defer clustertest.Dial(b, b.home, id+"-clean", true, in.OnMessage).Abort()
	b.subscribe(id+"-clean", view.NewSubscription{Filter: "$share/" + id + "/" + id, QoS: 1})
	in.WaitFor(b, id+"=waits") // the offline member was not given it
}

// Whichever connection the request meets, the one that the client has afterwards must know the filter. With QoS
// 0 only the connection's own filters deliver.
func subscribeReconnecting(b backend, id string) {
	c := clustertest.Dial(b, b.home, id, false, nil)
	for i := range 8 {
		topic, in := fmt.Sprint(id, "/", i), new(clustertest.Inbox)
		var err error
		var wg sync.WaitGroup
		wg.Go(func() {
			_, err = b.api.AddSubscription(b.Context(), id, view.NewSubscription{Filter: topic}, backendKey)
		})
		if i%4 < 2 {
			c.Abort()
		}
		c = clustertest.Dial(b, []*cluster.Node{b.api, b.home}[i%2], id, false, in.OnMessage)
		b.Cleanup(c.Abort)
		if wg.Wait(); err != nil {
			b.Fatal(err)
		}
		clustertest.Publish(b, b.pub, topic, "x", 1)
		in.WaitFor(b, topic+"=x")
	}
}

func subscribeInvalid(b backend, id string) {
	if _, err := b.api.AddSubscription(b.Context(), id, view.NewSubscription{Filter: "t"}, backendKey); !errors.Is(err, view.ErrNotFound) {
		b.Errorf("without a session: %v", err)
	}
	c := clustertest.Dial(b, b.home, id, false, nil)
	other := view.WithTenant(b.Context(), "other.1")
	if _, err := b.api.PurgeInbox(other, id, backendKey); !errors.Is(err, view.ErrNotFound) {
		b.Errorf("the session of another tenant: %v", err)
	}
	for range 2 { // connected, then offline
		for _, sub := range []view.NewSubscription{
			{Filter: "a/#/b"}, {Filter: "a\x00"}, {Filter: "\xff"}, {Filter: strings.Repeat("a", 60_000)}, {Filter: "t", QoS: 3},
			{Filter: "$share/g/t", NoLocal: true}, {Filter: "t", Share: &view.ShareOptions{Identify: true}},
			{Filter: "$share/g/t", Share: &view.ShareOptions{Strategy: "best"}},
		} {
			b.refused(view.CodeInvalid, id, sub)
		}
		if s, _, err := b.api.Session(b.Context(), id, false); err != nil || s.Subscriptions != 0 {
			b.Errorf("%+v, %v", s, err)
		}
		b.leave(c)
	}
}

func subscribeWithinLimits(b backend) {
	defer clustertest.Dial(b, b.home, "here", false, nil).Abort()
	b.leave(clustertest.Dial(b, b.home, "away", false, nil))
	if _, err := b.api.ChangeSettings(b.Context(), map[string]string{"mqtt.max_subscriptions": "1"}, false); err != nil {
		b.Fatal(err)
	}
	clustertest.WaitFor(b, time.Minute, "the shards to have the limit", func() string {
		for shard := range b.api.Groups.RoutedShards() {
			if b.api.Groups.Replica(shard+1).State.Settings().MaxSubscriptions != 1 {
				return fmt.Sprint("shard ", shard+1)
			}
		}
		return ""
	})
	rule := view.NewRule{Rule: view.Rule{Deny: "subscribe", Topics: []string{"secret/#"}}, RuleOptions: view.RuleOptions{Default: "allow"}}
	if _, err := b.api.Access.AddRule(b.Context(), rule, nil); err != nil {
		b.Fatal(err)
	}
	for _, id := range []string{"here", "away"} {
		b.refused(view.CodeForbidden, id, view.NewSubscription{Filter: "secret/1"})
		b.subscribe(id, view.NewSubscription{Filter: "first"})
		b.refused(view.CodeLimitExceeded, id, view.NewSubscription{Filter: "second"})
		b.subscribe(id, view.NewSubscription{Filter: "first", QoS: 1})
	}
}

func purgeConnected(b backend, id string) {
	in, ids := new(clustertest.Inbox), make(chan uint16, 5)
	c := b.deaf(id, 2, func(c *mqttc.Client, p *mqtt.Publish) {
		ids <- p.PacketID
		in.OnMessage(c, p)
	})
	clustertest.Subscribe(b, c, id, 2)
	for _, m := range []struct {
		payload string
		qos     byte
	}{{"sent1", 1}, {"sent2", 2}, {"queued1", 1}, {"queued2", 2}} {
		clustertest.Publish(b, b.pub, id, m.payload, m.qos)
	}
	in.WaitFor(b, id+"=sent1", id+"=sent2")
	b.await(id, "to have four messages", func(s view.Session) bool { return s.InboxDepth == 4 })
	b.purge(id, 4, 1)
	if got := b.recorded(id); !slices.Equal(got, slices.Repeat([]string{"dropped purged " + id}, 4)) {
		b.Errorf("the history has %q", got)
	}
	// The late acknowledgements are still valid, and free the window for new messages.
	if err := errors.Join(c.Ack(1, <-ids, mqtt.Success), c.Ack(2, <-ids, mqtt.Success)); err != nil {
		b.Fatal(err)
	}
	b.await(id, "to finish the QoS 2 handshake", func(s view.Session) bool { return s.InboxDepth == 0 })
	clustertest.Publish(b, b.pub, id, "new", 1)
	in.WaitFor(b, id+"=sent1", id+"=sent2", id+"=new")

	defer clustertest.Dial(b, b.home, id+"-clean", true, nil).Abort()
	_, err := b.api.PurgeInbox(b.Context(), id+"-clean", backendKey)
	if r, ok := errors.AsType[*view.Refusal](err); !ok || r.Code != view.CodeConflict {
		b.Errorf("a clean session: %v", err)
	}
}

// A message that makes its client crash must not come back.
func purgeOffline(b backend, id string) {
	in := new(clustertest.Inbox)
	c := b.deaf(id, 0, in.OnMessage)
	clustertest.Subscribe(b, c, id, 2)
	clustertest.Publish(b, b.pub, id, "poison", 1)
	clustertest.Publish(b, b.pub, id, "poison", 2)
	in.WaitFor(b, id+"=poison", id+"=poison")
	b.leave(c)
	clustertest.Publish(b, b.pub, id, strings.Repeat("x", 600<<10), 1)
	before := clustertest.Counter(b, b.api.Cfg.Registerer, "flotilla_messages_dropped_total", "purged")
	b.purge(id, 3, 1)
	if n := clustertest.Counter(b, b.api.Cfg.Registerer, "flotilla_messages_dropped_total", "purged") - before; n != 3 {
		b.Errorf("the metric counts %v messages", n)
	}
	b.purge(id, 0, 1)
	clustertest.Publish(b, b.pub, id, "new", 1)
	in = new(clustertest.Inbox)
	defer clustertest.Dial(b, b.home, id, false, in.OnMessage).Abort()
	in.WaitFor(b, id+"=new")
	b.await(id, "to have an empty queue", func(s view.Session) bool { return s.InboxDepth == 0 })
}

func purgeOne(b backend, id string) {
	in := new(clustertest.Inbox)
	c := b.deaf(id, 0, in.OnMessage)
	clustertest.Subscribe(b, c, id, 2)
	clustertest.Subscribe(b, c, "$share/g/"+id+"/jobs", 2)
	var sent []string
	for i, m := range []struct {
		topic string
		qos   byte
	}{{id, 1}, {id, 1}, {id, 2}, {id, 1}, {id + "/jobs", 2}, {id + "/jobs", 1}} {
		clustertest.Publish(b, b.pub, m.topic, fmt.Sprint(i+1), m.qos)
		sent = append(sent, fmt.Sprint(m.topic, "=", i+1))
		in.WaitFor(b, sent...)
	}
	remove := func(seq uint64) error {
		_, err := b.api.PurgeInboxMessage(b.Context(), id, seq, backendKey)
		return err
	}
	for seq, code := range map[uint64]string{0: view.CodeInvalid, 1<<64 - 1: view.CodeInvalid, 6: view.CodeConflict} {
		if r, ok := errors.AsType[*view.Refusal](remove(seq)); !ok || r.Code != code {
			b.Errorf("message %d: %v, want %s", seq, r, code)
		}
	}
	connected := remove(2)
	b.leave(c)
	if err := errors.Join(connected, remove(3), remove(5)); err != nil {
		b.Fatal(err)
	}
	for _, seq := range []uint64{2, 3, 99} {
		if err := remove(seq); !errors.Is(err, view.ErrNotFound) {
			b.Errorf("message %d is gone, but its removal returned %v", seq, err)
		}
	}
	if got := b.recorded(id); len(got) != 3 {
		b.Errorf("the history has %q", got)
	}
	in = new(clustertest.Inbox)
	defer clustertest.Dial(b, b.home, id, false, in.OnMessage).Abort()
	in.WaitFor(b, sent[0], sent[3], sent[5])
	b.await(id, "to have an empty queue", func(s view.Session) bool { return s.InboxDepth == 0 })
}

func purgeKeeps(b backend, id string) {
	c := b.deaf(id, 0, new(clustertest.Inbox).OnMessage)
	clustertest.Subscribe(b, c, id, 1)
	clustertest.Subscribe(b, c, "$share/g/"+id+"/jobs", 1)
	clustertest.Publish(b, b.pub, id+"/jobs", "of all members", 1)
	clustertest.Publish(b, b.pub, id, strings.Repeat("x", 600<<10), 1)
	clustertest.Publish(b, b.pub, id, "small", 1)
	b.await(id, "to be sent three messages", func(s view.Session) bool { return s.Inflight == 3 })
	b.purge(id, 1, 2)
}

func purgeSummarizes(b backend) {
	c := clustertest.Dial(b, b.home, "long", false, nil)
	clustertest.Subscribe(b, c, "long", 1)
	b.leave(c)
	var waits []func() (view.Published, error)
	for range 130 {
		waits = append(waits, b.api.BeginPublish(b.Context(), &view.Message{Topic: "long", QoS: 1}))
	}
	for _, wait := range waits {
		if _, err := wait(); err != nil {
			b.Fatal(err)
		}
	}
	b.purge("long", 130, 0)
	page, err := b.api.Journal.Query(b.Context(), journal.Query{Client: "long", Kinds: journal.KindsOf(journal.Dropped), Limit: journal.MaxLimit})
	if err != nil || len(page.Records) != 101 || page.Records[100].Count != 30 {
		b.Errorf("%d records, want 100 and a summary of 30: %v", len(page.Records), err)
	}
}

func changeDuringSplit(b backend) {
	ids := []string{"a", "b", "c", "d", "e", "f"} // some move, and some stay
	for i, id := range ids {
		if c := b.deaf(id, 1, new(clustertest.Inbox).OnMessage); i%2 == 0 {
			b.leave(c)
		}
	}
	ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
	defer cancel()
	plan, err := b.api.SplitShard(ctx, 1, view.SplitOptions{AcceptPause: true})
	if err != nil {
		b.Fatal(err)
	}
	for round, last := 0, false; !last; round++ {
		last = slices.ContainsFunc(b.api.OperationList(ctx), func(o view.Operation) bool {
			return o.ID == plan.Operation.ID && o.State == view.OperationDone
		})
		if ctx.Err() != nil {
			b.Fatal("the split has not ended")
		}
		for _, id := range ids {
			topic := fmt.Sprint("split/", id, "/", round)
			b.subscribe(id, view.NewSubscription{Filter: topic, QoS: 1})
			clustertest.Publish(b, b.pub, topic, "x", 1)
			b.purge(id, 1, 0)
			if _, err := b.api.RemoveSubscription(ctx, id, topic, backendKey); err != nil {
				b.Fatal(err)
			}
		}
	}
}

func TestPurgeReportsItsOutcomeAfterADisconnect(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		n, _ := clustertest.WithGateway(t, func(c *cluster.Config) { c.Settings.Shards = 1 })
		in := new(clustertest.Inbox)
		c, err := clustertest.Connect(t.Context(), t, mqttc.Options{
			URL: "mqtt://" + n.Addrs().MQTT, ClientID: "c", SessionExpiry: 3600, ManualAck: true, OnMessage: in.OnMessage,
		})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Abort()
		clustertest.Subscribe(t, c, "t", 1)
		clustertest.Publish(t, c, "t", "poison", 1)
		in.WaitFor(t, "t=poison")
		time.AfterFunc(40*time.Millisecond, clustertest.HoldLane(n, 1))
		time.AfterFunc(20*time.Millisecond, c.Abort)
		out, err := n.PurgeInboxMessage(t.Context(), "c", 1, backendKey)
		if counted := clustertest.Counter(t, n.Cfg.Registerer, "flotilla_messages_dropped_total", "purged"); err != nil || counted != 1 {
			t.Errorf("%+v, %v, and the metric counts %v messages", out, err, counted)
		}
	})
}
