package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// repeat adds a script that calls round with 0, 1, ... until the workload stops.
func (l *Workload) repeat(round func(n int)) {
	l.scripts = append(l.scripts, func() {
		for n := 0; !isClosed(l.stop); n++ {
			round(n)
		}
	})
}

// addResident adds a persistent subscriber that never disconnects by itself.
func (l *Workload) addResident(name, filter string) *subscriber {
	s := l.w.newSubscriber(name, filter, 2)
	s.life = 0
	l.subs = append(l.subs, s)
	return s
}

// addPresence adds devices that have a retained will, and retain a message on the same topic after each
// CONNACK. They reconnect during faults. The will of an older connection must not replace that message (I13).
func addPresence(l *Workload) {
	for i := range 4 {
		name := fmt.Sprintf("device-%d-%d", l.w.opt.Seed, i) // the seed varies the shards
		p, r := l.w.newPublisher(name, topicName("will", name), 1, 0), l.w.newReader("r-"+name)
		p.retain, p.forgets, p.transient = true, true, i%2 == 0
		p.edit = func(ev *checker.Event, connect *mqtt.Connect) {
			p.seq++
			ev.WillTopic, ev.WillSeq, ev.WillRetain = p.topic, p.seq, true
			setWill(ev, connect)
		}
		l.repeat(func(int) {
			mc := p.connect(l.stop)
			if mc == nil {
				return
			}
			p.send(mc)
			if p.settle(mc, l.hurry) {
				p.awaitFault(either(mc.Done(), l.stop), 5*time.Second, longestLinkFailure)
				p.pause(mc.Done(), warnTime, 300*time.Millisecond)
			}
			_ = mc.Close() // it never fails
			p.abandon()
		})
		l.repeat(func(int) {
			r.awaitFault(l.stop, 2*time.Second, 6*time.Second)
			r.readOnce(l.stop, p.topic)
		})
	}
}

// addSingleAttempts adds devices with a will delay that lose their connection at a fault, try once to reconnect,
// and stay away. One of their wills must be published, whether the attempt got a CONNACK or not (I15).
func addSingleAttempts(l *Workload) {
	const delay = 8 * time.Second // longer than the broker waits for a CONNECT to commit
	for i := range 3 {
		l.repeat(func(n int) {
			m := &mortal{client: l.w.newClient(fmt.Sprintf("once-%d-%d", i, n)), delay: delay}
			m.edit = m.arm
			mc := m.connect(l.stop)
			if mc == nil {
				return
			}
			if !m.awaitFault(l.stop, 5*time.Second, longestLinkFailure) {
				m.goodbye(mc)
				return
			}
			_ = mc.Close() // it never fails
			m.pause(nil, warnTime, 300*time.Millisecond)
			m.patience = m.between(time.Second, delay)
			if mc, err := m.dial(context.Background(), m.anyNode()); err == nil {
				_ = mc.Close()
			}
		})
	}
}

// addTakeovers adds clients that only publish, and that take their own live connection over. The old
// connection publishes once more after the new one has its PUBACK, which must have no effect (I9).
func addTakeovers(l *Workload) {
	l.addResident("s-state", "state/#")
	for i := range 4 {
		name := fmt.Sprint("mover-", i)
		p := l.w.newPublisher(name, topicName("state", name), 1, 0)
		p.onPacket, p.forgets, p.patience = nil, true, time.Duration(1+i%2*3)*300*time.Millisecond
		p.transient = i >= 2
		l.scripts = append(l.scripts, func() {
			for mc := p.connect(l.stop); mc != nil; {
				mc = l.takeOver(p, mc)
			}
		})
	}
}

// takeOver replaces the connection old during the next fault. It returns nil when the workload stops.
func (l *Workload) takeOver(p *publisher, old *mqttc.Client) *mqttc.Client {
	oldConn := p.conn
	p.awaitFault(either(old.Done(), l.stop), 2*time.Second, 10*time.Second)
	var mc *mqttc.Client
	if p.pause(l.stop, time.Millisecond, 500*time.Millisecond) {
		mc = p.connect(l.stop)
	}
	if mc != nil {
		p.prepare(mc, p.conn)()
	}
	if mc == nil || isClosed(old.Done()) {
		_ = old.Close() // it never fails
		return mc
	}
	publish := p.prepare(old, oldConn)
	l.publishing.Go(func() {
		defer old.Close()
		publish()
	})
	flush()
	return mc
}

// prepare numbers a QoS 1 message for a connection. The function that it returns sends the message once,
// waits for the PUBACK and records the outcome.
func (p *publisher) prepare(mc *mqttc.Client, conn int32) (publish func()) {
	ev, packet := p.next(conn)
	return func() {
		ctx, cancel := context.WithTimeout(context.Background(), 2*leaseLost)
		defer cancel()
		if ack, err := mc.Publish(ctx, packet); err == nil {
			ev.End, ev.Code = p.w.hist.now(), byte(ack.Code)
		}
		p.w.rec.Add(*ev)
	}
}

// addHastySubscribers adds subscribers that act directly after an acknowledgement. The message must not be
// delivered again (I8).
func addHastySubscribers(l *Workload) {
	for i, life := range []time.Duration{100 * time.Millisecond, time.Second, 2 * time.Second} {
		s := l.w.newSubscriber(fmt.Sprint("hasty-", i), "q/#", 1)
		s.hasty, s.life = true, life
		switch i {
		case 0:
			s.version = mqtt.V311
		case 1:
			s.qos, s.twin, s.forgets = 2, true, true
		}
		l.subs = append(l.subs, s)
	}
}
