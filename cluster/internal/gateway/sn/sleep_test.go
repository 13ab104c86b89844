package sn

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
)

func wakeOf(clientID string) *mqttsn.Pingreq { return &mqttsn.Pingreq{ClientID: clientID} }

// sleeper returns a subscriber that sleeps for 100 s.
func (w *world) sleeper() *link {
	w.tb.Helper()
	l := w.subscriber(1)
	l.sleep(100)
	return l
}

func (w *world) wantAsleep(seconds uint32) {
	w.tb.Helper()
	s := w.session("a")
	if s.SleepS != seconds || s.Connected {
		w.tb.Fatalf("the session sleeps for %d s (connected: %t), want %d s", s.SleepS, s.Connected, seconds)
	}
	equal(w.tb, "entries", w.entries(), 0)
}

func TestSleepAndWakeAreAnsweredAfterTheirCommit(t *testing.T) {
	run(t, func(w *world) {
		l := w.subscriber(1)
		w.hold()
		l.send(&mqttsn.Disconnect{Duration: 100}, &mqttsn.Disconnect{Duration: 100})
		l.expect()
		w.release()
		l.expect(&mqttsn.Disconnect{})
		w.wantAsleep(100)

		w.publish("down", "x", 1)
		l = w.dial()
		l.ask(wakeOf("a"), message(1, 1, first, "x"))
		w.hold()
		l.send(&mqttsn.Puback{TopicID: 1, MsgID: first}, wakeOf("a"))
		l.expect()
		w.release()
		l.expect(&mqttsn.Pingresp{})
		w.wantQueued(0)
		l.ask(&mqttsn.Puback{TopicID: 1, MsgID: first}) // a late copy must not tell the device to connect
		l.ask(wakeOf("a"), &mqttsn.Pingresp{})          // the PINGRESP was lost
		w.wantAsleep(100)
		w.watched()
	})
}

func TestPublishInFlightIsAcknowledgedBeforeTheSleep(t *testing.T) {
	run(t, func(w *world) {
		l := w.subscriber(1)
		w.hold()
		l.send(as(mqttsn.TopicPredefined, message(7, 1, 1, "x")), &mqttsn.Disconnect{Duration: 100})
		l.expect()
		w.release()
		l.expect(&mqttsn.Puback{TopicID: 7, MsgID: 1}, &mqttsn.Disconnect{})
	})
}

func TestFailedSleepIsNeverConfirmed(t *testing.T) {
	run(t, func(w *world) {
		l := w.subscriber(1)
		w.setUnavailable(true)
		l.ask(&mqttsn.Disconnect{Duration: 100})
		l.ask(message(1, 1, 1, "late"))
		l.ask(&mqttsn.Disconnect{Duration: 100})
		w.setUnavailable(false)
		for range 3 {
			w.pass(retry)
			l.ask(&mqttsn.Disconnect{Duration: 100})
		}
	})
}

func TestRepeatedDisconnectRestartsTheSleep(t *testing.T) {
	run(t, func(w *world) {
		l := w.subscriber(1)
		l.sleep(20)
		w.publish("down", "x", 1)
		w.pass(25 * time.Second)
		l.sleep(20)
		w.pass(25 * time.Second)
		l.sleep(300)
		w.wantAsleep(300)
		w.watched()
		l.ask(wakeOf("a"), message(1, 1, first, "x"))
	})
}

func TestSleeperDisconnects(t *testing.T) {
	run(t, func(w *world) {
		l := w.sleeper()
		l.ask(&mqttsn.Disconnect{}, &mqttsn.Disconnect{})
		l.ask(&mqttsn.Disconnect{}, &mqttsn.Disconnect{})
		w.wantAsleep(0)
		w.pass(time.Hour)
		w.watched()
		l.ask(wakeOf("a"), &mqttsn.Disconnect{})
	})
}

func TestDisconnectDuringAWakeChangesTheSleep(t *testing.T) {
	run(t, func(w *world) {
		l := w.sleeper()
		w.publish("down", "x", 1)
		l.ask(wakeOf("a"), message(1, 1, first, "x"))
		l.sleep(500)
		w.wantAsleep(500)
		w.wantQueued(1)
	})
}

func TestSleeperThatPublishesIsToldToConnect(t *testing.T) {
	run(t, func(w *world) {
		w.sleeper().ask(message(1, 1, first, "x"), &mqttsn.Disconnect{})
		w.wantAsleep(100)
	})
}

func TestWakeIsRefusedOrGetsSilence(t *testing.T) {
	run(t, func(w *world) {
		w.connect("active")
		w.dial().ask(wakeOf("active"), &mqttsn.Disconnect{})
		w.dial().ask(wakeOf("nobody"), &mqttsn.Disconnect{})
		w.dial().ask(wakeOf("b\x00ad"), &mqttsn.Disconnect{})
		l := w.sleeper()
		w.setUnavailable(true)
		l.ask(wakeOf("a"))
		w.setUnavailable(false)
		l.ask(wakeOf("a"), &mqttsn.Pingresp{})
	})
}

func TestInterruptedWakeReturnsToSleep(t *testing.T) {
	for name, interrupt := range map[string]func(*world, *link){
		"no answer":      func(w *world, _ *link) { w.pass(5 * retry) },
		"DTLS ends":      func(w *world, l *link) { w.g.Closed(l) },
		"listener stops": func(w *world, _ *link) { w.g.Close() },
		"drain": func(w *world, _ *link) {
			equal(w.tb, "result of the drain", w.node.Server.Drain(context.Background(), 100), nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(w *world) {
				w.sleeper()
				w.publish("down", "x", 1)
				l := w.dialDTLS()
				l.ask(wakeOf("a"), message(1, 1, first, "x"))
				interrupt(w, l)
				synctest.Wait()
				for _, data := range l.take() {
					equal(w.tb, "packet", mqttsn.Type(data[1]), mqttsn.TypePublish)
				}
				w.wantAsleep(100)
				w.wantQueued(1)
				w.watched()
			})
		})
	}
}

func TestStalledWakeReturnsToSleep(t *testing.T) {
	run(t, func(w *world) {
		l := w.sleeper()
		w.publish("down", "x", 1)
		w.cl.Set(func(f *sessiontest.Faults) { f.FailFetches = 1000 })
		l.ask(wakeOf("a"))
		w.pass(minPatience + 2*time.Second)
		l.expect()
		w.wantAsleep(100)
	})
}

func TestRepeatedWakeRetransmitsAtOnce(t *testing.T) {
	run(t, func(w *world) {
		l := w.sleeper()
		w.publish("down", "x", 1)
		l.ask(wakeOf("a"), message(1, 1, first, "x"))
		l.ask(wakeOf("a"))
		w.pass(2 * time.Second)
		l.ask(wakeOf("a"), dup(message(1, 1, first, "x")))
		l.ask(&mqttsn.Puback{TopicID: 1, MsgID: first}, &mqttsn.Pingresp{})
	})
}

func TestWakeEndsAfterItsQoS0Messages(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		l.subscribe("x/#", 0, 0)
		l.sleep(100)
		w.publish("x/1", "1", 1)
		w.publish("x/1", "2", 1)
		l.ask(wakeOf("a"), introduction(1, "x/1"))
		l.ask(&mqttsn.Regack{TopicID: 1, MsgID: 1}, message(1, 0, 0, "1"), message(1, 0, 0, "2"), &mqttsn.Pingresp{})
	})
}

func TestNewConnectionWaitsForTheSleepBeforeIt(t *testing.T) {
	for _, tc := range []struct{ next, answer mqttsn.Packet }{
		{hello("a"), &mqttsn.Connack{}},
		{wakeOf("a"), &mqttsn.Pingresp{}},
	} {
		run(t, func(w *world) {
			l := w.subscriber(1)
			w.hold()
			l.send(&mqttsn.Disconnect{Duration: 100}, tc.next)
			l.expect()
			w.release()
			l.expect(tc.answer)
			w.watched()
		})
	}
}

func TestConnectDuringAWakePublishesNoWill(t *testing.T) {
	run(t, func(w *world) {
		l := w.sleeper()
		w.publish("down", "x", 1)
		l.ask(wakeOf("a"), message(1, 1, first, "x"))
		l.ask(hello("a"), &mqttsn.Connack{}, introduction(1, "down"))
		w.watched()
	})
}

func TestSleeperWakesAtTheAddressOfAnotherDevice(t *testing.T) {
	run(t, func(w *world) {
		w.sleeper()
		l := w.dial().connectWithWill("b", 0)
		l.ask(wakeOf("a"), &mqttsn.Pingresp{})
		w.watched("will/b=gone")
	})
}

func TestDTLSAssociationOutlivesTheSleep(t *testing.T) {
	run(t, func(w *world) {
		w.connect("a").sleep(10000)
		l := w.dialDTLS()
		l.ask(wakeOf("a"), &mqttsn.Pingresp{})
		equal(w.tb, "lifetime", l.kept, 15000*time.Second+minPatience)
		equal(w.tb, "holds", l.holds, 0)
	})
}

func TestDTLSAssociationIdentifiesItsSleeper(t *testing.T) {
	run(t, func(w *world) {
		l := w.dialDTLS().connectWithWill("a", 0)
		l.subscribe("down", 0, 1)
		l.sleep(100)
		w.publish("down", "x", 1)
		w.pass(2 * minPatience)
		l.sleep(500)
		l.ask(message(1, 0, 0, "not connected"), &mqttsn.Disconnect{})
		w.pass(11 * time.Second)
		l.ask(&mqttsn.Disconnect{}) // an echo on a slow link
		w.wantAsleep(500)
		w.pass(2 * minPatience)
		l.ask(&mqttsn.Pingreq{}, message(1, 0, 0, "x"), &mqttsn.Pingresp{})
		w.pass(2 * minPatience)
		l.ask(&mqttsn.Disconnect{}, &mqttsn.Disconnect{})
		w.wantAsleep(0)
		w.pass(time.Hour)
		w.watched()

		l.connectWithWill("a", 0).sleep(100)
		w.g.Closed(l)
		equal(w.tb, "client IDs of associations", len(w.g.associated), 0)
	})
}

func TestPlainAddressDoesNotIdentifyASleeper(t *testing.T) {
	run(t, func(w *world) {
		l := w.sleeper()
		w.pass(2 * minPatience)
		l.ask(&mqttsn.Disconnect{Duration: 500})
		l.ask(&mqttsn.Pingreq{}, &mqttsn.Disconnect{})
		w.wantAsleep(100)
	})
}
