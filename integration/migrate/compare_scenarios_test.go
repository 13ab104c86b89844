package migrate

import (
	"fmt"
	"net"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

type scenario struct {
	name string
	run  func(*play)
	// seedStep is above 1 for a scenario that takes long and varies little. It skips the seeds in between.
	seedStep int
	// A scenario with nodes gets a new cluster of that size for each seed, with these settings.
	nodes    int
	settings []string
	// heavy means that it would stall other suites, so it runs only with FLOTILLA_COMPARE_SEEDS.
	heavy bool
}

func scenarios() []scenario {
	return []scenario{
		{name: "mixed", run: (*play).mixedTraffic, seedStep: 1},
		{name: "status", run: (*play).statusTopics, seedStep: 1},
		{name: "backlog", run: (*play).nearlyFullQueues, seedStep: 3},
		{name: "burst", run: (*play).retainedBurst, seedStep: 3},
		{name: "offline", run: (*play).offlineSubscriber, seedStep: 6},
		{name: "slow", run: (*play).slowLink, seedStep: 6},
		{name: "leader", run: (*play).leaderChange, seedStep: 6}, // last, because the others expect a cluster without faults
	}
}

// persistent connects a subscriber with a persistent session and a Receive Maximum, where 0 means none.
func (p *play) persistent(s *subscription, window int) *subscriber {
	c := p.addSubscriber(s, mqtt.V5)
	c.keepSession()
	c.login.ReceiveMaximum = uint16(window)
	c.join(p.anyNode())
	return c
}

// audience connects one subscriber of each kind, and returns a publisher that has filled the window of the busy one.
func (p *play) audience() *client {
	p.addSubscriber(&subscription{name: "clean", qos: byte(p.between(0, 2))}, p.anyVersion()).join(p.anyNode())
	p.persistent(&subscription{name: "persistent", qos: byte(p.between(1, 2))}, 0)
	p.persistent(&subscription{name: "busy", qos: byte(p.between(1, 2))}, p.between(15, 30))
	workers := &subscription{name: "shared", qos: byte(p.between(0, 2)), shared: true}
	for range 2 {
		p.persistent(workers, 0)
	}
	c := p.publisher()
	c.publishAll(40, message{topic: "log", qos: 1})
	return c
}

func (p *play) publisher() *client { return p.newClient("publisher", mqtt.V5).connect(p.anyNode()) }

// lastConnection connects a device with a will, publishes, and closes the socket without a DISCONNECT.
func (p *play) lastConnection(c *client, will message, messages ...message) {
	will.will = true
	number := len(p.sent) + len(messages)
	c.login.Will = &mqtt.Will{Topic: p.topic(will.topic), Payload: fmt.Append(nil, number), QoS: will.qos, Retain: will.retain}
	c.connect(p.anyNode())
	for _, m := range messages {
		c.publish(m)
	}
	c.flush()
	p.record(will)
	c.hangUp()
}

// mixedTraffic lets devices publish with any QoS and RETAIN flag, while they and a subscriber move between nodes.
func (p *play) mixedTraffic() {
	roaming := p.persistent(&subscription{name: "roaming", qos: byte(p.between(1, 2))}, p.between(15, 30))
	p.audience()
	devices := make([]*client, p.between(6, 10))
	for i := range devices {
		devices[i] = p.newClient(fmt.Sprint("device", i), p.anyVersion())
		if oneOf(p.random, true, false) {
			devices[i].keepSession()
		}
		devices[i].connect(p.anyNode())
	}
	anyMessage := func(device int) message {
		return message{
			topic: fmt.Sprint(device, oneOf(p.random, "/state", "/state", "/power")), qos: oneOf[byte](p.random, 0, 0, 1, 2),
			retain: oneOf(p.random, true, false), expiry: oneOf[uint32](p.random, 0, 3600),
		}
	}
	for range 80 {
		i := p.random.IntN(len(devices))
		for range p.between(1, 5) {
			devices[i].publish(anyMessage(i))
		}
		switch n := p.random.IntN(20); {
		case n < 5:
			devices[i].flush()
			devices[i].hangUp(&mqtt.Disconnect{})
			devices[i].connect(p.anyNode())
			devices[i].publish(anyMessage(i))
		case n == 5:
			roaming.leave()
			roaming.resume(p.anyNode())
		case n == 6:
			oneOf(p.random, roaming, oneOf(p.random, p.subscribers...)).catchUp()
		}
	}
	for i, c := range devices {
		c.flush()
		c.hangUp(&mqtt.Disconnect{})
		p.lastConnection(c, anyMessage(i), anyMessage(i), anyMessage(i))
	}
}

// statusTopics lets each device use one topic and QoS for two short connections and its will.
func (p *play) statusTopics() {
	p.audience()
	for i := range p.between(25, 35) {
		qos := oneOf[byte](p.random, 0, 0, 0, 0, 1, 2)
		status := func() message {
			return message{topic: fmt.Sprint("status/", i), qos: qos, retain: oneOf(p.random, true, false)}
		}
		c := p.newClient(fmt.Sprint("device", i), p.anyVersion()).connect(p.anyNode())
		c.publishAll(1, status())
		c.hangUp(&mqtt.Disconnect{})
		p.lastConnection(c, status(), status())
	}
}

// nearlyFullQueues sends QoS 0 messages and wills into a backlog of acknowledged messages, which alone fits the queues.
func (p *play) nearlyFullQueues() {
	c, order := p.audience(), message{topic: "orders", qos: 1}
	early := p.between(queueLimit/20, queueLimit/5)
	c.publishAll(early, order)
	for range p.between(queueLimit/3, queueLimit/2) {
		c.publish(message{topic: fmt.Sprint("state/", p.random.IntN(20)), retain: oneOf(p.random, true, true, true, false)})
	}
	c.publishAll(queueLimit*85/100-early, order)
	for i := range p.between(8, 12) {
		status := message{topic: fmt.Sprint("status/", i), qos: oneOf[byte](p.random, 0, 0, 0, 1), retain: true}
		p.lastConnection(p.newClient(fmt.Sprint("device", i), p.anyVersion()), status, status)
	}
}

// retainedBurst retains more topics at QoS 0 than a queue has room for. The messages fit the socket buffers, so the
// broker sees subscribers that read at full speed.
func (p *play) retainedBurst() {
	p.addSubscriber(&subscription{name: "clean", qos: byte(p.between(0, 2))}, p.anyVersion()).join(p.anyNode())
	p.persistent(&subscription{name: "persistent", qos: byte(p.between(1, 2))}, 0)
	c := p.publisher()
	for i := range p.between(queueLimit*11/10, queueLimit*3/2) {
		c.publish(message{topic: fmt.Sprint(i), retain: true})
	}
	c.flush()
}

// offlineSubscriber overflows a queue, and lets some of its messages expire. Flotilla drops the oldest messages and
// Mosquitto the newest, so only those in between must arrive.
func (p *play) offlineSubscriber() {
	s := p.persistent(&subscription{name: "offline", qos: byte(p.between(1, 2))}, p.between(50, 200))
	s.leave()
	c, excess := p.publisher(), p.between(10, queueLimit/10)
	for i := range queueLimit + excess {
		// The subscriber's first marker can displace one more message.
		m := message{topic: "orders", qos: 1, expiry: oneOf[uint32](p.random, 0, 0, 3600, 3600, 1), optional: i <= excess || i >= queueLimit}
		m.expired = m.expiry == 1
		c.publish(m)
		if p.random.IntN(10) == 0 {
			c.publish(message{topic: "state", retain: oneOf(p.random, true, false)})
		}
	}
	c.flush()
	p.outlast(1)
	s.resume(p.anyNode())
}

// outlast waits until acknowledged messages with this expiry have expired, even for a broker that counts whole seconds.
func (p *play) outlast(expiry int) {
	harness.Pause(p.t.Context(), time.Duration(expiry+2)*time.Second)
}

// slowLink sends 32 MB of QoS 0 images and then commands that expire. The subscriber's link carries only half of the
// images before that. Counting messages instead of pacing reads keeps the machine's speed out of the result.
func (p *play) slowLink() {
	const images, expiry = 400, 3
	s, c := p.persistent(&subscription{name: "slow", qos: 1}, 0), p.publisher()
	noError(p.t, s.conn.(*net.TCPConn).SetReadBuffer(256<<10))
	for range images / 10 {
		c.publishAll(10, message{topic: "image", retain: true, padding: 80_000, optional: true})
		s.expect(s.read(), "") // a subscriber that reads nothing is disconnected
	}
	c.publishAll(1, message{topic: "image", qos: 1, retain: true})
	p.outlast(1) // I14 lets the images be in the way until they have waited for 2 s

	start, first := time.Now(), len(p.sent)
	c.publishAll(p.between(5, 15), message{topic: "commands", qos: 1, expiry: expiry})
	for s.sendMarker(); s.markerSeen < s.markerSent; s.expect(s.read(), "") {
		if s.count() >= images/2 {
			p.outlast(expiry)
			return
		}
	}
	// The images were not in the way, so only a stalled machine can have made the commands expire.
	for _, m := range p.sent[first:] {
		m.optional = time.Since(start) > (expiry-1)*time.Second
	}
}

// leaderChange moves the shards' leaders while a frozen node leaves deliveries unconfirmed, and after the subscribers
// have changed. QoS 0 messages may be lost then, but must not arrive twice. Mosquitto has no such faults.
func (p *play) leaderChange() {
	const oldLeader, newLeader, frozen = 0, 1, 2
	p.moveLeaders(0, oldLeader)
	p.newSubscriber(&subscription{name: "frozen"}, mqtt.V5).join(frozen)
	workers := &subscription{name: "shared", shared: true, wasAway: true}
	p.addSubscriber(workers, mqtt.V5).join(oldLeader)
	roaming := p.addSubscriber(&subscription{name: "roaming"}, mqtt.V5)
	roaming.retainHandling = 2
	roaming.join(oldLeader)
	persistent := p.addSubscriber(&subscription{name: "persistent", qos: 2}, mqtt.V5)
	persistent.keepSession()
	persistent.join(oneOf(p.random, oldLeader, newLeader))
	states, orders := p.newClient("states", mqtt.V5).connect(oldLeader), p.newClient("orders", mqtt.V5).connect(newLeader)
	p.whileFrozen(frozen, func() {
		for range p.between(40, 80) {
			states.publish(message{topic: fmt.Sprint("state/", p.random.IntN(8)), retain: oneOf(p.random, true, true, false), optional: true})
		}
		roaming.catchUp()
		roaming.leave()
		roaming.join(newLeader)
		p.addSubscriber(workers, mqtt.V5).join(newLeader)
		for range publishWindow - 1 {
			qos := byte(p.between(1, 2))
			orders.publish(message{topic: fmt.Sprint("orders/", qos), qos: qos, retain: oneOf(p.random, true, false)})
		}
		p.moveLeaders(1, newLeader)
	})
	orders.flush()
}
