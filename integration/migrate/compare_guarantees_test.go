package migrate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// guaranteeScenarios cover faults that a release has had. A comparison would excuse those, so they run against this
// commit alone, and any defect fails them.
func guaranteeScenarios() []scenario {
	shards := fmt.Sprint("settings.shards=", shardCount)
	return []scenario{
		{name: "comeback", run: (*play).fleetComesBack, seedStep: 3},
		{name: "turns", run: (*play).qosInTurns, seedStep: 3},
		{name: "keys", run: (*play).orderKeys, seedStep: 3},
		{name: "restart", run: (*play).backendRestarts, seedStep: 6, nodes: 3, settings: []string{shards, "drain.lb_delay=0s"}},
		{name: "silent", run: (*play).silentNode, seedStep: 6, nodes: 3, settings: []string{shards, "settings.lease.lost_after=1h"}},
		{name: "crash", run: (*play).crashAfterRaisedLimits, seedStep: 6, nodes: 3, settings: []string{
			"settings.shards=8", "settings.inbox.max_messages=10", "settings.inbox.overflow=drop_oldest", "settings.mqtt.max_session_expiry=1s",
		}},
		{name: "full", run: (*play).fullState, seedStep: 18, heavy: true, nodes: 1, settings: []string{
			shards, "limits.memory_high_watermark=256MiB", "settings.mqtt.max_topic_bytes=65535",
		}},
	}
}

// operate runs a command on the first node.
func (p *play) operate(args ...string) { harness.MustCommand(p.t, p.broker.cluster.Nodes[0], args...) }

// reportStates retains "offline" for each device at QoS 1, and then its state at QoS 0.
func (p *play) reportStates(devices, padding int) {
	c := p.publisher()
	for _, m := range []message{{qos: 1, retain: true}, {retain: true, padding: padding}} {
		for i := range devices {
			m.topic = fmt.Sprint("status/", i)
			c.publish(m)
		}
		c.flush()
	}
}

// fleetComesBack retains 24 MB of states while a connected backend has yet to acknowledge older values. The backend
// must end with the stored values (I14).
func (p *play) fleetComesBack() {
	backend, devices := p.persistent(&subscription{name: "backend", qos: byte(p.between(1, 2))}, p.between(10, 30)), p.between(300, 600)
	p.reportStates(devices, 24_000_000/devices)
	p.awaitQueued(backend, 2*devices)
}

// backendRestarts restarts the node of a backend that is behind. The backend must end with the stored values (I14).
func (p *play) backendRestarts() {
	backend, devices := p.addSubscriber(&subscription{name: "backend", qos: byte(p.between(1, 2))}, mqtt.V5), p.between(50, 150)
	backend.keepSession()
	backend.login.ReceiveMaximum = uint16(p.between(5, 20))
	node := p.between(1, 2) // the first node has the publisher of the markers
	backend.join(node)
	p.reportStates(devices, 0)
	p.awaitQueued(backend, 2*devices)
	p.broker.cluster.Nodes[node].Stop(p.t)
	p.broker.cluster.StartAll(p.t)
	backend.resume(p.anyNode())
}

// awaitQueued waits until QoS 0 messages, which nothing acknowledges, have reached a subscriber's queue. It gives up
// without an error, because only what the subscriber receives can be a defect.
func (p *play) awaitQueued(s *subscriber, count int) {
	err := harness.Until(p.t.Context(), p.broker.wait, "the queue to fill", func(ctx context.Context) error {
		session, err := p.broker.cluster.Nodes[0].Session(ctx, s.login.ClientID)
		if err == nil && session.InboxDepth < int64(count) {
			return fmt.Errorf("it has %d of %d messages", session.InboxDepth, count)
		}
		return err
	})
	if err != nil {
		p.t.Log(err)
	}
}

// silentNode kills or freezes the node of a persistent subscriber. After a retained QoS 0 message, a will and a QoS 1
// message must not wait for that node. It is not declared down for an hour, so a wait cannot pass for a slow machine.
func (p *play) silentNode() {
	const silent = 2
	p.moveLeaders(0, p.between(0, 1))
	for node, name := range []string{"healthy", "other", "silent"} {
		add := p.addSubscriber
		if node == silent {
			add = p.newSubscriber
		}
		s := add(&subscription{name: name, qos: 1}, mqtt.V5)
		s.keepSession()
		s.join(node)
	}
	if n := p.broker.cluster.Nodes[silent]; oneOf(p.random, true, false) {
		noError(p.t, n.Kill())
	} else {
		noError(p.t, n.Pause())
	}
	p.nodes = silent
	for i := range p.between(4, 8) {
		state := message{topic: fmt.Sprint("status/", i), retain: true, optional: true}
		alarm := message{topic: state.topic, qos: 1, retain: true}
		c := p.newClient(fmt.Sprint("device", i), p.anyVersion())
		if i%2 == 0 {
			p.lastConnection(c, alarm, state)
		} else {
			c.connect(p.anyNode()).publish(state)
			c.publishAll(1, alarm)
		}
	}
}

// qosInTurns retains values of one topic in turns with QoS 0 and 1. As with Mosquitto, that must not take much longer
// than with one QoS. The broker is its own reference, and a stall of the machine would have to hit every attempt.
func (p *play) qosInTurns() {
	const attempts, values = 4, 500
	s, c := p.persistent(&subscription{name: "persistent", qos: 1}, 0), p.newClient("publisher", mqtt.V311).connect(p.anyNode())
	c.window = values // MQTT 3.1.1 has no Receive Maximum
	retain := func(qos ...byte) time.Duration {
		start, topic := time.Now(), fmt.Sprint("values/", len(p.sent))
		for i := range values {
			c.publish(message{topic: topic, qos: qos[i%len(qos)], retain: true})
		}
		c.flush()
		s.catchUp()
		return time.Since(start)
	}
	for range attempts {
		same, turns := retain(1), retain(0, 1)
		if p.t.Logf("%d values take %v with QoS 1, and %v in turns", values, same, turns); turns < 4*same+100*time.Millisecond {
			return
		}
	}
	p.seen.add(defect{subscriber: s.subscription.name, kind: "delayed by changes of the QoS"}, p.sent[len(p.sent)-1])
}

// orderKeys sends each device's retained state and its events to a queue whose order key is the device. The worker
// must get them in order, as it does from a shared subscription of Mosquitto.
func (p *play) orderKeys() {
	queue := &subscription{name: p.prefix, qos: 1, shared: true, answers: true}
	p.operate("queue", "create", queue.name, "--filter", p.topic("#"), "--ack", "explicit", "--prefetch", "8", "--order-key", "3")
	p.addSubscriber(queue, mqtt.V311).join(p.anyNode())
	c := p.publisher()
	for i := range p.between(40, 60) {
		key := fmt.Sprint(i)
		for range p.between(2, 4) {
			kind := oneOf(p.random, "state", "event")
			c.publish(message{topic: key + "/" + kind, key: key, qos: 1, retain: kind == "state"})
		}
	}
	c.flush()
}

// crashAfterRaisedLimits raises the limits of queues and sessions, and then kills all nodes. The old limits must not
// return (I1, I12). They would do so in a race between the groups' elections, so the nodes crash several times.
func (p *play) crashAfterRaisedLimits() {
	const crashes = 4
	p.operate("settings", "set", "inbox.max_messages", fmt.Sprint(queueLimit), "--yes")
	p.operate("settings", "set", "mqtt.max_session_expiry", "30d", "--yes")
	visit := func() {
		for range 12 {
			p.persistent(&subscription{name: fmt.Sprint("device", len(p.subscribers)), qos: 1, first: len(p.sent)}, 0).leave()
		}
		p.publisher().publishAll(p.between(11, 15), message{topic: "orders", qos: 1})
	}
	visit()
	for range crashes {
		nodes := slices.Clone(p.broker.cluster.Nodes)
		noError(p.t, harness.KillAll(nodes...))
		p.random.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
		for _, n := range nodes {
			noError(p.t, n.Launch())
		}
		p.broker.cluster.StartAll(p.t)
		visit()
	}
	p.outlast(1)
	p.control.connect(0)
	for _, s := range p.subscribers {
		s.join(p.anyNode()) // a session that has expired needs its subscription to the markers again
	}
}

// fullState lets an MQTT 3.1.1 device reconnect while the stored state is just above its limit. Its will deletes its
// retained status, which must not make that topic count as new.
func (p *play) fullState() {
	backend, status := p.addSubscriber(&subscription{name: "backend", qos: 1}, mqtt.V5), []byte(p.prefix+"/status")
	backend.join(0)
	watcher := p.newClient("watcher", mqtt.V5).connect(0)
	watcher.expect(watcher.request(&mqtt.Subscribe{PacketID: 1, Filters: []mqtt.SubscribeFilter{{Filter: string(status)}}}), "SUBACK 00")
	deleted := false
	watcher.onPublish = func(m *mqtt.Publish) { deleted = len(m.Payload) == 0 }
	device := p.newClient("device", mqtt.V311)
	device.login.Will = &mqtt.Will{Topic: string(status), QoS: 1, Retain: true}
	for visit := range p.between(3, 5) {
		reading := message{topic: "readings", qos: 1}
		if device.connect(0).request(&mqtt.Publish{Topic: status, Payload: []byte("online"), QoS: 1, PacketID: 1, Retain: true}) != "ACK 00" {
			p.seen.add(defect{subscriber: backend.subscription.name, kind: "readings of a device that is locked out"}, &reading)
			return
		}
		if device.publishAll(1, reading); visit == 0 {
			p.fillState()
		}
		device.hangUp()
		for deleted = false; !deleted; {
			watcher.expect(watcher.read(), "")
		}
	}
}

// fillState retains long topics until the node refuses one. The node measures its state only now and then, so each
// step goes at most halfway to 108 % of the limit. At 110 %, the node may refuse a returning device.
func (p *play) fillState() {
	const topicBytes = 8000
	c, topics, used := p.newClient("filler", mqtt.V5).connect(0), 0, 0.0
	for refused := false; !refused; {
		var limit float64
		harness.Wait(p.t, harness.Patience, "the node to measure its state", func(ctx context.Context) error {
			m, err := p.broker.cluster.Metrics(ctx)
			used, limit = m.Sum("flotilla_stored_state_bytes"), m.Sum("flotilla_stored_state_limit_bytes")
			if err == nil && (limit == 0 || used < float64(topics*topicBytes)) {
				return errors.New("its metrics are behind")
			}
			return err
		})
		for range max(1, int(1.08*limit-used)/2/topicBytes/publishWindow) {
			for i := range publishWindow {
				topic := fmt.Sprint("filler/", topics+i, strings.Repeat("x", topicBytes))
				c.send(&mqtt.Publish{Topic: []byte(topic), Payload: []byte("x"), QoS: 1, PacketID: uint16(i + 1), Retain: true})
			}
			for range publishWindow {
				reply := c.request()
				c.expect(reply, "ACK 00", "ACK 10", "ACK 97")
				refused = refused || reply == "ACK 97"
			}
			topics += publishWindow
		}
	}
	p.t.Logf("the node refuses new topics after %d, with %.0f MB of stored state", topics, used/1e6)
}
