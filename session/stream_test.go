package session_test

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const fromStart = "$stream/s@earliest"

func TestStreamResumesAtTheFirstUnacknowledgedMessage(t *testing.T) {
	versions(t, func(t *testing.T, v mqtt.Version) {
		runStream(t, func(r *rig, b *streamRig) {
			b.add(0, 600, onTopic("t"))
			c, _ := r.durable(v, "c")
			c.Subscribe(r.T, 1, fromStart)
			r.consume(c, 1, 598)
			c.ExpectPublish(r.T, "t", sprint(599))
			r.consume(c, 600, 600)
			c.ExpectNothing(r.T, time.Minute)
			// Two cursors reserve packet IDs, and one has all the acknowledgements.
			if saves := r.cl.CursorsStored(); saves == 0 || saves > 3 || b.Reads != len(b.Partitions)+2 {
				r.Errorf("%d cursors were stored, and %d pages read", saves, b.Reads)
			}

			c, _ = r.durable(v, "c") // a takeover
			b.add(0, 1, onTopic("t"))
			r.consume(c, 599, 601)
			c.Subscribe(r.T, 1, fromStart)
			c.MustSend(r.T, &mqtt.Disconnect{})
			c.ExpectClosed(r.T)

			b.add(0, 1, onTopic("t"))
			c, _ = r.durable(v, "c")
			r.consume(c, 602, 602)
			ledger := labelled(r.T, b.metrics, "flotilla_connection_ledger_messages_total")
			if ledger["entered"] != 602 || ledger["completed"] != 602 || ledger["dropped"] != 0 {
				r.Errorf("ledger: %v", ledger)
			}
		})
	})
}

func TestStreamDeliveryOptions(t *testing.T) {
	runStream(t, func(r *rig, b *streamRig) {
		want := map[string]string{
			"own": "x;", "flotilla-id": "x;", "stream-timestamp": "7000;", "stream-partition": "2;", "stream-position": "5;", "stream-gap": "",
		}
		var forged mqtt.MessageProps
		for key := range want {
			forged.UserProperties = append(forged.UserProperties, mqtt.UserProperty{Key: key, Value: "x"})
		}
		props, _ := forged.Append(nil)
		b.Server.Enforce(fewer{prefix: "secret"})
		b.add(2, 1, onTopic("earlier"))
		c := r.open(mqtt.V5, "c")
		c.MustSend(r.T, &mqtt.Subscribe{PacketID: 1, SubscriptionID: 9, Filters: []mqtt.SubscribeFilter{{Filter: "$stream/s/+", QoS: 2, NoLocal: true}}})
		if ack := expect[*mqtt.Suback](r, c); ack.Codes[0] != 1 {
			r.Errorf("%+v", ack)
		}
		b.add(2, 1, onTopic("a/b"))
		b.add(2, 1, onTopic("secret"))
		b.add(2, 1, command.Message{Topic: []byte("t"), Publisher: "c"})
		b.add(2, 1, command.Message{Topic: []byte("t"), QoS: 2, Retain: true, PublishedAt: 7, Props: props})
		p := c.ExpectPublish(r.T, "t", sprint(5))
		if p.QoS != 1 || p.Retain || !slices.Equal(p.SubscriptionIDs, []uint32{9}) {
			r.Errorf("%+v", p)
		}
		for key := range want {
			if got := propertyValues(p, key); got != want[key] {
				r.Errorf("%s is %q, want %q", key, got, want[key])
			}
		}
	})
}

func TestStreamGapIsToldUntilAcknowledged(t *testing.T) {
	runStream(t, func(r *rig, b *streamRig) {
		b.add(0, 4, onTopic("other"))
		b.Removed = 3
		c, _ := r.durable(mqtt.V5, "c")
		c.Subscribe(r.T, 1, fromStart+"/t")
		for round := range 2 {
			time.Sleep(time.Second)
			if c, _ = r.durable(mqtt.V5, "c"); round == 0 {
				c.ExpectPublish(r.T, "$SYS/streams/s/gap", `{"partition":0,"missed":3}`)
			}
			b.add(0, 2, onTopic("t"))
			for i, want := range []string{"3;", ""} {
				if got := propertyValues(c.ExpectPublish(r.T, "t", sprint(5+i)), "stream-gap"); got != want {
					r.Errorf("the gap before %d is %q", 5+i, got)
				}
			}
		}
		if n := labelled(r.T, b.metrics, "flotilla_messages_dropped_total")["stream_gap"]; n != 3 {
			r.Errorf("counted %v", n)
		}
	})
}

func TestStreamGapIsAMessageInMQTT3(t *testing.T) {
	runStream(t, func(r *rig, b *streamRig) {
		b.add(0, 5, onTopic("t"))
		b.Removed = 3
		c, _ := r.durable(mqtt.V311, "c")
		c.Subscribe(r.T, 1, fromStart)
		c.ExpectPublish(r.T, "$SYS/streams/s/gap", `{"partition":0,"missed":3}`)
		time.Sleep(time.Second)
		c, _ = r.durable(mqtt.V311, "c")
		c.ExpectPublish(r.T, "$SYS/streams/s/gap", `{"partition":0,"missed":3}`)
		r.consume(c, 4, 5)
	})
}

// The notice is reported like any delivery below $SYS, but needs no permission of its own.
func TestStreamGapNoticeIsADelivery(t *testing.T) {
	const topic = "$SYS/streams/s/gap"
	runTableCase(t, "all topics denied", topic, nil, func(r *tableRig) {
		r.stream = newStreamRig(r.rig)
		r.acl.denies.Store(true)
		r.stream.add(0, 2, onTopic("t"))
		r.stream.Removed = 1
		c := r.open(mqtt.V311, "s")
		r.begin()
		c.Subscribe(r.T, 1, fromStart)
		r.receiveAll(c)
		want := factList{
			"metric packets_sent{publish} +1", "metric publish_delivered{0} +1", "client out +1",
			`span delivery client="s" qos=0 retain=false`, "span end sent",
			"metric messages_dropped{stream_gap} +1", "client dropped{stream_gap} +1",
			"metric messages_dropped{denied} +1", "client dropped{denied} +1",
		}
		want.addPacket(pub(topic, `{"partition":0,"missed":1}`, 0, 0))
		r.check(want)
	})
}

func TestStreamUsesAliasesAndPayloadsOutsideOfMemory(t *testing.T) {
	runStream(t, func(r *rig, b *streamRig) {
		c, payload, m := r.dial(mqtt.V5), strings.Repeat("x", 600<<10), onTopic("a/long/topic")
		m.Content, m.Body.Size = strings.NewReader(payload), 600<<10
		c.Connect(r.T, &mqtt.Connect{ClientID: "c", TopicAliasMaximum: 1})
		c.Subscribe(r.T, 1, fromStart)
		for _, topic := range []string{"a/long/topic", ""} {
			b.store(m)
			if p := expect[*mqtt.Publish](r, c); string(p.Topic) != topic || p.TopicAlias != 1 || string(p.Payload) != payload {
				r.Errorf("topic %q, alias %d, %d bytes", p.Topic, p.TopicAlias, len(p.Payload))
			}
		}
	})
}

func TestStreamSharesTheWindowAndLimitsItsReads(t *testing.T) {
	runStream(t, func(r *rig, b *streamRig) {
		for i := range b.Partitions {
			b.add(i, 300, onTopic("t"))
		}
		c, _ := r.durableMax(mqtt.V5, "c", 1)
		c.Subscribe(r.T, 1, fromStart, "queued")
		for range 40 {
			r.arrive("queued", false)
		}
		got := map[string]int{}
		for range 40 {
			p := expect[*mqtt.Publish](r, c)
			got[string(p.Topic)]++
			c.MustSend(r.T, &mqtt.Puback{PacketID: p.PacketID})
			settle()
		}
		if got["t"] < 10 || got["queued"] < 10 || b.Reads != 4 {
			r.Errorf("received %v after %d reads", got, b.Reads)
		}
	})
}

func TestStreamOutlastsUnavailablePartitions(t *testing.T) {
	runStream(t, func(r *rig, b *streamRig) {
		b.Hanging = 15
		b.add(15, 1, onTopic("t"))
		c := r.open(mqtt.V5, "c")
		c.Subscribe(r.T, 1, fromStart)
		r.consume(c, 1, 1)
		b.change(func() { b.Err = session.ErrUnavailable })
		b.add(15, 1, onTopic("t"))
		late := r.open(mqtt.V5, "late")
		late.MustSend(r.T, subscribeTo(1, fromStart))
		late.ExpectClosed(r.T)
		b.change(func() { b.Err = nil })
		r.consume(c, 2, 2)
	})
}

func TestStreamWaitsForThePacketIDOfAnUnacknowledgedMessage(t *testing.T) {
	runStream(t, func(r *rig, b *streamRig) {
		const ids = 32768
		b.add(0, ids+1, onTopic("t"))
		c := r.open(mqtt.V5, "c")
		c.Subscribe(r.T, 1, fromStart)
		first := c.ExpectPublish(r.T, "t", sprint(1))
		r.consume(c, 2, ids)
		c.ExpectNothing(r.T, time.Second)
		c.MustSend(r.T, &mqtt.Puback{PacketID: first.PacketID})
		r.consume(c, ids+1, ids+1)
	})
}

func TestStreamRewindIgnoresALateCursor(t *testing.T) {
	runStream(t, func(r *rig, b *streamRig) {
		r.cl.Set(func(f *sessiontest.Faults) { f.CursorTakes = 2 * time.Second })
		b.add(0, 1, onTopic("t"))
		c, _ := r.durable(mqtt.V5, "c")
		c.Subscribe(r.T, 1, fromStart)
		r.consume(c, 1, 1)
		time.Sleep(time.Second)
		c.MustSend(r.T, &mqtt.Unsubscribe{PacketID: 1, Filters: []string{fromStart}})
		expect[*mqtt.Unsuback](r, c)
		b.add(0, 1, onTopic("t"))
		c.Subscribe(r.T, 1, fromStart)
		time.Sleep(time.Minute)
		c, _ = r.durable(mqtt.V5, "c")
		c.ExpectPublish(r.T, "t", sprint(1))
	})
}

func TestStreamSubscriptionEndsIfNoSuccessorHasItsTopics(t *testing.T) {
	runStream(t, func(r *rig, b *streamRig) {
		c, _ := r.durable(mqtt.V5, "c")
		c.Subscribe(r.T, 1, "$stream/s/t", "$stream/s/old", "plain")
		c.Close()
		settle()
		b.SetCursor(r.currentRef("c"), "$stream/s/old", "", func(error) {}) // as an earlier version stored it
		c, _ = r.durable(mqtt.V5, "c")
		r.wantFilters("c", "$stream/s/t", "plain")
		b.change(func() { b.ID, b.Filter = 2, "other" })
		c.ExpectDisconnect(r.T, mqtt.TopicFilterInvalid)
		r.wantFilters("c", "plain")
	})
}

func TestRepeatedReadLeavesOneWaiter(t *testing.T) {
	runStream(t, func(r *rig, b *streamRig) {
		c, _ := r.durable(mqtt.V5, "c")
		c.Subscribe(r.T, 1, fromStart)
		b.change(func() { b.ID, b.OpenErr = 2, session.ErrUnavailable })
		time.Sleep(time.Minute)
		var waiting []context.Context
		b.Inspect(func() { waiting = b.Waiting })
		reads, waiters := len(waiting), 0
		for _, ctx := range waiting {
			if ctx.Err() == nil {
				waiters++
			}
		}
		if reads < 5*len(b.Partitions) || waiters > len(b.Partitions) {
			r.Errorf("%d reads of %d partitions have left %d waiters", reads, len(b.Partitions), waiters)
		}
	})
}

func TestReaderOutlivesItsStream_I44(t *testing.T) {
	runStream(t, func(r *rig, b *streamRig) {
		c, _ := r.durable(mqtt.V5, "c")
		c.Subscribe(r.T, 1, fromStart)
		b.add(0, 2, onTopic("t"))
		r.consume(c, 1, 2)
		time.Sleep(time.Second)
		b.change(func() { b.ID = 0 })
		c.ExpectDisconnect(r.T, mqtt.TopicFilterInvalid)

		c, _ = r.durable(mqtt.V5, "c")
		b.change(func() {})
		var reads int
		b.Inspect(func() { reads = b.Reads })
		time.Sleep(30 * time.Second)
		b.change(func() { // a restore
			if b.ID = 1; b.Reads != reads {
				t.Errorf("the waiting reader has made %d reads", b.Reads-reads)
			}
		})
		b.add(0, 1, onTopic("t"))
		r.consume(c, 3, 3)

		b.change(func() { b.ID, b.Partitions[0] = 2, nil }) // a new stream
		b.add(0, 2, onTopic("t"))
		r.consume(c, 1, 2)
		time.Sleep(time.Second)
		c, _ = r.durable(mqtt.V5, "c")
		b.add(0, 1, onTopic("t"))
		r.consume(c, 3, 3)
	})
}

// rereadRules can deny subscriptions without a new revision, like a rules file.
type rereadRules struct {
	fewer
	denies atomic.Bool
}

func (r *rereadRules) MaySubscribe(_ *session.Identity, filter string, _ byte) bool {
	return filter == "$stream/s" && !r.denies.Load()
}

func TestStreamPermissionIsRevoked(t *testing.T) {
	runStream(t, func(r *rig, b *streamRig) {
		rules := &rereadRules{}
		b.Server.Enforce(rules)
		c, _ := r.durable(mqtt.V5, "c")
		c.Subscribe(r.T, 1, fromStart+"/#")
		rules.denies.Store(true)
		b.add(0, 1, onTopic("t"))
		c.ExpectNothing(r.T, time.Second)
		r.wantFilters("c")

		rules.denies.Store(false)
		c.Subscribe(r.T, 1, fromStart+"/#")
		r.consume(c, 1, 1)
		b.Server.Enforce(fewer{prefix: "$stream/s", anyFilter: true})
		b.add(0, 1, onTopic("t"))
		c.ExpectNothing(r.T, time.Second)
		r.wantFilters("c")
	})
}

// loweredQoS can take away the permission to subscribe with QoS 1.
type loweredQoS struct{ rereadRules }

func (r *loweredQoS) MaySubscribe(_ *session.Identity, _ string, qos byte) bool {
	return qos == 0 || !r.denies.Load()
}

func TestStreamPermissionIsRevokedForItsQoS_I30(t *testing.T) {
	runStream(t, func(r *rig, b *streamRig) {
		rules := &loweredQoS{}
		b.Server.Enforce(rules)
		c, _ := r.durable(mqtt.V5, "c")
		c.Subscribe(r.T, 1, fromStart)
		rules.denies.Store(true)
		b.add(0, 1, onTopic("t"))
		c.ExpectNothing(r.T, time.Second)
		r.wantFilters("c")
	})
}

func TestStreamOffsetUnderItsOlderName(t *testing.T) {
	runStream(t, func(r *rig, b *streamRig) {
		older := mqtt.UserProperty{Key: "$stream.start-from", Value: "earliest"}
		for want, props := range map[int64][]mqtt.UserProperty{
			session.StreamEarliest: {older},
			0:                      {{Key: "stream-offset", Value: "0"}, older},
		} {
			c := r.open(mqtt.V5, "c")
			c.MustSend(r.T, &mqtt.Subscribe{PacketID: 1, UserProps: props, Filters: []mqtt.SubscribeFilter{{Filter: "$stream/s"}}})
			if ack := expect[*mqtt.Suback](r, c); ack.Codes[0].Failed() || b.Start != want {
				r.Errorf("%v: %+v, from %d", props, ack, b.Start)
			}
		}
	})
}

func TestStreamRefusals(t *testing.T) {
	runStream(t, func(r *rig, b *streamRig) {
		c := r.open(mqtt.V5, "c")
		ask := func(offset string, filters ...string) *mqtt.Suback {
			p := &mqtt.Subscribe{PacketID: 1, UserProps: []mqtt.UserProperty{{Key: "stream-offset", Value: offset}}}
			for _, f := range filters {
				p.Filters = append(p.Filters, mqtt.SubscribeFilter{Filter: f})
			}
			c.MustSend(r.T, p)
			return expect[*mqtt.Suback](r, c)
		}
		for _, tc := range [][3]string{
			{"0", "$stream/none", "no stream"}, {"0", "$stream/#", "name"}, {"0", "$stream/$delayed", "name"},
			{"0", "$stream/s@", "offset"}, {"-1", "$stream/s", "offset"}, {"946684800000000000", "$stream/s", "future"},
			{"946684800", "$stream/s", "too small"}, {"946684800000", "$stream/s", "too small"}, {"0", "$stream/s@2", "too small"},
			{"0:2", "$stream/s", "beyond the end"}, {"0", "$stream/s@16:1", "no partition"}, {"0", "$stream/s@0:0", "from 1"},
			{"0", "$stream/s/", "empty"}, {"0", "$share/g/$stream/s", "shared"}, {"0", "$stream/s/$share/g/t", "shared"},
			{"0", "$stream/s/$SYS/t", "matches none"},
			{"0", "$delayed/5/t", "real topic"}, {"0", "$s/0/t", "$s/"}, {"0", "$q/t", "$q/"}, {"0", "$oshare/g/t", "$oshare/"},
		} {
			if ack := ask(tc[0], tc[1]); !ack.Codes[0].Failed() || !strings.Contains(ack.ReasonString, tc[2]) {
				r.Errorf("%v: %+v", tc, ack)
			}
		}
		var filters []string
		for i := range 16 {
			filters = append(filters, "$stream/s/"+sprint(i))
		}
		ask("latest", fromStart)
		if ack := ask("946684800005999", filters...); slices.Index(ack.Codes, mqtt.QuotaExceeded) != 15 || b.Start != 946684800005 {
			r.Errorf("%+v, from %d ms", ack, b.Start)
		}
		c = r.open(mqtt.V31, "old")
		c.MustSend(r.T, subscribeTo(1, "$stream/none"))
		c.ExpectClosed(r.T)
		c = r.device(mqtt.Connect{}).Client
		if ack := ask("0", fromStart); !ack.Codes[0].Failed() {
			r.Errorf("MQTT-SN: %+v", ack)
		}
	})
}

func TestDelayedPublishIsCheckedByItsRealTopic(t *testing.T) {
	runStream(t, func(r *rig, b *streamRig) {
		b.Server.Enforce(fewer{prefix: "secret"})
		c, watcher := r.open(mqtt.V5, "c"), r.open(mqtt.V5, "watcher")
		watcher.Subscribe(r.T, 0, "t")
		for topic, want := range map[string]mqtt.ReasonCode{
			"t": mqtt.Success, "secret": mqtt.NotAuthorized, "$SYS/t": mqtt.NotAuthorized,
			"": mqtt.TopicNameInvalid, "$stream/s": mqtt.TopicNameInvalid, "$delayed/5/t": mqtt.TopicNameInvalid,
		} {
			c.MustSend(r.T, pub("$delayed/5/"+topic, "x", 1, 1))
			if got := expect[*mqtt.Puback](r, c).Code; got != want && (want.Failed() || got.Failed()) {
				r.Errorf("%s: %s", topic, got)
			}
		}
		w := r.dial(mqtt.V5)
		w.MustSend(r.T, &mqtt.Connect{Version: mqtt.V5, ClientID: "w", Will: &mqtt.Will{Topic: "$delayed/5/t"}})
		if got := expect[*mqtt.Connack](r, w).Code; got != mqtt.TopicNameInvalid {
			r.Errorf("will: %s", got)
		}
		r.cl.Set(func(f *sessiontest.Faults) { f.Unavailable = true })
		c.MustSend(r.T, pub("$delayed/6/t", "x", 1, 1))
		c.ExpectClosed(r.T)
		watcher.ExpectPublish(r.T, "t", "x")
		time.Sleep(time.Minute)
		if n := r.cl.Published(); n != 1 {
			r.Errorf("%d messages were published, want 1", n)
		}
	})
}
