package sn

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// subscriber returns a device that knows the topic "down" by the ID 1, and has a will.
func (w *world) subscriber(qos mqttsn.QoS) *link {
	w.tb.Helper()
	l := w.dial().connectWithWill("a", 0)
	l.subscribe("down", qos, 1)
	return l
}

func (w *world) wantQueued(n int) {
	w.tb.Helper()
	equal(w.tb, "queued messages", len(w.session("a").Inbox), n)
}

func TestWildcardMatchIsRegisteredAfterItsCommit(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		l.subscribe("x/#", 1, 0)
		w.hold()
		w.publish("x/long", "1", 1)
		l.expect()
		w.release()
		l.expect(introduction(1, "x/long"))
		l.ask(&mqttsn.Regack{TopicID: 1, MsgID: 1, Code: mqttsn.Congestion})
		l.ask(&mqttsn.Regack{TopicID: 2, MsgID: 2})
		w.pass(retry)
		l.expect(introduction(1, "x/long"))
		l.ask(&mqttsn.Regack{TopicID: 1, MsgID: 1}, message(1, 1, first, "1"))
		l.ask(&mqttsn.Regack{TopicID: 1, MsgID: 1})
		w.publish("x/long", "2", 1)
		l.expect() // one at a time
		l.ask(&mqttsn.Puback{TopicID: 1, MsgID: first}, message(1, 1, first+1, "2"))
		l.ask(&mqttsn.Puback{TopicID: 1, MsgID: first})
		w.wantQueued(1)

		l.ask(hello("a"), &mqttsn.Connack{}, introduction(1, "x/long"))
		l.ask(&mqttsn.Regack{TopicID: 1, MsgID: 1}, dup(message(1, 1, first+1, "2")))
	})
}

func TestFailedCommitOfATopicIDIsRetried(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		l.subscribe("x/#", 1, 0)
		w.setUnavailable(true)
		w.publish("x/long", "1", 1)
		l.expect()
		w.setUnavailable(false)
		w.pass(retry)
		l.expect(introduction(1, "x/long"))
	})
}

func TestExhaustedRetriesLoseTheConnection(t *testing.T) {
	run(t, func(w *world) {
		l := w.subscriber(1)
		w.publish("down", "x", 1)
		l.expect(message(1, 1, first, "x"))
		for range 2 {
			l.ask(&mqttsn.Puback{TopicID: 1, MsgID: first, Code: mqttsn.Congestion})
			w.pass(3*time.Second - time.Millisecond)
			l.expect()
			w.pass(time.Millisecond)
			l.expect(dup(message(1, 1, first, "x")))
		}
		w.watched()
		w.pass(3 * time.Second)
		l.expect()
		w.watched("will/a=gone")
		w.wantQueued(1)
		equal(w.tb, "retransmissions", w.counter("flotilla_sn_retransmissions_total", ""), 2)
		equal(w.tb, "entries", w.entries(), 0)
	}, withSN(transport.SNConfig{Retry: 3 * time.Second, Retries: 2}))
}

func TestQoS2Delivery(t *testing.T) {
	run(t, func(w *world) {
		l := w.subscriber(2)
		w.publish("down", "x", 2)
		l.expect(message(1, 2, first, "x"))
		l.ask(&mqttsn.Puback{TopicID: 1, MsgID: first})
		l.ask(&mqttsn.Pubcomp{MsgID: first})
		w.hold()
		l.ask(&mqttsn.Pubrec{MsgID: first})
		w.release()
		l.expect(&mqttsn.Pubrel{MsgID: first})
		w.pass(retry)
		l.expect(&mqttsn.Pubrel{MsgID: first})

		l.ask(hello("a"), &mqttsn.Connack{}, &mqttsn.Pubrel{MsgID: first})
		l.ask(&mqttsn.Pubcomp{MsgID: first})
		w.wantQueued(0)
		w.pass(time.Hour)
		l.expect()
	})
}

func TestInvalidTopicIDIsRegisteredAndResent(t *testing.T) {
	run(t, func(w *world) {
		l := w.subscriber(1)
		w.publish("down", "x", 1)
		l.expect(message(1, 1, first, "x"))
		invalid := &mqttsn.Puback{TopicID: 1, MsgID: first, Code: mqttsn.InvalidTopicID}
		for range maxReregistrations {
			l.ask(invalid, introduction(1, "down"))
			l.ask(invalid)
			l.ask(&mqttsn.Regack{TopicID: 1, MsgID: 1}, message(1, 1, first, "x"))
			w.wantQueued(1)
		}
		l.ask(invalid)
		w.wantQueued(0)
		w.wantMessageDrops(session.DeviceRefused, 1)
	})
}

func TestDeviceThatLacksAPredefinedIDGetsARegister(t *testing.T) {
	for _, qos := range []mqttsn.QoS{0, 1} {
		run(t, func(w *world) {
			l := w.connect("a")
			l.subscribePredefined(8, qos)
			l.ask(hello("a"), &mqttsn.Connack{}) // with other firmware
			w.publish("down/a", "x", byte(qos))
			id := uint16(qos) * first
			l.expect(as(mqttsn.TopicPredefined, message(8, qos, id, "x")))
			l.send(&mqttsn.Puback{TopicID: 8, MsgID: id, Code: mqttsn.InvalidTopicID})
			if qos == 0 {
				w.publish("down/a", "x", 0)
			}
			l.expect(introduction(1, "down/a"))
			l.ask(&mqttsn.Regack{TopicID: 1, MsgID: 1}, message(1, qos, id, "x"))
			if qos == 0 { // it must not lose another message on each connection
				l.ask(hello("a"), &mqttsn.Connack{})
				w.publish("down/a", "x", 0)
				l.expect(introduction(1, "down/a"))
			}
		})
	}
}

func TestRejectedQoS0TopicIsRegisteredAgain(t *testing.T) {
	run(t, func(w *world) {
		l := w.subscriber(0)
		l.ask(&mqttsn.Puback{TopicID: 1, Code: mqttsn.InvalidTopicID})
		w.publish("down", "x", 0)
		l.expect(introduction(1, "down"))
	})
}

func TestRejectedMessageIsResentWithoutDupAndThenDropped(t *testing.T) {
	for _, qos := range []mqttsn.QoS{1, 2} {
		run(t, func(w *world) {
			l := w.subscriber(qos)
			w.publish("down", "x", byte(qos))
			w.publish("down", "y", byte(qos))
			p, no := message(1, qos, first, "x"), &mqttsn.Puback{TopicID: 1, MsgID: first, Code: mqttsn.NotSupported}
			w.pass(retry)
			l.expect(p, dup(p))
			l.ask(no, p)
			w.pass(retry)
			l.expect(p)
			w.wantQueued(2)
			l.ask(no, message(1, qos, first+1, "y"))
			w.wantQueued(1)
			w.wantMessageDrops(session.DeviceRefused, 1)
		})
	}
}

func TestRejectedRegisterDropsItsMessage(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		l.subscribe("x/#", 1, 0)
		w.publish("x/1", "1", 1)
		w.publish("x/2", "2", 1)
		l.expect(introduction(1, "x/1"))
		l.ask(&mqttsn.Regack{TopicID: 1, MsgID: 1, Code: mqttsn.NotSupported}, introduction(2, "x/2"))
		w.wantMessageDrops(session.DeviceRefused, 1)
	})
}

func TestMessageWithoutRoomForItsTopicIDIsDropped(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		l.subscribe("x/#", 1, 0)
		for id := range uint16(command.MaxTopicIDs) {
			l.register(fmt.Sprint("t/", id), id+1)
		}
		l.ask(&mqttsn.Subscribe{MsgID: 1, TopicName: "one/more"}, &mqttsn.Suback{MsgID: 1, Code: mqttsn.NotSupported})
		w.publish("x/1", "1", 1)
		l.expect()
		w.wantQueued(0)
		w.wantMessageDrops(session.DeviceNoTopicID, 1)
	})
}

func TestMessageThatFitsNoDatagramIsDropped(t *testing.T) {
	run(t, func(w *world) {
		l := w.dialDTLS() // 30 bytes of overhead
		l.ask(hello("a"), &mqttsn.Connack{})
		l.subscribe("down", 1, 1)
		l.subscribe("x/#", 2, 0)
		fits := strings.Repeat("x", 200-30-7)
		w.publish("down", fits+"x", 0)
		w.publish("down", fits+"x", 1)
		w.publish("down", strings.Repeat("x", 40<<10), 1) // several writes to the pipe
		w.publish("down", strings.Repeat("x", 100<<10), 1)
		w.publish("x/"+strings.Repeat("t", 200), "its REGISTER is too large", 2)
		w.publish("down", fits, 1)
		l.expect(message(1, 1, first+4, fits))
		w.wantMessageDrops(session.DeviceTooLarge, 5)
	}, withSN(transport.SNConfig{MaxDatagram: 200}))
}

func TestUnansweredPacketHoldsBackABoundedQueue(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		l.subscribe("x/#", 0, 0)
		var want []mqttsn.Packet
		for i := range 500 {
			payload := fmt.Sprintf("%0100d", i)
			w.publish("x/1", payload, 0)
			want = append(want, message(1, 0, 0, payload))
		}
		l.expect(introduction(1, "x/1"))
		equal(w.tb, "messages in the gateway", len(w.g.devices[peerKey{link: l.key}].conn.out.queue), queuedDeliveries)
		l.ask(&mqttsn.Regack{TopicID: 1, MsgID: 1}, want...)
	})
}

func TestLostConnackDoesNotDelayTheFirstDelivery(t *testing.T) {
	run(t, func(w *world) {
		l := w.subscriber(1)
		l.ask(&mqttsn.Disconnect{}, &mqttsn.Disconnect{})
		w.publish("down", "x", 1)
		l.ask(hello("a"), &mqttsn.Connack{}, introduction(1, "down"))
		l.ask(hello("a"), &mqttsn.Connack{})
		w.pass(2 * time.Second)
		l.ask(hello("a"), &mqttsn.Connack{}, introduction(1, "down"))
	})
}
