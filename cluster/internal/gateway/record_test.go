package gateway_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// journals reads the journals of some nodes.
type journals []*cluster.Node

func (js journals) query(t *testing.T, q journal.Query) (all []journal.Record) {
	t.Helper()
	q.Limit = journal.MaxLimit
	for _, n := range js {
		page, err := n.Journal.Query(t.Context(), q)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, page.Records...)
	}
	return all
}

// expect waits until the records of a topic are exactly these, in any order, and returns them.
func (js journals) expect(t *testing.T, topic string, want ...string) (records []journal.Record) {
	t.Helper()
	slices.Sort(want)
	clustertest.WaitFor(t, 30*time.Second, fmt.Sprintf("the records %q of %s", want, topic), func() string {
		records = js.query(t, journal.Query{Topic: topic, Kinds: journal.MessageKinds &^ journal.TallyKinds})
		var got []string
		for _, r := range records {
			if r.Reason == recording.Offline { // a client's DISCONNECT may not be committed yet
				r.Reason = ""
			}
			text := strings.Join(strings.Fields(r.Kind.String()+" "+r.Client+" "+r.Reason), " ")
			if r.Flags&journal.Summary != 0 {
				text += fmt.Sprint(" x", r.Count)
			}
			got = append(got, text)
		}
		if slices.Sort(got); slices.Equal(got, want) {
			return ""
		}
		return fmt.Sprintf("got %q", got)
	})
	return records
}

// expectOne is expect for the records of one message, which must all have its ID.
func (js journals) expectOne(t *testing.T, topic string, want ...string) []journal.Record {
	t.Helper()
	records := js.expect(t, topic, want...)
	for _, r := range records {
		if r.ID != records[0].ID || r.Publisher != records[0].Publisher || time.Since(recording.PublishedAt(r.ID)) > time.Hour {
			t.Errorf("%+v is not of the same recent message as %+v", r, records[0])
		}
	}
	return records
}

// expectClient waits for a record of a client whose description contains text.
func (js journals) expectClient(t *testing.T, client string, kind journal.Kind, text string) {
	t.Helper()
	clustertest.WaitFor(t, 30*time.Second, fmt.Sprintf("a %s record of %s with %q", kind, client, text), func() string {
		records := js.query(t, journal.Query{Client: client, Kinds: journal.KindsOf(kind)})
		if slices.ContainsFunc(records, func(r journal.Record) bool { return strings.Contains(r.Reason+" "+r.Topic+" "+r.Detail, text) }) {
			return ""
		}
		return fmt.Sprintf("got %+v", records)
	})
}

// lastEvent returns the newest event of a type for the client "dev".
func lastEvent(t *testing.T, n *cluster.Node, name string) view.Event {
	t.Helper()
	recent, err := n.History.RecentEvents(t.Context(), view.EventQuery{Types: []string{name}, Client: "dev"}, "", 1)
	if err != nil || len(recent.Events) == 0 {
		t.Fatalf("no event %s: %v", name, err)
	}
	return recent.Events[0]
}

func dialOptions(t *testing.T, n *cluster.Node, opt mqttc.Options) *mqttc.Client {
	t.Helper()
	opt.URL = "mqtt://" + n.Addrs().MQTT
	c, err := clustertest.Connect(t.Context(), t, opt)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Abort)
	return c
}

func subscriber(t *testing.T, n *cluster.Node, id, filter string, clean bool) *mqttc.Client {
	t.Helper()
	c := clustertest.Dial(t, n, id, clean, nil)
	t.Cleanup(c.Abort)
	clustertest.Subscribe(t, c, filter, 2)
	return c
}

// offlineSubscriber leaves a persistent session whose disconnect is committed.
func offlineSubscriber(t *testing.T, n *cluster.Node, id, filter string) {
	t.Helper()
	_ = subscriber(t, n, id, filter, false).Close()
	clustertest.WaitFor(t, 30*time.Second, "the disconnect of "+id, func() string {
		if s, _, err := n.Session(t.Context(), id, false); err != nil || s.Connected {
			return fmt.Sprint(s, err)
		}
		return ""
	})
}

func TestRecordsFollowMessagesAcrossNodes(t *testing.T) {
	clustertest.Simulate(t, testRecordsFollowMessagesAcrossNodes)
}

func testRecordsFollowMessagesAcrossNodes(t *testing.T) {
	nodes, _ := clustertest.Form(t, 3, func(c *cluster.Config) { c.Drain.LBDelay = 0 })
	js := journals(nodes)
	pub := dialOptions(t, nodes[0], mqttc.Options{ClientID: "pub", Clean: true})

	subscriber(t, nodes[1], "clean", "plain/#", true)
	subscriber(t, nodes[2], "durable", "plain/#", false)
	clustertest.Publish(t, pub, "plain/0", "x", 0)
	js.expectOne(t, "plain/0", "published pub", "delivered clean", "delivered durable")
	acknowledged := []string{"delivered clean", "acknowledged clean", "queued durable", "delivered durable", "acknowledged durable"}
	clustertest.Publish(t, pub, "plain/1", "x", 1)
	js.expectOne(t, "plain/1", append(acknowledged, "published pub")...)
	clustertest.Publish(t, subscriber(t, nodes[0], "exact", "none", false), "plain/2", "x", 2)
	js.expectOne(t, "plain/2", append(acknowledged, "published exact")...)
	if _, err := nodes[0].BeginPublish(t.Context(), &view.Message{Topic: "plain/http", Payload: "x", QoS: 1})(); err != nil {
		t.Fatal(err)
	}
	js.expectOne(t, "plain/http", append(acknowledged, "published")...)
	dialOptions(t, nodes[0], mqttc.Options{ClientID: "dying", Clean: true, Will: &mqtt.Will{Topic: "plain/will", Payload: []byte("x"), QoS: 1}}).Abort()
	js.expectOne(t, "plain/will", append(acknowledged, "published dying")...)

	clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("kept"), Payload: []byte("x"), QoS: 1, Retain: true})
	subscriber(t, nodes[1], "late", "kept", true)
	js.expectOne(t, "kept", "published pub no_subscriber", "delivered late", "acknowledged late")

	subscriber(t, nodes[1], "worker", "$share/g/jobs", false)
	clustertest.Publish(t, pub, "jobs", "x", 1)
	js.expectOne(t, "jobs", "published pub", "queued $share/g/jobs", "delivered worker", "acknowledged worker")

	clustertest.Subscribe(t, dialOptions(t, nodes[1], mqttc.Options{ClientID: "stuck", Clean: true, ManualAck: true, ReceiveMaximum: 1}), "stuck/#", 1)
	clustertest.Publish(t, pub, "stuck/1", "x", 1)
	clustertest.Publish(t, pub, "stuck/2", "x", 1)
	subscriber(t, nodes[2], "stuck", "none", true)
	js.expectClient(t, "stuck", journal.Disconnected, "took over")
	js.expectOne(t, "stuck/1", "published pub", "delivered stuck")
	js.expectOne(t, "stuck/2", "published pub", "queued stuck", "dropped stuck session_ended")

	for i := range recording.FanOutLimit + 4 {
		subscriber(t, nodes[1], fmt.Sprint("fan", i), "all", true)
	}
	clustertest.Publish(t, pub, "all", "x", 1)
	js.expectOne(t, "all", "published pub", "delivered x20")
}

func TestSurvivorRecordsClientsOfDeadNode(t *testing.T) {
	clustertest.Simulate(t, testSurvivorRecordsClientsOfDeadNode)
}

func testSurvivorRecordsClientsOfDeadNode(t *testing.T) {
	store, gateway := clustertest.WithGateway(t, func(c *cluster.Config) {})
	subscriber(t, gateway, "quick", "a", false)
	subscriber(t, gateway, "gone", "a", false)
	gateway.Kill()
	clustertest.WaitFor(t, 30*time.Second, "the end of the link", func() string {
		if store.Peers.Links.Up(gateway.ID()) {
			return "it is up"
		}
		return ""
	})
	dialOptions(t, store, mqttc.Options{ClientID: "quick", SessionExpiry: 60})
	journals{store}.expectClient(t, "quick", journal.Disconnected, "node_lost  the client's node "+gateway.ID())
	if err := clustertest.TakeLease(store, gateway.ID()); err != nil {
		t.Fatal(err)
	}
	journals{store}.expectClient(t, "gone", journal.Disconnected, "node_lost  the client's node "+gateway.ID())
}

// After the restart the queued messages are only on disk. After the crash the log is replayed.
func TestShardRecordsDropsOnce(t *testing.T) { clustertest.Simulate(t, testShardRecordsDropsOnce) }

func testShardRecordsDropsOnce(t *testing.T) {
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.InboxMaxMessages, cfg.Settings.InboxOverflow, cfg.Drain.LBDelay = 2, "drop_oldest", 0
	n := clustertest.Start(t, cfg)
	defer func() { clustertest.Stop(t, n) }()
	clustertest.WaitReady(t, n)
	offlineSubscriber(t, n, "sub", "q/#")
	pub := dialOptions(t, n, mqttc.Options{ClientID: "pub", Clean: true})
	clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("q/old"), QoS: 1, HasExpiry: true, Expiry: 1})
	journals{n}.expectOne(t, "q/old", "published pub", "queued sub", "expired sub expired")
	for i := range 3 {
		clustertest.Publish(t, pub, fmt.Sprint("q/", i), "x", 1)
	}
	clustertest.Stop(t, n)
	n = clustertest.Start(t, cfg)
	clustertest.WaitReady(t, n)
	clustertest.Publish(t, dialOptions(t, n, mqttc.Options{ClientID: "pub", Clean: true}), "q/3", "x", 1)
	dialOptions(t, n, mqttc.Options{ClientID: "sub", Clean: true})

	js := journals{n}
	js.expectOne(t, "q/old", "published pub", "queued sub", "expired sub expired")
	for i, reason := range []string{"inbox_full", "inbox_full", "session_ended", "session_ended"} {
		js.expectOne(t, fmt.Sprint("q/", i), "published pub", "queued sub", "dropped sub "+reason)
	}

	n.Kill()
	crashed := time.Now()
	n = clustertest.Start(t, cfg)
	clustertest.WaitReady(t, n)
	if again := (journals{n}).query(t, journal.Query{Since: crashed, Kinds: journal.MessageKinds &^ journal.KindsOf(journal.Unwatched)}); len(again) > 0 {
		t.Errorf("the replay recorded %+v", again)
	}
}

func TestRecordsOfRefusalsAndLimits(t *testing.T) {
	clustertest.Simulate(t, testRecordsOfRefusalsAndLimits)
}

func testRecordsOfRefusalsAndLimits(t *testing.T) {
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.InboxMaxMessages, cfg.Settings.InboxOverflow = 1, "refuse"
	cfg.Session.ClientMessages, cfg.Drain.LBDelay = 50, 0
	cfg.Settings.RetainedMaxPayload = 1 << 10
	n, _ := clustertest.StartCounted(t, cfg)
	js := journals{n}
	rule := view.NewRule{Rule: view.Rule{Deny: "all", Topics: []string{"secret/#"}}, RuleOptions: view.RuleOptions{Default: "allow"}}
	if _, err := n.Access.AddRule(t.Context(), rule, nil); err != nil {
		t.Fatal(err)
	}
	dev := subscriber(t, n, "dev", "secret/cmd", true)
	js.expectClient(t, "dev", journal.Connected, "MQTT 5")
	js.expectClient(t, "dev", journal.Denied, "subscribe secret/cmd denied by rule 1")
	clustertest.Publish(t, dev, "secret/a", "x", 1)
	js.expectClient(t, "dev", journal.Denied, "publish secret/a denied by rule 1")
	if r := js.expectOne(t, "secret/a", "published dev denied")[0]; !strings.Contains(r.Detail, "secret/#") {
		t.Errorf("the record does not name the rule: %+v", r)
	}
	if e := lastEvent(t, n, "client.denied"); e.Filter != "secret/a" || !strings.Contains(e.Message, "rule 1") {
		t.Errorf("the last event is %+v", e)
	}

	clustertest.Subscribe(t, dev, "own", 1)
	js.expectClient(t, "dev", journal.Subscribed, "own")
	if _, err := dev.Unsubscribe(t.Context(), "own"); err != nil {
		t.Fatal(err)
	}
	js.expectClient(t, "dev", journal.Unsubscribed, "own")

	clustertest.Send(t, dev, mqtt.Publish{Topic: []byte("unstored"), Payload: make([]byte, 2<<10), Retain: true})
	js.expectOne(t, "unstored", "published dev no_subscriber", "dropped too_large")

	offlineSubscriber(t, n, "full", "q/#")
	clustertest.Publish(t, dev, "q/0", "x", 0)
	js.expectOne(t, "q/0", "published dev no_subscriber")
	clustertest.Publish(t, dev, "q/1", "x", 1)
	clustertest.WaitFor(t, 30*time.Second, "a refusal", func() string {
		if code := clustertest.Send(t, dev, mqtt.Publish{Topic: []byte("q/more"), QoS: 1}); code != mqtt.QuotaExceeded {
			return code.String()
		}
		return ""
	})
	js.expectClient(t, "dev", journal.Published, "inbox_full q/more")

	noisy := dialOptions(t, n, mqttc.Options{ClientID: "noisy", Clean: true})
	for range 200 {
		clustertest.Publish(t, noisy, "noise", "x", 0)
	}
	js.expectClient(t, "noisy", journal.Throttled, "50 messages per second")

	if err := dev.WriteBytes([]byte("\x30\x06\x00\x03a/#\x00")); err != nil {
		t.Fatal(err)
	}
	js.expectClient(t, "dev", journal.Disconnected, "wildcard")
	if e := lastEvent(t, n, "client.disconnected"); e.Reason != "protocol" || !strings.Contains(e.Message, "wildcard") {
		t.Errorf("the last event is %+v", e)
	}
}

func TestExcludedTenantHasOnlyClientRecords(t *testing.T) {
	clustertest.Simulate(t, testExcludedTenantHasOnlyClientRecords)
}

func testExcludedTenantHasOnlyClientRecords(t *testing.T) {
	n, _ := clustertest.StartCounted(t, clustertest.Config(t, t.TempDir()))
	js := journals{n}
	if _, err := n.ChangeSettings(t.Context(), map[string]string{"journal.exclude_tenants": "default"}, false); err != nil {
		t.Fatal(err)
	}
	dev, attempt := subscriber(t, n, "dev", "t/#", false), 0
	clustertest.WaitFor(t, 30*time.Second, "a publish without records", func() string {
		attempt++
		topic := fmt.Sprint("t/", attempt)
		clustertest.Publish(t, dev, topic, "x", 1)
		if got := js.query(t, journal.Query{Topic: topic, Kinds: journal.MessageKinds}); len(got) > 0 {
			return fmt.Sprint(got)
		}
		return ""
	})
	js.expectClient(t, "dev", journal.Subscribed, "t/#")
}
