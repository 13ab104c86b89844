package sn

import (
	"testing"
	"testing/synctest"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func (l *link) subscribePredefined(id uint16, qos mqttsn.QoS) {
	l.w.tb.Helper()
	l.ask(&mqttsn.Subscribe{MsgID: 5, QoS: qos, TopicType: mqttsn.TopicPredefined, TopicID: id},
		&mqttsn.Suback{MsgID: 5, QoS: qos, TopicID: id})
}

func TestWildcardMatchGetsNoPredefinedID(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		l.subscribe("down/#", 1, 0)
		w.publish("down/a", "x", 1)
		l.expect(introduction(1, "down/a"))
	})
}

func TestSessionRemembersHowItSubscribed(t *testing.T) {
	run(t, func(w *world) {
		w.cl.SetPredefined("", 9, "down/a") // 8 is the same topic
		w.cl.SetPredefined("", 10, "d1")
		l, short := w.connect("a"), shortID("d1")
		l.subscribePredefined(9, 0)
		l.ask(&mqttsn.Subscribe{MsgID: 6, TopicType: mqttsn.TopicShort, TopicID: short}, &mqttsn.Suback{MsgID: 6})
		l.sleep(100)
		w.publish("down/a", "x", 1)
		w.publish("d1", "y", 1)
		w.dial().ask(wakeOf("a"), as(mqttsn.TopicPredefined, message(9, 0, 0, "x")),
			as(mqttsn.TopicShort, message(short, 0, 0, "y")), &mqttsn.Pingresp{})
	}, func(_ *transport.ClientConfig, cfg *session.Config) { cfg.SubscriptionIDsAvailable = false })
}

// An older node stores a subscription to a predefined ID as it stores that of an MQTT client.
func TestOlderSubscriptionKeepsItsPredefinedID(t *testing.T) {
	run(t, func(w *world) {
		old := w.node.Dial(mqtt.V5)
		old.Connect(w.tb, &mqtt.Connect{ClientID: "a", HasSessionExpiry: true, SessionExpiry: 3600})
		old.Subscribe(w.tb, 1, "down/a")
		old.MustSend(w.tb, &mqtt.Disconnect{})
		synctest.Wait()
		l, p := w.connect("a"), as(mqttsn.TopicPredefined, message(8, 1, first, "x"))
		w.publish("down/a", "x", 1)
		l.expect(p)
	})
}

// A device that has only predefined IDs ignores REGISTER, which would block its queue at every wake.
func TestPredefinedIDOutranksUnansweredRegister(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		l.subscribe("down/#", 1, 0)
		w.publish("down/a", "x", 1)
		l.expect(introduction(1, "down/a"))
		p := as(mqttsn.TopicPredefined, message(8, 1, first, "x"))
		l.ask(&mqttsn.Subscribe{MsgID: 5, QoS: 1, TopicType: mqttsn.TopicPredefined, TopicID: 8},
			&mqttsn.Suback{MsgID: 5, QoS: 1, TopicID: 8}, p)
		l.sleep(100)
		w.dial().ask(wakeOf("a"), dup(p))
	})
}
