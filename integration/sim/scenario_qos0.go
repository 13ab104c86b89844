package sim

import (
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// addQoS0Devices adds devices that mix retained and plain QoS 0 messages on the topic of their plain will, and
// reconnect at once. Nothing may arrive twice (I3, I16) or out of order (I4), and without faults the subscribers
// must end with the stored values (I14).
func addQoS0Devices(l *Workload) {
	l.addDashboards("lamp")
	l.addResident("s-lamp-qos0", "lamp/#").qos = 0
	for qos := range byte(2) {
		s := l.addResident(fmt.Sprint("lamp-worker-", qos), "$share/lamps/lamp/#")
		s.qos, s.transient, s.life = qos, qos == 0, 5*time.Second
	}
	for i := range 2 {
		p := l.w.newPublisher(fmt.Sprint("lamp-", i), "", 0, 0)
		p.transient = i == 0
		p.armQoS0Will(false)
		l.repeat(func(n int) {
			p.topic = topicName("lamp", p.name, n/3) // the topic's shard varies
			mc := p.connect(l.stop)
			if mc == nil {
				return
			}
			burst := func() {
				for range 1 + p.rng.IntN(3) {
					p.retain = p.rng.IntN(3) > 0
					p.send(mc)
				}
			}
			burst()
			p.awaitFault(either(mc.Done(), l.stop), 200*time.Millisecond, 3*time.Second)
			p.pause(nil, 0, 2*warnTime)
			burst()
			flush()
			p.end(mc)
			p.abandon()
		})
	}
}

// armQoS0Will gives each further connection a QoS 0 will on the publisher's topic.
func (p *publisher) armQoS0Will(retain bool) {
	p.edit = func(ev *checker.Event, connect *mqtt.Connect) {
		p.seq++
		ev.WillTopic, ev.WillSeq, ev.WillRetain = p.topic, p.seq, retain
		setWill(ev, connect)
		ev.WillQoS, connect.Will.QoS = 0, 0
	}
}
