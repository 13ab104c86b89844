package sn

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func TestRequestsAreAnsweredAfterTheirCommit(t *testing.T) {
	for _, tc := range []struct{ request, answer mqttsn.Packet }{
		{&mqttsn.Register{MsgID: 1, TopicName: "up/a"}, &mqttsn.Regack{TopicID: 1, MsgID: 1}},
		{&mqttsn.Subscribe{MsgID: 1, QoS: 1, TopicName: "down/a"}, &mqttsn.Suback{QoS: 1, TopicID: 1, MsgID: 1}},
		{&mqttsn.WillTopicUpd{Topic: "will/b"}, &mqttsn.WillTopicResp{}},
		{&mqttsn.WillMsgUpd{Data: []byte("x")}, &mqttsn.WillMsgResp{}},
	} {
		t.Run(tc.request.Type().String(), func(t *testing.T) {
			run(t, func(w *world) {
				l := w.dial().connectWithWill("a", 0)
				w.setUnavailable(true)
				l.ask(tc.request)
				w.setUnavailable(false)
				w.hold()
				l.send(tc.request, tc.request)
				l.expect()
				w.release()
				l.expect(tc.answer)
				l.ask(tc.request, tc.answer) // the answer was lost
			})
		})
	}
}

func TestRequestsAreRefusedWithACode(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		no := mqttsn.NotSupported
		for _, name := range []string{"", "a/#", "a\xff"} {
			l.ask(&mqttsn.Register{MsgID: 1, TopicName: name}, &mqttsn.Regack{MsgID: 1, Code: no})
		}
		for _, filter := range []string{"", "a/#/b", "a\xff", "$share/g", "secret/#", "secret"} {
			l.ask(&mqttsn.Subscribe{MsgID: 1, TopicName: filter}, &mqttsn.Suback{MsgID: 1, Code: no})
			l.ask(&mqttsn.Unsubscribe{MsgID: 1, TopicName: filter}, &mqttsn.Unsuback{MsgID: 1})
		}
		l.ask(&mqttsn.Subscribe{MsgID: 1, TopicType: mqttsn.TopicPredefined, TopicID: 99},
			&mqttsn.Suback{MsgID: 1, Code: mqttsn.InvalidTopicID})
		l.ask(&mqttsn.WillMsgUpd{}, &mqttsn.WillMsgResp{Code: no})
		l.ask(&mqttsn.WillTopicUpd{Topic: "secret"}, &mqttsn.WillTopicResp{Code: no})
		l.ask(&mqttsn.WillTopicUpd{Topic: "will/a", QoS: mqttsn.QoSMinusOne}, &mqttsn.WillTopicResp{Code: no})
		equal(w.tb, "subscriptions", len(w.session("a").Filters), 0)

		l.subscribe("#", 0, 0)
		w.publish("secret", "x", 0)
		l.expect(introduction(1, "secret")) // the refused SUBSCRIBE has not told the ID
	})
}

func TestWillUpdatesTakeEffectInOrder(t *testing.T) {
	run(t, func(w *world) {
		l := w.dial().connectWithWill("a", 10)
		w.hold()
		l.send(&mqttsn.WillTopicUpd{Topic: "will/new"}, &mqttsn.WillMsgUpd{Data: []byte("new")})
		w.release()
		l.expect(&mqttsn.WillTopicResp{}, &mqttsn.WillMsgResp{})
		w.pass(16 * time.Second)
		w.watched("will/new=new")
	})
}

func TestSubscribeWithEachTopicType(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		l.subscribe("down/named", 0, 1)
		l.subscribe("$share/g/jobs", 0, 0)
		l.ask(&mqttsn.Subscribe{MsgID: 1, TopicType: mqttsn.TopicPredefined, TopicID: 8}, &mqttsn.Suback{TopicID: 8, MsgID: 1})
		l.ask(&mqttsn.Subscribe{MsgID: 2, TopicType: mqttsn.TopicShort, TopicID: shortID("cd")}, &mqttsn.Suback{MsgID: 2})
		topics := []string{"down/named", "down/a", "cd"}
		for _, topic := range topics {
			w.publish(topic, "x", 0)
		}
		l.expect(message(1, 0, 0, "x"), as(mqttsn.TopicPredefined, message(8, 0, 0, "x")),
			as(mqttsn.TopicShort, message(shortID("cd"), 0, 0, "x")))

		l.ask(&mqttsn.Unsubscribe{MsgID: 3, TopicName: "down/named"}, &mqttsn.Unsuback{MsgID: 3})
		l.ask(&mqttsn.Unsubscribe{MsgID: 4, TopicType: mqttsn.TopicPredefined, TopicID: 8}, &mqttsn.Unsuback{MsgID: 4})
		l.ask(&mqttsn.Unsubscribe{MsgID: 5, TopicType: mqttsn.TopicShort, TopicID: shortID("cd")}, &mqttsn.Unsuback{MsgID: 5})
		for _, topic := range topics {
			w.publish(topic, "x", 0)
		}
		l.expect()
	})
}

func TestRetainedMessageFollowsItsSuback(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		l.register("state", 1)
		p := message(1, 1, 1, "on")
		p.Retain = true
		l.ask(p, &mqttsn.Puback{TopicID: 1, MsgID: 1})
		p.MsgID = first
		w.connect("b").ask(&mqttsn.Subscribe{MsgID: 2, QoS: 1, TopicName: "state"},
			&mqttsn.Suback{QoS: 1, TopicID: 1, MsgID: 2}, p)
	})
}

func TestLiveMessageWaitsForTheSubackWithItsID(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		l.subscribe("down/#", 0, 0)
		w.hold()
		l.ask(&mqttsn.Subscribe{MsgID: 2, TopicName: "down/x"})
		w.cl.Publish(command.Message{Topic: []byte("down/x"), Payload: []byte("m")})
		w.pass(time.Second)
		w.release()
		l.expect(&mqttsn.Suback{TopicID: 1, MsgID: 2}, message(1, 0, 0, "m"))
	})
}

func TestRequestsInProgressAreBounded(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		w.hold()
		for id := range uint16(maxRequests + 3) {
			l.send(&mqttsn.Register{MsgID: id, TopicName: "up/a"})
		}
		w.release()
		equal(w.tb, "answers", len(l.take()), maxRequests)
		w.wantDatagramDrops(dropQueueFull, 3)
	})
}
