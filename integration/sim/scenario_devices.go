package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// addRestartingPublisher adds a persistent QoS 2 publisher that stores no state. It dies before some PUBRELs, and
// then uses the same packet IDs for new messages, which must arrive (I1).
func addRestartingPublisher(l *Workload) {
	l.addResident("s-meter", "meter")
	p := l.w.newPublisher("meter", "meter", 2, 0)
	p.forgets, p.retain = true, p.rng.IntN(2) == 0
	p.version = []mqtt.Version{mqtt.V311, mqtt.V5}[p.rng.IntN(2)]
	l.repeat(func(int) {
		mc := p.connect(l.stop)
		if mc == nil {
			return
		}
		p.mute.Store(p.rng.IntN(2) == 0)
		p.awaitFault(l.stop, 500*time.Millisecond, 3*time.Second)
		for range 1 + p.rng.IntN(4) {
			p.send(mc)
		}
		p.pause(mc.Done(), 0, 100*time.Millisecond)
		_ = mc.Close() // it never fails
		p.abandon()
	})
}

// addEarlyPublisher adds a device that retains a value without waiting for its CONNACK. It gives that connection
// up and retains a newer value, before the first node has read anything. The newer value must stay (I9).
func addEarlyPublisher(l *Workload) {
	l.addResident("s-early", "early")
	l.retained = append(l.retained, "early")
	p := l.w.newPublisher("early", "early", 1, 0)
	p.retain, p.transient = true, true
	l.repeat(func(int) {
		defer p.pause(l.stop, 500*time.Millisecond, 2*time.Second)
		release := p.publishEarly(p.anyNode())
		defer release()
		mc := p.connect(l.stop)
		if mc == nil {
			return
		}
		p.send(mc)
		p.settle(mc, after(leaseLost))
		release()
		p.pause(mc.Done(), 500*time.Millisecond, time.Second)
		p.end(mc)
		p.abandon()
	})
}

// publishEarly sends a CONNECT and a PUBLISH together, waits and closes the connection. The node has accepted it,
// but like a paused process it sees none of this before release is called.
func (p *publisher) publishEarly(node string) (release func()) {
	w, host := p.w, "stalled-"+p.name
	release = func() { w.Hub.Heal(host, node) }
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	nc, err := w.Hub.Node(host).Dial(ctx, node+":1883")
	if err != nil {
		return release
	}
	flush()
	w.Hub.Cut(host, node)
	p.conn++
	w.rec.Add(checker.Event{Kind: checker.Connect, T: w.hist.now(), Client: p.name, Conn: p.conn, Node: node, Clean: true, Err: "abandoned"})
	ev, packet := p.next(p.conn)
	packet.PacketID = 1
	w.rec.Add(*ev)
	connect, err := mqtt.Append(nil, mqtt.V311, &mqtt.Connect{ClientID: p.name, CleanStart: true})
	if err != nil {
		w.Failf("encode a CONNECT: %v", err)
	}
	_, _ = nc.Write(mqtt.AppendPublish(connect, mqtt.V311, packet)) // the outcome is unknown in any case
	p.pause(nil, time.Second, 2*time.Second)
	_ = nc.Close() // it never fails
	w.rec.Add(checker.Event{Kind: checker.Closed, T: w.hist.now(), Client: p.name, Conn: p.conn, Err: "abandoned"})
	return release
}

// addDashboards adds a persistent session and two clean ones that must end with the retained values of a filter.
func (l *Workload) addDashboards(prefix string) {
	filter := topicName(prefix, "#")
	l.addResident("s-"+prefix, filter)
	for i := range 2 {
		l.addResident(fmt.Sprint("s-", prefix, "-", i), filter).transient = true
	}
	l.retained = append(l.retained, filter)
}

// addLastWords adds devices with a retained will that publish and die, often before the acknowledgement. The will
// must arrive last (I4, I14).
func addLastWords(l *Workload) {
	l.addDashboards("status")
	for i := range 3 {
		var status string
		p := l.w.newPublisher(fmt.Sprint("dying-", i), "", 1, 0)
		p.transient = true
		p.edit = func(ev *checker.Event, connect *mqtt.Connect) {
			p.seq++
			ev.WillTopic, ev.WillSeq, ev.WillRetain = status, p.seq, true
			setWill(ev, connect)
		}
		l.repeat(func(n int) {
			status = topicName("status", p.name, n/2) // the topic's shard varies
			mc := p.connect(l.stop)
			if mc == nil {
				return
			}
			p.awaitFault(either(mc.Done(), l.stop), time.Second, 5*time.Second)
			p.topic, p.retain, p.qos = topicName(status, "log"), false, 1
			p.send(mc)
			p.pause(nil, 0, 3*warnTime)
			p.topic, p.retain, p.qos = status, true, []byte{0, 1, 1, 2}[p.rng.IntN(4)]
			p.send(mc)
			p.pause(nil, time.Microsecond, []time.Duration{time.Millisecond, 100 * time.Millisecond}[p.rng.IntN(2)])
			_ = mc.Close() // it never fails
			p.abandon()
			p.pause(l.stop, 0, time.Second)
		})
	}
}

// addRivalWriters adds publishers of each QoS that retain values on one topic at the same moment. All subscribers
// must receive them in the stored order (I14).
func addRivalWriters(l *Workload) {
	const topic, beat = "rival/value", 2 * time.Second
	l.addDashboards("rival")
	untilBeat := func() time.Duration { return beat - time.Since(l.w.hist.start)%beat }
	for qos := range byte(3) {
		p := l.w.newPublisher(fmt.Sprint("rival-", qos), topic, qos, 0)
		p.retain = true
		l.inRounds(p, beat/10, func(mc *mqttc.Client) {
			p.awaitFault(l.stop, untilBeat(), untilBeat()+5*time.Millisecond)
			if p.send(mc); qos == 0 {
				p.abandon()
			}
		})
	}
	r := l.w.newReader("r-rival")
	l.repeat(func(int) {
		if r.pause(l.stop, beat, 2*beat) {
			r.readOnce(l.stop, topic)
		}
	})
}

// addBacklog adds a slow subscriber that subscribes to a topic again while its queue still has an old value of it.
// It must end with the value that was retained in between (I14).
func addBacklog(l *Workload) {
	s := l.addResident("s-door", "door/events")
	s.qos, s.receiveMax = 1, 1
	uplink := func(delay time.Duration) {
		for _, m := range l.w.nodes {
			l.w.Hub.SetDelay("host-"+s.name, m.id, delay, linkDelay)
		}
	}
	l.retained = append(l.retained, "door/+/state")
	p := l.w.newPublisher("door", "", 1, 0)
	p.transient = true
	events := slices.Repeat([]string{s.filter}, 20)
	n := 0
	s.script = func(mc *mqttc.Client) {
		for ended := either(mc.Done(), l.stop); s.pause(ended, time.Second, 6*time.Second); {
			n++
			topic := topicName("door", n, "state")
			if !s.subscribe(mc, topic, 1) {
				return
			}
			uplink(80 * time.Millisecond)
			p.retain = false
			p.visit(l.stop, events...)
			p.retain = true
			if p.visit(l.stop, topic) && s.unsubscribe(mc, topic) && p.visit(l.stop, topic) {
				uplink(linkDelay) // the client now acknowledges faster than the shard commits
				s.subscribe(mc, topic, 1)
			}
		}
	}
}
