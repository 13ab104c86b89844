package sim

import (
	"fmt"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// addFreshRetained adds clients that subscribe with QoS 2 to new topics during a fault. Directly after the
// SUBACK, another client retains QoS 2 messages there. Each must arrive once: live or retained (I2).
func addFreshRetained(l *Workload) {
	for i := range 3 {
		s := l.addResident(fmt.Sprint("fresh-s-", i), topicName("fresh", i))
		p := l.w.newPublisher(fmt.Sprint("fresh-p-", i), "", 2, 0)
		p.retain, p.transient, p.patience = true, true, 300*time.Millisecond
		n := 0
		s.script = func(mc *mqttc.Client) {
			for ended := either(mc.Done(), l.stop); s.awaitFault(ended, 3*time.Second, 10*time.Second); {
				n++
				if !s.pause(ended, 0, 200*time.Millisecond) || !s.subscribe(mc, topicName("fresh", i, n, "+"), 2) {
					return
				}
				p.visit(l.stop, topicName("fresh", i, n, "a"), topicName("fresh", i, n, "b"))
			}
		}
	}
}

// visit connects with a clean session, publishes one message to each topic, and disconnects. It reports whether
// all of them were answered.
func (p *publisher) visit(stop <-chan struct{}, topics ...string) bool {
	mc := p.connect(stop)
	if mc == nil {
		return false
	}
	for _, p.topic = range topics {
		p.send(mc)
	}
	answered := p.settle(mc, after(leaseLost))
	p.end(mc)
	return p.abandon() == 0 && answered
}

// addVanishingWriter adds clients that retain a QoS 2 message and vanish after the PUBREC. Another client then
// retains a newer message, which the end of the first session must not replace (I13).
func addVanishingWriter(l *Workload) {
	const topic, expiry = "valve", 1
	l.addResident("s-valve", topic)
	next, r := l.w.newPublisher("valve-next", topic, 1, 0), l.w.newReader("r-valve")
	next.retain, next.transient = true, true
	l.repeat(func(n int) {
		p := l.w.newPublisher(fmt.Sprint("valve-", n), topic, 2, 0)
		answered := make(chan struct{})
		p.retain, p.expiry, p.answered = true, expiry, sync.OnceFunc(func() { close(answered) })
		p.mute.Store(true)
		mc := p.connect(l.stop)
		if mc == nil {
			return
		}
		p.send(mc)
		p.pause(either(mc.Done(), answered), leaseLost, 2*leaseLost)
		_ = mc.Close() // it never fails
		p.abandon()
		if next.visit(l.stop, topic) {
			p.pause(nil, expiry*time.Second, 3*expiry*time.Second)
			r.readOnce(l.stop, topic)
		}
	})
}

// addMirror adds a subscriber that mirrors retained topics, and clean sessions that write new ones just before
// each fault. The mirror must receive every value that the cluster retains, acknowledged or not (I14).
func addMirror(l *Workload) {
	l.addResident("mirror", "mirror/#")
	for i := range 3 {
		p := l.w.newPublisher(fmt.Sprint("mirror-p-", i), "", byte(1+i/2), 0)
		p.retain, p.transient = true, true
		l.repeat(func(int) {
			mc := p.connect(l.stop)
			if mc == nil {
				return
			}
			for ended := either(mc.Done(), l.stop); p.awaitFault(ended, time.Second, 10*time.Second); {
				for range 3 {
					p.topic = topicName("mirror", i, p.seq)
					p.send(mc)
					p.pause(ended, 0, warnTime*2/3)
				}
			}
			p.end(mc)
			p.abandon()
		})
	}
	l.scripts = append(l.scripts, func() {
		<-l.stop
		l.w.readAll(l.hurry, "r-mirror", "mirror/#")
	})
}

// readAll records a read of each retained message that matches a filter.
func (w *World) readAll(stop <-chan struct{}, name, filter string) {
	c := w.newClient(name)
	c.transient = true
	in, begin := newReceiver(c), w.hist.now()
	c.onPacket = func(conn int32, pk mqtt.Packet) {
		in.packet(conn, pk)
		p, ok := pk.(*mqtt.Publish)
		if !ok || !p.Retain {
			return
		}
		if id, err := checker.ParsePayload(p.Payload); err == nil { // the receiver records the error
			w.rec.Add(checker.Event{
				Kind: checker.RetainedRead, T: begin, End: w.hist.now(), Client: name, Conn: conn,
				Topic: id.Topic, Publisher: id.Publisher, Seq: id.Seq,
			})
		}
	}
	if mc := c.connect(stop); mc != nil {
		c.subscribe(mc, filter, 1)
		time.Sleep(quietFor)
		c.goodbye(mc)
	}
}
