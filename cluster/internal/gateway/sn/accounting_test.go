package sn

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/datagram"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// runRecorded is run with a history. outcomes returns its records of deliveries, acknowledgements and drops.
func runRecorded(t *testing.T, test func(w *world, outcomes func() string)) {
	t.Helper()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		j := journal.Open(journal.Config{Dir: dir})
		defer j.Close()
		recorder := recording.New(j)
		w := newWorld(t, func(_ *transport.ClientConfig, cfg *session.Config) { cfg.Recorder = recorder })
		defer w.close()
		test(w, func() string {
			recorder.Flush()
			kinds := journal.KindsOf(journal.Delivered, journal.Acknowledged, journal.Dropped)
			page, err := j.Query(t.Context(), journal.Query{Kinds: kinds})
			equal(t, "error of the query", err, nil)
			var lines []string
			for _, r := range page.Records {
				lines = append(lines, strings.TrimSpace(fmt.Sprintln(r.Kind, r.Topic, r.Reason, r.Detail)))
			}
			return strings.Join(lines, "; ")
		})
	})
}

func TestUnsentMessageStaysQueued(t *testing.T) {
	regack := &mqttsn.Regack{TopicID: 1, MsgID: 1}
	for name, interrupt := range map[string]func(*world, *link){
		"sleep":      func(_ *world, l *link) { l.sleep(100) },
		"disconnect": func(_ *world, l *link) { l.ask(&mqttsn.Disconnect{}, &mqttsn.Disconnect{}) },
		"no answer":  func(w *world, _ *link) { w.pass(10 * retry) },
		"takeover":   func(*world, *link) {},
		"DTLS ends": func(w *world, l *link) {
			l.locked(func() { l.err = datagram.ErrClosed })
			l.send(regack)
			w.g.Closed(l)
			synctest.Wait()
		},
	} {
		for qos := range mqttsn.QoS(3) {
			t.Run(fmt.Sprint(name, " ", qos), func(t *testing.T) {
				runRecorded(t, func(w *world, outcomes func() string) {
					l := w.dialDTLS()
					l.ask(hello("a"), &mqttsn.Connack{})
					l.subscribe("x/#", qos, 0)
					w.publish("x/1", "1", 2)
					w.publish("x/2", "2", 2)
					l.expect(introduction(1, "x/1"))
					interrupt(w, l)
					w.wantQueued(2)
					equal(w.tb, "history", outcomes(), "")

					l = w.dial()
					l.ask(hello("a"), &mqttsn.Connack{}, introduction(1, "x/1"))
					if qos == 0 {
						l.ask(regack, message(1, 0, 0, "1"), introduction(2, "x/2"))
						w.wantQueued(1)
					} else {
						p := message(1, qos, first, "1")
						p.Dup = name == "takeover" // only then does the shard not know what was sent
						l.ask(regack, p)
					}
					equal(w.tb, "history", outcomes(), "delivered x/1")
					w.wantMessageDrops("", 0)
				})
			})
		}
	}
}

func TestTooLargeMessageHasOneRecord(t *testing.T) {
	for qos := range byte(3) {
		runRecorded(t, func(w *world, outcomes func() string) {
			l := w.subscriber(2)
			w.publish("down", strings.Repeat("x", 2000), qos)
			l.sleep(100)
			w.wantQueued(0)
			equal(w.tb, "history", outcomes(), "dropped down too_large sn.max_datagram of the listener sn")
		})
	}
}

func TestUnsentQoS0MessagesAreBoundedAndCounted(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		l.subscribe("x/#", 0, 0)
		for range 200 {
			w.publish("x/1", "x", 0)
		}
		l.expect(introduction(1, "x/1"))
		equal(w.tb, "drops at the limit", w.counter("flotilla_messages_dropped_total", "qos0_slow") > 0, true)
		l.sleep(100)
		w.wantMessageDrops("qos0_slow", 200)
	}, smallOutbox)
}

func TestRetainedMessagesWaitForUnsentOnes(t *testing.T) {
	run(t, func(w *world) {
		for i := range 200 {
			w.cl.Publish(command.Message{Topic: fmt.Appendf(nil, "x/%03d", i), Payload: []byte("x"), Retain: true})
		}
		l := w.connect("a")
		l.send(&mqttsn.Subscribe{MsgID: 1, TopicName: "x/#"})
		for id := range uint16(200) {
			l.send(&mqttsn.Regack{TopicID: id + 1, MsgID: id + 1})
		}
		equal(w.tb, "SUBACK, REGISTER and PUBLISH packets", len(l.take()), 1+2*200)
	}, smallOutbox)
}

func smallOutbox(_ *transport.ClientConfig, cfg *session.Config) { cfg.OutboxBytes = 16 << 10 }
