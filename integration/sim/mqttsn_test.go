package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/snclient"
	"github.com/flotilla-mqtt/flotilla/transport/transporttest"
)

// TestMQTTSNUnderFaults runs MQTT-SN devices, plain and over DTLS, together with MQTT clients under the checker.
// The devices lose, duplicate and reorder datagrams while nodes crash. FLOTILLA_SIM_SEED and FLOTILLA_SIM_SEEDS
// select the seeds.
func TestMQTTSNUnderFaults(t *testing.T) {
	newSeedRun(t, 1).all(t, func(t *testing.T, o Options) *checker.Report {
		o.Configure = withMQTTSN(50*time.Millisecond, 8)
		w := NewWorld(t, o)
		key, err := w.formWithMQTTSN()
		if err != nil {
			w.Close(false)
			t.Fatalf("the cluster does not form: %v", err)
		}
		l := &Workload{w: w, stop: make(chan struct{}), hurry: make(chan struct{}), leave: make(chan struct{})}
		l.subs = []*subscriber{w.newSubscriber("s-all", "q/#", 2)}
		var pubs, subs []*snDevice
		for qos := byte(1); qos <= 2; qos++ {
			name := fmt.Sprintf("p%d", qos)
			l.pubs = append(l.pubs, w.newPublisher(name, topicName("q", qos, name), qos, snPace))
			pubs = append(pubs, w.newSNDevice("sn-p", qos, nil), w.newSNDevice("dtls-p", qos, key))
			subs = append(subs, w.newSNDevice("sn-s", qos, nil), w.newSNDevice("dtls-s", qos, key))
		}
		for _, d := range subs {
			d.subscribe()
		}
		restless := w.newRestlessDevices(topicName("q", 2, "+"), topicName("q", 2, "p2"))
		l.Start()
		for _, d := range restless {
			l.rest.Go(func() { d.run(l.leave) })
		}
		for _, d := range subs {
			l.rest.Go(func() { d.receive(l.leave) })
		}
		for _, d := range pubs {
			l.publishing.Go(func() { d.publish(l.stop, l.hurry) })
		}
		time.Sleep(2 * time.Second)
		end := time.Now().Add(faultTime)
		f := &faults{w: w, rng: rand.New(rand.NewPCG(o.Seed, 100)), end: end}
		f.crashLeader()
		f.crashOne()
		f.run()
		w.finish(l)
		for _, d := range append(pubs, subs...) {
			if d.messages.Load() == 0 {
				t.Errorf("%s neither published nor received a message", d.name)
			}
		}
		return report(t, w)
	})
}

// snPace is the longest pause between two messages. A subscriber on a lossy link must be able to keep up.
const snPace = 400 * time.Millisecond

// snDevice is an MQTT-SN device that records a history. Each CONNECT and each wake counts as a connection.
type snDevice struct {
	*client
	sn        *snclient.Client
	qos       byte
	key       []byte // nil: plain UDP
	node      string // where its socket leads; "" after a failure
	connected bool   // a CONNECT was accepted, so the session exists
	messages  atomic.Int64
	publishes atomic.Int64 // PUBLISH packets that it has sent

	mu     sync.Mutex
	number int32                  // guarded by mu: of the connection
	seen   map[checker.Event]bool // guarded by mu: the QoS 1 deliveries of this connection
}

func (w *World) newSNDevice(role string, qos byte, key []byte) *snDevice {
	d := &snDevice{client: w.newClient(fmt.Sprint(role, qos)), qos: qos, key: key}
	w.lossyLinks("host-"+d.name, transporttest.DatagramFaults{Drop: 0.1, Duplicate: 0.05, Reorder: 0.05})
	d.sn = snclient.New(nil, snclient.Options{
		ClientID: d.name, KeepAlive: keepAlive, Retry: 100 * time.Millisecond, Retries: 8, OnMessage: d.delivered,
		Trace: func(sent bool, p mqttsn.Packet) {
			if sent && p.Type() == mqttsn.TypePublish {
				d.publishes.Add(1)
			}
		},
	})
	return d
}

// begin starts the next connection, from a new socket at any node. A DTLS device often keeps its association.
func (d *snDevice) begin() error {
	if d.key == nil || d.node == "" || d.rng.IntN(3) == 0 {
		d.sn.Use(nil)
		d.node = d.anyNode()
		conn, err := d.w.dialSN("host-"+d.name, d.node, d.key)
		if err != nil {
			return err
		}
		defer d.sn.Use(conn)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.conn++
	d.number, d.seen = d.conn, map[checker.Event]bool{}
	return nil
}

// ok reports whether a step succeeded. After a failure the device moves on to any node.
func (d *snDevice) ok(err error) bool {
	var rejected *snclient.RejectedError
	if errors.As(err, &rejected) {
		d.w.Failf("%s: %v", d.name, err)
	}
	if err != nil {
		d.node = ""
		d.pause(nil, 20*time.Millisecond, 100*time.Millisecond)
	}
	return err == nil
}

func (d *snDevice) connect() bool {
	if !d.ok(d.begin()) {
		return false
	}
	// A CONNACK has no session present flag. The devices subscribe only once, so a lost session shows as I1.
	ev := checker.Event{
		Kind: checker.Connect, T: d.w.hist.now(), Client: d.name, Conn: d.conn, Node: d.node,
		Expiry: checker.Never, Present: d.connected,
	}
	err := d.sn.Connect(context.Background())
	d.record(ev, err)
	d.connected = d.connected || err == nil
	return d.ok(err)
}

func (d *snDevice) record(ev checker.Event, err error) {
	if err != nil {
		ev.Err = err.Error()
	} else {
		ev.End = d.w.hist.now()
	}
	d.w.rec.Add(ev)
}

// subscription is the event of a SUBSCRIBE that begins now.
func (d *snDevice) subscription() checker.Event {
	return checker.Event{
		Kind: checker.Subscribe, T: d.w.hist.now(), Client: d.name, Conn: d.conn,
		Topic: topicName("q", d.qos, "+"), QoS: d.qos, Code: d.qos,
	}
}

func (d *snDevice) subscribe() {
	for end := time.Now().Add(readyLimit); time.Now().Before(end); {
		if !d.connect() {
			continue
		}
		ev := d.subscription()
		_, err := d.sn.Subscribe(context.Background(), ev.Topic, mqttsn.QoS(d.qos))
		if d.record(ev, err); d.ok(err) {
			return
		}
	}
	d.w.Failf("I27: %s cannot subscribe", d.name)
}

// delivered records a message. Unlike MQTT, MQTT-SN retransmits within a connection, and a retransmission is no
// second delivery. The client filters those of QoS 2 itself.
func (d *snDevice) delivered(m snclient.Message) {
	d.mu.Lock()
	defer d.mu.Unlock()
	id, err := checker.ParsePayload(m.Payload)
	ev := checker.Event{
		Kind: checker.Deliver, Client: d.name, Conn: d.number, Topic: m.Topic, Publisher: id.Publisher, Seq: id.Seq,
		PacketID: m.MsgID, QoS: byte(m.QoS),
	}
	switch {
	case err != nil:
		ev.Err = err.Error()
	case id.Topic != m.Topic:
		ev.Err = "a message of topic " + id.Topic + " came with topic " + m.Topic
	case m.QoS == 1 && d.seen[ev]:
		return
	}
	d.seen[ev] = true
	d.messages.Add(1)
	ev.T, ev.Dup = d.w.hist.now(), m.Dup
	d.w.rec.Add(ev)
	ev.Kind = checker.Acked
	d.w.rec.Add(ev)
}

// receive alternates between being active and sleeping until leave is closed, and then drains with wakes.
func (d *snDevice) receive(leave <-chan struct{}) {
	defer d.sn.Close()
	var deadline time.Time
	for asleep := false; deadline.IsZero() || time.Now().Before(deadline); {
		last := isClosed(leave)
		if last && deadline.IsZero() {
			deadline = time.Now().Add(drainLimit)
		}
		if !asleep || !last && d.rng.IntN(4) == 0 {
			if asleep = false; d.connect() {
				d.pause(d.sn.Lost(), 0, d.between(0, 2*time.Second))
				asleep = d.rng.IntN(4) > 0 && d.ok(d.sn.Sleep(context.Background(), time.Minute))
			}
			continue
		}
		d.pause(leave, 200*time.Millisecond, time.Second)
		err := d.begin()
		if err == nil {
			err = d.sn.Wake(context.Background())
		}
		if asleep = !errors.Is(err, snclient.ErrDisconnected); !d.ok(err) {
			continue
		}
		// A PINGRESP promises that the acknowledgements before it are committed, as a SUBACK does for I8.
		d.record(d.subscription(), nil)
		if last {
			d.w.rec.Add(checker.Event{Kind: checker.Drained, T: d.w.hist.now(), Client: d.name})
			return
		}
	}
	d.w.Failf("I27: %s cannot complete a wake", d.name)
}

// publish sends one message after the other until stop is closed, and gives up on the last one at hurry.
func (d *snDevice) publish(stop, hurry <-chan struct{}) {
	defer d.sn.Close()
	for seq := uint64(1); d.pause(stop, time.Millisecond, snPace); seq++ {
		ev := checker.Event{
			Kind: checker.Publish, T: d.w.hist.now(), Client: d.name, Topic: topicName("q", d.qos, d.name), Seq: seq, QoS: d.qos,
		}
		m := snclient.Message{Topic: ev.Topic, Payload: snPayload(&ev), QoS: mqttsn.QoS(d.qos)}
		d.publishes.Store(0)
		for ev.End == 0 && !isClosed(hurry) {
			if (d.node != "" && d.sn.Err() == nil || d.connect()) && d.ok(publishOrResume(d.sn, m)) {
				ev.End = d.w.hist.now()
				d.messages.Add(1)
			}
		}
		if ev.Conn = d.conn; ev.End == 0 {
			d.w.Failf("I27: publish %d of %s was never answered, though all nodes are up", seq, d.name)
		}
		d.w.rec.Add(ev)
		// DTLS drops the copies that the network makes. Without it, the gateway may see any PUBLISH twice.
		if ev.Kind, ev.End = checker.Resent, 0; d.publishes.Load() > 1 || d.key == nil {
			ev.Count = uint32(2 * max(d.publishes.Load()-1, 0))
			d.w.rec.Add(ev)
		}
		switch d.rng.IntN(20) {
		case 0:
			d.node = "" // it vanishes
		case 1:
			d.ok(d.sn.Disconnect(context.Background()))
		case 2:
			d.ok(d.sn.Sleep(context.Background(), time.Minute))
		}
	}
}
