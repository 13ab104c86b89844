package sn

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport"
)

func predefinedMessage(msgID uint16, payload string) *mqttsn.Publish {
	return as(mqttsn.TopicPredefined, message(8, 1, msgID, payload))
}

// wildcardMatch returns a device whose wildcard has just matched a message on the predefined topic 8.
func (w *world) wildcardMatch() *link {
	l := w.connect("a")
	l.subscribe("down/#", 1, 0)
	w.publish("down/a", "x", 1)
	return l
}

func (l *link) ignoreRegister() {
	l.w.tb.Helper()
	for range l.w.g.cfg.Retries + 1 {
		l.expect(introduction(1, "down/a"))
		l.w.pass(retry)
	}
	l.expect(introduction(1, "down/a"), predefinedMessage(first, "x"))
}

func TestRejectedRegisterGetsThePredefinedID(t *testing.T) {
	run(t, func(w *world) {
		l, reject := w.wildcardMatch(), &mqttsn.Regack{TopicID: 1, MsgID: 1, Code: mqttsn.NotSupported}
		l.expect(introduction(1, "down/a"))
		l.ask(reject, predefinedMessage(first, "x"))
		l.ask(&mqttsn.Puback{TopicID: 8, MsgID: first})
		w.wantMessageDrops(session.DeviceRefused, 0)

		w.publish("down/a", "y", 1) // the device rejects both IDs
		l.expect(introduction(1, "down/a"))
		l.ask(reject, predefinedMessage(first+1, "y"))
		l.ask(&mqttsn.Puback{TopicID: 8, MsgID: first + 1, Code: mqttsn.InvalidTopicID}, introduction(1, "down/a"))
		l.ask(reject)
		w.wantMessageDrops(session.DeviceRefused, 1)
		w.wantQueued(0)
	})
}

func TestIgnoredRegisterGetsThePredefinedID(t *testing.T) {
	run(t, func(w *world) {
		l := w.wildcardMatch()
		l.ignoreRegister()
		w.publish("down/a", "y", 1)
		l.ask(&mqttsn.Puback{TopicID: 8, MsgID: first}, introduction(1, "down/a"), predefinedMessage(first+1, "y"))
	})
}

// A device that was out of reach may acknowledge a predefined ID that it does not know.
func TestLateRegackRepeatsTheMessage(t *testing.T) {
	run(t, func(w *world) {
		l := w.wildcardMatch()
		l.ignoreRegister()
		w.pass(retry)
		l.expect(introduction(1, "down/a"), dup(predefinedMessage(first, "x")))
		l.ask(&mqttsn.Regack{TopicID: 1, MsgID: 1}, message(1, 1, first, "x"))
	})
}

func TestLegacyTopicIDsNeedNoRegister(t *testing.T) {
	run(t, func(w *world) {
		l := w.wildcardMatch()
		l.expect(predefinedMessage(first, "x"))
		l.ask(&mqttsn.Puback{TopicID: 8, MsgID: first, Code: mqttsn.InvalidTopicID}, introduction(1, "down/a"))
		l.sleep(100)
		l.ask(hello("a"), &mqttsn.Connack{}, introduction(1, "down/a"), dup(predefinedMessage(first, "x")))
	}, withSN(transport.SNConfig{LegacyTopicIDs: true}))
}

// A device that has subscribed by name expects the ID of its SUBACK. It would acknowledge and lose a message with the
// predefined ID, or take that for the registered ID of another topic.
func TestSubscriberByNameKeepsItsMessageOverAnOutage(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		l.subscribe("down/a", 1, 1)
		l.sleep(100)
		l.ask(hello("a"), &mqttsn.Connack{})
		w.publish("down/a", "x", 1)
		for range w.g.cfg.Retries + 1 {
			l.expect(introduction(1, "down/a"))
			w.pass(retry)
		}
		l.expect()
		l.ask(hello("a"), &mqttsn.Connack{}, introduction(1, "down/a"))
	})
}
