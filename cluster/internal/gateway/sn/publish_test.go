package sn

import (
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestPublishWithEachTopicType(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		l.register("up/a", 1)
		l.ask(message(1, 0, 0, "0"))
		l.ask(as(mqttsn.TopicPredefined, message(7, 1, 5, "1")), &mqttsn.Puback{TopicID: 7, MsgID: 5})
		l.ask(as(mqttsn.TopicShort, message(shortID("ab"), 2, 0, "2")), &mqttsn.Pubrec{}) // MQTT has no ID 0
		l.ask(&mqttsn.Pubrel{}, &mqttsn.Pubcomp{})
		w.watched("up/a=0", "up/fixed=1", "ab=2")
	})
}

func TestPermanentRefusalsGetACode(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		l.register("secret", 1)
		l.register("up/a", 2)
		retained := message(2, 1, 1, "x")
		retained.Retain = true
		for p, code := range map[*mqttsn.Publish]mqttsn.ReturnCode{
			message(3, 0, 0, "x"):                                    mqttsn.InvalidTopicID,
			as(mqttsn.TopicPredefined, message(1, 1, 1, "x")):        mqttsn.InvalidTopicID,
			as(mqttsn.TopicShort, message(shortID("a#"), 2, 1, "x")): mqttsn.InvalidTopicID,
			message(1, 1, 1, "x"):                                    mqttsn.NotSupported,
			message(1, 2, 1, "x"):                                    mqttsn.NotSupported,
			message(2, 1, 1, strings.Repeat("x", 2000)):              mqttsn.NotSupported,
			retained: mqttsn.NotSupported,
		} {
			l.ask(p, &mqttsn.Puback{TopicID: p.TopicID, MsgID: p.MsgID, Code: code})
		}
		l.ask(&mqttsn.Pingreq{}, &mqttsn.Pingresp{})
		w.watched()
	}, func(_ *transport.ClientConfig, server *session.Config) {
		server.RetainAvailable, server.MaxPacketSize = false, 1024
	})
}

func TestTemporaryRefusalOfAPublishGetsSilence(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		l.register("up/a", 1)
		w.cl.Set(func(f *sessiontest.Faults) { f.Refuse = mqtt.QuotaExceeded })
		l.ask(message(1, 1, 1, "x"))
		l.ask(message(1, 2, 2, "y"))
		w.cl.Set(func(f *sessiontest.Faults) { f.Refuse = 0 })
		l.ask(message(1, 1, 1, "x"), &mqttsn.Puback{TopicID: 1, MsgID: 1})
		l.ask(message(1, 2, 2, "y"), &mqttsn.Pubrec{MsgID: 2})
	})
}

func TestPublishWithoutDiskSpaceGetsSilence(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		l.register("up/a", 1)
		w.cl.Set(func(f *sessiontest.Faults) { f.FullTopic = "up/a" })
		l.ask(message(1, 1, 1, "x"))
		w.cl.Set(func(f *sessiontest.Faults) { f.FullTopic = "" })
		l.ask(message(1, 1, 1, "x"), &mqttsn.Puback{TopicID: 1, MsgID: 1})
		w.watched("up/a=x")
	})
}

func TestQoS1RetransmissionWaitsForTheCommit(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		l.register("up/a", 1)
		p := message(1, 1, 1, "x")
		w.hold()
		l.send(p, p, dup(p))
		l.expect()
		w.release()
		l.expect(&mqttsn.Puback{TopicID: 1, MsgID: 1})
		w.watched("up/a=x")
		w.wantDatagramDrops(dropDuplicate, 2)

		l.ask(p, &mqttsn.Puback{TopicID: 1, MsgID: 1}) // it may be a new message
		w.watched("up/a=x")
	})
}

func TestPubackDoesNotAcknowledgeAnotherMessageWithItsID(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		l.register("up/a", 1)
		w.hold()
		l.send(message(1, 1, 1, "first"), message(1, 1, 1, "second"))
		w.release()
		l.expect()
		l.ask(message(1, 1, 1, "second"), &mqttsn.Puback{TopicID: 1, MsgID: 1})
		w.watched("up/a=first", "up/a=second")
	})
}

func TestQoS2IsPublishedOnce(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		l.register("up/a", 1)
		p := message(1, 2, 4, "x")
		rec, rel, comp := &mqttsn.Pubrec{MsgID: 4}, &mqttsn.Pubrel{MsgID: 4}, &mqttsn.Pubcomp{MsgID: 4}
		w.hold()
		l.send(p, p, rel)
		l.expect()
		w.release()
		l.expect(rec)
		l.ask(p, rec)
		w.hold()
		l.send(rel, rel, p)
		l.expect()
		w.release()
		l.expect(comp)
		l.ask(rel, comp)
		w.pass(9 * time.Second)
		l.ask(dup(p))
		w.watched("up/a=x")

		l.ask(message(1, 2, 4, "other"), rec)
		l.ask(rel, comp)
		w.pass(time.Second)
		l.ask(p, rec) // a new message, whose first copy was taken for a duplicate
		l.ask(rel, comp)
		w.watched("up/a=other", "up/a=x")
	})
}

func TestQoS2CompletesOnALaterConnection(t *testing.T) {
	run(t, func(w *world) {
		p := as(mqttsn.TopicPredefined, message(7, 2, 4, "x"))
		w.connect("a").ask(p, &mqttsn.Pubrec{MsgID: 4})
		w.connect("a").ask(dup(p), &mqttsn.Pubrec{MsgID: 4})
		w.connect("a").ask(&mqttsn.Pubrel{MsgID: 4}, &mqttsn.Pubcomp{MsgID: 4})
		w.watched("up/fixed=x")
	})
}

func TestPublishesInProgressAreBounded(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		l.register("other", 1)
		w.hold()
		for id := range uint16(maxExchanges + 5) {
			l.send(message(1, 1, id+1, "x"))
		}
		w.wantDatagramDrops(dropQueueFull, 5)
		w.release()
		equal(w.tb, "acknowledgements", len(l.take()), maxExchanges)

		for id := range uint16(maxExchanges + 5) { // abandoned exchanges do not lock the device out
			l.ask(message(1, 2, id+1, "x"), &mqttsn.Pubrec{MsgID: id + 1})
		}
		l.ask(&mqttsn.Pubrel{MsgID: 1}, &mqttsn.Pubcomp{MsgID: 1})
	})
}

func TestBlockedServerBoundsItsInput(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		l.register("other", 1)
		empty := w.cl.FillLanes()
		defer empty()
		for range 200 {
			l.send(message(1, 0, 0, strings.Repeat("x", 1024)))
		}
		if n := w.counter("flotilla_datagrams_dropped_total", dropQueueFull); n < 130 {
			w.tb.Fatalf("only %d of 200 messages of 1 KiB were dropped", n)
		}
	})
}
