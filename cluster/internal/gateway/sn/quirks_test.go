package sn

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
)

func TestNamesMayEndWithNUL(t *testing.T) {
	run(t, func(w *world) {
		l := w.dial().connectWithWill("a\x00", 0)
		l.register("up/x\x00\x00", 1)
		l.ask(message(1, 1, 1, "x\x00"), &mqttsn.Puback{TopicID: 1, MsgID: 1})
		w.watched("up/x=x\x00")
		l.subscribe("down\x00", 1, 2)
		l.subscribe("other\x00", 1, 3)
		l.ask(&mqttsn.Unsubscribe{MsgID: 2, TopicName: "other\x00"}, &mqttsn.Unsuback{MsgID: 2})
		l.ask(&mqttsn.WillTopicUpd{Topic: "will/new\x00"}, &mqttsn.WillTopicResp{})
		l.sleep(100)
		w.wantAsleep(100)
		w.publish("other", "x", 1)
		w.publish("down", "y", 1)
		l.ask(wakeOf("a\x00"), message(2, 1, first, "y"))
	})
}

// leaveMessage disconnects a device, and publishes a message that waits for it.
func (w *world) leaveMessage(l *link, topic string) {
	w.tb.Helper()
	l.ask(&mqttsn.Disconnect{}, &mqttsn.Disconnect{})
	w.publish(topic, "x", 1)
}

func TestSubackOrRegackReplacesAnUnansweredRegister(t *testing.T) {
	for _, step := range [][2]mqttsn.Packet{
		{&mqttsn.Subscribe{MsgID: 5, QoS: 1, TopicName: "down"}, &mqttsn.Suback{MsgID: 5, QoS: 1, TopicID: 1}},
		{&mqttsn.Register{MsgID: 5, TopicName: "down"}, &mqttsn.Regack{MsgID: 5, TopicID: 1}},
	} {
		run(t, func(w *world) {
			l := w.subscriber(1)
			w.leaveMessage(l, "down")
			l.ask(hello("a"), &mqttsn.Connack{}, introduction(1, "down"))
			l.subscribe("other", 1, 2)
			l.ask(step[0], step[1], message(1, 1, first, "x"))
			l.ask(&mqttsn.Puback{TopicID: 1, MsgID: first})
			w.pass(10 * retry)
			l.expect()
			w.wantQueued(0)
			w.watched()
		})
	}
}

func TestDeliveryUsesTheIDOfTheSubscription(t *testing.T) {
	for topic, f := range map[string]fixedID{"down/a": {mqttsn.TopicPredefined, 8}, "d1": {mqttsn.TopicShort, shortID("d1")}} {
		run(t, func(w *world) {
			subscribe := &mqttsn.Subscribe{MsgID: 5, QoS: 1, TopicType: f.kind, TopicID: f.id}
			suback := &mqttsn.Suback{MsgID: 5, QoS: 1}
			if f.kind == mqttsn.TopicPredefined {
				suback.TopicID = f.id
			}
			p := as(f.kind, message(f.id, 1, first, "x"))
			invalid := &mqttsn.Puback{TopicID: f.id, MsgID: first, Code: mqttsn.InvalidTopicID}
			l := w.connect("a")
			l.ask(subscribe, suback)
			w.leaveMessage(l, topic)

			l.ask(hello("a"), &mqttsn.Connack{}, p)
			l.ask(invalid, introduction(1, topic)) // the device has not subscribed again yet
			l.ask(subscribe, suback, p)
			l.ask(invalid, p)
			l.ask(invalid, introduction(1, topic)) // the SUBACK was lost
			l.ask(subscribe, suback, p)
			l.ask(&mqttsn.Puback{TopicID: f.id, MsgID: first})
			w.wantQueued(0)
		})
	}
}

func TestTopicWithTwoPredefinedIDs(t *testing.T) {
	run(t, func(w *world) {
		w.cl.SetPredefined("", 9, "down/a")
		l := w.connect("a")
		l.ask(&mqttsn.Subscribe{MsgID: 5, TopicType: mqttsn.TopicPredefined, TopicID: 9}, &mqttsn.Suback{MsgID: 5, TopicID: 9})
		w.publish("down/a", "x", 0)
		l.expect(as(mqttsn.TopicPredefined, message(9, 0, 0, "x")))
		w.cl.SetPredefined("", 9, "down/b")
		w.publish("down/a", "y", 0)
		l.expect(introduction(1, "down/a"))
	})
}

// A message can overtake the processing of its SUBACK in the device, which then rejects an ID that it has.
func TestDeviceThatIgnoresRegisterRecoversFromARejection(t *testing.T) {
	for _, answers := range []bool{false, true} {
		run(t, func(w *world) {
			l := w.subscriber(1)
			w.publish("down", "x", 1)
			l.expect(message(1, 1, first, "x"))
			l.ask(&mqttsn.Puback{TopicID: 1, MsgID: first, Code: mqttsn.InvalidTopicID}, introduction(1, "down"))
			if answers {
				l.ask(&mqttsn.Regack{TopicID: 1, MsgID: 1, Code: mqttsn.Congestion})
			}
			for range w.g.cfg.Retries {
				w.pass(retry)
				l.expect(introduction(1, "down"))
			}
			w.pass(retry)
			if answers {
				l.expect()
				w.watched("will/a=gone")
				return
			}
			l.expect(message(1, 1, first, "x"))
			l.ask(&mqttsn.Puback{TopicID: 1, MsgID: first})
			w.wantQueued(0)
			w.watched()
		})
	}
}

func TestUnansweredRegisterIsNotSkippedForOtherDevices(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		l.subscribe("x/#", 1, 0)
		w.publish("x/long", "x", 1)
		for range w.g.cfg.Retries + 1 {
			l.expect(introduction(1, "x/long"))
			w.pass(retry)
		}
		l.expect()
		w.wantQueued(1)
		equal(w.tb, "entries", w.entries(), 0)
	})
}

func TestDeliveryForgetsTheIDOfAnEarlierSubscription(t *testing.T) {
	byID := func(id uint16) func(*link) {
		return func(l *link) {
			l.ask(&mqttsn.Subscribe{MsgID: 5, TopicType: mqttsn.TopicPredefined, TopicID: id}, &mqttsn.Suback{MsgID: 5, TopicID: id})
		}
	}
	for name, tc := range map[string]struct {
		change func(*link)
		want   *mqttsn.Publish
	}{
		"another ID": {byID(8), as(mqttsn.TopicPredefined, message(8, 0, 0, "x"))},
		"the name":   {func(l *link) { l.subscribe("down/a", 0, 1) }, message(1, 0, 0, "x")},
		"a wildcard": {func(l *link) {
			l.ask(&mqttsn.Unsubscribe{MsgID: 6, TopicType: mqttsn.TopicPredefined, TopicID: 9}, &mqttsn.Unsuback{MsgID: 6})
			l.subscribe("down/#", 0, 0)
			l.register("down/a", 1)
		}, message(1, 0, 0, "x")},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(w *world) {
				w.cl.SetPredefined("", 9, "down/a")
				l := w.connect("a")
				byID(9)(l)
				tc.change(l)
				w.publish("down/a", "x", 0)
				l.expect(tc.want)
			})
		})
	}
}
