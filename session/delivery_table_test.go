package session_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	deliveryTopic   = "t/x"
	deliveryPayload = 300 // bytes
	deliveryExpiryS = 10
	deliveryWaitS   = 3
	deliveryLatency = "metric delivery_duration_seconds +1"
)

// deliverySource is one way in which a message reaches a connection.
type deliverySource struct {
	name string
	qos  []byte // of the subscription, and so of the delivery
	// waits means that an earlier message occupies the only in-flight slot.
	waits                        bool
	persistent, retained, shared bool
	// stream means that the message is read from a stream, where it does not expire.
	stream bool
	// downgraded means that the message is published with QoS 2.
	downgraded bool
}

var deliverySources = []deliverySource{
	{name: "session queue", qos: []byte{1, 2}, persistent: true, waits: true},
	{name: "local queue", qos: []byte{1, 2}, waits: true},
	{name: "retained", qos: []byte{0}, retained: true},
	{name: "retained", qos: []byte{1, 2}, retained: true, waits: true},
	{name: "retained, persistent session", qos: []byte{0}, retained: true, persistent: true},
	{name: "retained, persistent session", qos: []byte{1, 2}, retained: true, persistent: true, waits: true},
	{name: "fan-out", qos: []byte{0, 1, 2}},
	{name: "fan-out, downgraded", qos: []byte{0, 1}, downgraded: true},
	{name: "shared fan-out", qos: []byte{0}, shared: true},
	{name: "shared queue", qos: []byte{0}, shared: true, downgraded: true},
	{name: "shared queue", qos: []byte{1, 2}, shared: true, waits: true},
	{name: "stream", qos: []byte{0}, stream: true},
	{name: "stream", qos: []byte{1}, stream: true, waits: true},
}

// deliveryOutcome is what becomes of the message.
type deliveryOutcome struct {
	name              string
	dropped           string // the reason, or "" if the message is sent
	maxPacket         uint32
	subscriptionID    uint32
	retainAsPublished bool
	// cause runs while the message waits, or before it is published if it does not wait.
	cause func(*tableRig)
}

var deliveryOutcomes = []deliveryOutcome{
	{name: "sent"},
	{name: "sent with a subscription ID", subscriptionID: 7},
	{name: "sent with Retain As Published", retainAsPublished: true},
	{name: "expired", dropped: "expired", cause: func(*tableRig) { time.Sleep(deliveryExpiryS * time.Second) }},
	{name: "too large", dropped: "too_large", maxPacket: deliveryPayload},
	{name: "too large with a subscription ID", dropped: "too_large", maxPacket: deliveryPayload, subscriptionID: 7},
	{name: "denied by cluster rules", dropped: "denied", cause: func(r *tableRig) { r.server.Enforce(fewer{prefix: deliveryTopic}) }},
	{name: "denied by an ACL file", dropped: "denied", cause: func(r *tableRig) { r.acl.denies.Store(true) }},
}

type deliveryCase struct {
	source  deliverySource
	outcome deliveryOutcome
	qos     byte
}

// TestDeliveryTable checks that an outcome is reported in the same way, whatever the source of the message.
func TestDeliveryTable(t *testing.T) {
	for _, source := range deliverySources {
		for _, outcome := range deliveryOutcomes {
			if outcome.dropped == "expired" && (!source.waits || source.stream) {
				continue
			}
			for _, qos := range source.qos {
				tc := deliveryCase{source, outcome, qos}
				runTableCase(t, fmt.Sprintf("%s/%s/QoS %d", source.name, outcome.name, qos), deliveryTopic, nil, tc.run)
			}
		}
	}
}

func (tc *deliveryCase) run(r *tableRig) {
	if tc.source.shared {
		r.useInbox(sharedInbox{r.nodes[0], r})
	} else if tc.source.stream {
		r.stream = newStreamRig(r.rig)
	}
	c := r.dial(mqtt.V5)
	connect := &mqtt.Connect{ClientID: "s", ReceiveMaximum: 1, MaximumPacketSize: tc.outcome.maxPacket}
	if tc.source.persistent {
		connect.HasSessionExpiry, connect.SessionExpiry = true, 3600
	}
	c.Connect(r.T, connect)
	tc.deliver(r, c)
	r.receiveAll(c)
	var optional []string
	if tc.outcome.retainAsPublished && tc.qos > 0 && !tc.source.retained && (tc.source.persistent || tc.source.shared) {
		// An entry of a session queue does not say whether its retain flag comes from a replay or from this option.
		optional = []string{deliveryLatency}
	}
	r.check(slices.DeleteFunc(tc.want(), func(fact string) bool { return slices.Contains(optional, fact) }), optional...)

	if s, _ := r.cl.Session("s"); len(s.Inbox) > 0 {
		r.Errorf("the session queue still has the entries %v", s.Inbox)
	}
	c.Close()
	settle()
	if n := labelled(r.T, r.registry, "flotilla_connection_ledger_messages_total"); n["entered"] != n["completed"]+n["dropped"] {
		r.Errorf("the ledger does not balance: %v", n)
	}
}

// deliver takes the message through its source, and causes the outcome.
func (tc *deliveryCase) deliver(r *tableRig, c *sessiontest.Client) {
	first, second := func() { tc.subscribe(r, c) }, func() { tc.publish(r) }
	if tc.source.retained {
		first, second = second, first
	}
	first()
	release := second
	if tc.source.waits {
		second()
		earlier := c.ExpectPublish(r.T, "t/a", "x")
		time.Sleep(deliveryWaitS * time.Second)
		release = func() { r.acknowledge(c, earlier) }
	}
	r.begin()
	if tc.outcome.cause != nil {
		tc.outcome.cause(r)
	}
	release()
}

func (tc *deliveryCase) subscribe(r *tableRig, c *sessiontest.Client) {
	filter := mqtt.SubscribeFilter{Filter: "t/+", QoS: tc.qos, RetainAsPublished: tc.outcome.retainAsPublished}
	if tc.source.shared {
		filter.Filter = "$share/g/t/+"
	} else if tc.source.stream {
		filter.Filter = "$stream/s"
	}
	c.MustSend(r.T, &mqtt.Subscribe{PacketID: 1, SubscriptionID: tc.outcome.subscriptionID, Filters: []mqtt.SubscribeFilter{filter}})
	expect[*mqtt.Suback](r.rig, c)
	settle()
}

func (tc *deliveryCase) retain() bool { return tc.source.retained || tc.outcome.retainAsPublished }

func (tc *deliveryCase) publish(r *tableRig) {
	publish := func(m command.Message) { r.cl.Publish(m) }
	if tc.source.stream {
		publish = r.stream.store
	}
	if tc.source.waits {
		publish(command.Message{Topic: []byte("t/a"), Payload: []byte("x"), QoS: 1, Retain: tc.source.retained})
		settle()
	}
	m := command.Message{
		Topic: []byte(deliveryTopic), Payload: make([]byte, deliveryPayload), QoS: tc.qos, Retain: tc.retain(),
		HasExpiry: true, Expiry: deliveryExpiryS, Publisher: "p", PublishedAt: time.Now().UnixMilli(),
	}
	if tc.source.downgraded {
		m.QoS = 2
	}
	publish(m)
}

func (tc *deliveryCase) want() (want factList) {
	source, reason := &tc.source, tc.outcome.dropped
	if source.waits && !source.persistent && !source.shared && !source.retained && !source.stream {
		// The shard records what enters the other queues.
		want.addRecord(&journal.Record{Kind: journal.Queued, Client: "s", QoS: tc.qos})
	}
	if reason == "" {
		return append(want, tc.wantSent()...)
	}
	rec := journal.Record{Kind: journal.Dropped, Client: "s", Reason: reason}
	if reason == "expired" {
		rec.Kind = journal.Expired
	}
	switch {
	case source.shared && tc.qos == 0 && !source.downgraded:
		rec.Client = "" // No member took the message, so the loss is that of the shared subscription.
	case source.shared && reason == "too_large":
		return factList{"returned to the shared subscription"} // Another member may take it.
	default:
		want.addf("client dropped{%s} +1", reason)
	}
	want.addf("metric messages_dropped{%s} +1", reason)
	want.addRecord(&rec)
	return want
}

func (tc *deliveryCase) wantSent() factList {
	p := &mqtt.Publish{
		Topic: []byte(deliveryTopic), Payload: make([]byte, deliveryPayload), QoS: tc.qos, Retain: tc.retain(), Expiry: deliveryExpiryS,
	}
	if tc.source.stream {
		p.Expiry = 0
	} else if tc.source.waits {
		p.Expiry -= deliveryWaitS
	}
	if id := tc.outcome.subscriptionID; id != 0 {
		p.SubscriptionIDs = []uint32{id}
	}
	rec := journal.Record{Kind: journal.Delivered, Client: "s", QoS: tc.qos}
	if p.Retain {
		rec.Flags = journal.Retain
	}
	want := factList{"metric packets_sent{publish} +1", "client out +1"}
	want.addPacket(p)
	want.addRecord(&rec)
	want.addf("metric publish_delivered{%d} +1", tc.qos)
	want.addf("span delivery client=%q qos=%d retain=%t", "s", tc.qos, p.Retain)
	if tc.qos == 0 {
		return append(want, "span end sent")
	}
	if !tc.source.retained && !tc.source.stream { // The age of a stored message is not a latency.
		want = append(want, deliveryLatency)
	}
	want.addRecord(&journal.Record{Kind: journal.Acknowledged, Client: "s", QoS: tc.qos})
	return append(want, "span end acknowledged")
}

// sharedInbox adds what the fake cluster omits for a shared subscription: entries expire, and can be returned.
type sharedInbox struct {
	session.Inbox
	r *tableRig
}

func (in sharedInbox) Fetch(ctx context.Context, ref command.SessionRef, cursor uint64, maxMsgs, maxBytes int) (session.Page, error) {
	page, err := in.Inbox.Fetch(ctx, ref, cursor, maxMsgs, maxBytes)
	for i := range page.Deliveries {
		d := &page.Deliveries[i]
		d.Shared = true
		if d.Msg.HasExpiry {
			d.ExpiresAt = d.Msg.PublishedAt + int64(d.Msg.Expiry)*1000
		}
	}
	return page, err
}

func (in sharedInbox) Ack(ref command.SessionRef, a session.Ack, done func(error)) {
	for range a.TooLarge {
		in.r.notef("returned to the shared subscription")
	}
	a.Done = slices.Concat(a.Done, a.TooLarge)
	in.Inbox.Ack(ref, a, done)
}

// useInbox replaces the node's server with one that reads from in.
func (r *tableRig) useInbox(in session.Inbox) {
	if err := r.server.Stop(r.Context()); err != nil {
		r.Fatal(err)
	}
	n := r.nodes[0]
	r.registry = prometheus.NewRegistry()
	backend := n.Backend()
	backend.Inbox = in
	r.server = session.NewServer(r.cfg, backend, nil, r.registry)
	n.Server = r.server
}
