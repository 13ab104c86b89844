package sim

import (
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/transport/transporttest"
)

// restlessDevice is an MQTT-SN subscriber that sleeps, disconnects or changes its node at any moment, also in the
// middle of an exchange. It checks what the checker cannot:
//
//   - Every message that has left its queue was put on the network, even with QoS 0.
//   - With QoS 1 and 2, every acknowledged message arrives while it listens.
//   - Every PUBLISH has a topic ID that the device has accepted for that topic.
type restlessDevice struct {
	*client
	qos        mqttsn.QoS
	filter     string // ends with a wildcard
	socket     net.PacketConn
	node       net.Addr
	subscribed bool
	topics     map[uint16]string
	received   map[checker.ID]bool

	mu   sync.Mutex
	sent map[string]bool // guarded by mu: the payloads that observe has seen
}

// newRestlessDevices subscribes a device with each QoS. predefined is a matching topic that gets an ID which
// they do not know.
func (w *World) newRestlessDevices(filter, predefined string) (devices []*restlessDevice) {
	topic := view.PredefinedTopic{ID: 60001, Topic: predefined}
	if _, err := w.running(w.nodes[0]).Access.SetPredefinedTopic(w.tb.Context(), topic); err != nil {
		w.Failf("predefine a topic: %v", err)
	}
	for qos := range mqttsn.QoS(3) {
		d := &restlessDevice{
			client: w.newClient(fmt.Sprintf("restless%d", qos)), qos: qos, filter: filter,
			topics: map[uint16]string{}, received: map[checker.ID]bool{}, sent: map[string]bool{},
		}
		var err error
		if d.socket, err = w.Hub.Node("host-" + d.name).ListenPacket(":0"); err != nil {
			w.Failf("%s: %v", d.name, err)
			continue
		}
		for _, m := range w.nodes {
			w.Hub.FilterDatagrams(m.id, "host-"+d.name, d.observe)
		}
		w.lossyLinks("host-"+d.name, transporttest.DatagramFaults{Drop: 0.1})
		for end := time.Now().Add(readyLimit); !d.subscribed && time.Now().Before(end); {
			d.begin(false)
			d.listen(quietTime, true)
			d.send(&mqttsn.Subscribe{MsgID: 1, QoS: qos, TopicName: filter})
			d.listen(quietTime, true)
		}
		devices = append(devices, d)
	}
	return devices
}

func (d *restlessDevice) send(p mqttsn.Packet) {
	data, err := mqttsn.Encode(p)
	if err == nil {
		_, err = d.socket.WriteTo(data, d.node)
	}
	if err != nil {
		d.w.Failf("%s cannot send %s: %v", d.name, p.Type(), err)
	}
}

// begin wakes or connects at any node.
func (d *restlessDevice) begin(wake bool) {
	node, err := d.w.Hub.Node("host-" + d.name).ResolveUDP(d.anyNode() + snPort)
	if err != nil {
		d.w.Failf("%s: %v", d.name, err)
		return
	}
	if d.node = node; wake {
		d.send(&mqttsn.Pingreq{ClientID: d.name})
	} else {
		d.send(&mqttsn.Connect{ProtocolID: mqttsn.ProtocolID, Duration: 600, ClientID: d.name})
	}
}

// listen reads for a time. With its radio on, the device answers its current node.
func (d *restlessDevice) listen(duration time.Duration, radio bool) {
	_ = d.socket.SetReadDeadline(time.Now().Add(duration))
	for buf := make([]byte, 2048); ; {
		n, from, err := d.socket.ReadFrom(buf)
		if err != nil {
			return
		}
		switch p, err := mqttsn.Decode(buf[:n]); {
		case err != nil:
			d.w.Failf("%s: %v", d.name, err)
		case radio && from.String() == d.node.String():
			d.handle(p)
		}
	}
}

func (d *restlessDevice) handle(p mqttsn.Packet) {
	switch p := p.(type) {
	case *mqttsn.Suback:
		d.subscribed = p.Code == mqttsn.Accepted
	case *mqttsn.Register:
		d.topics[p.TopicID] = strings.Clone(p.TopicName)
		d.send(&mqttsn.Regack{TopicID: p.TopicID, MsgID: p.MsgID})
	case *mqttsn.Pubrel:
		d.send(&mqttsn.Pubcomp{MsgID: p.MsgID})
	case *mqttsn.Publish:
		id, err := checker.ParsePayload(p.Data)
		if err != nil || p.TopicType != mqttsn.TopicNormal || d.topics[p.TopicID] != id.Topic {
			d.w.Failf("I39: %s was sent %q with the topic ID %d, which it does not know", d.name, p.Data, p.TopicID)
		}
		d.received[id] = true
		switch p.QoS {
		case 1:
			d.send(&mqttsn.Puback{TopicID: p.TopicID, MsgID: p.MsgID})
		case 2:
			d.send(&mqttsn.Pubrec{MsgID: p.MsgID})
		}
	}
}

// run makes short visits until leave is closed, and then checks that the remaining messages arrive.
func (d *restlessDevice) run(leave <-chan struct{}) {
	defer d.socket.Close()
	for asleep := false; !isClosed(leave); {
		d.begin(asleep && d.rng.IntN(2) == 0)
		d.listen(d.between(0, time.Second>>d.rng.IntN(8)), true)
		d.listen(d.between(0, 20*time.Millisecond), false)
		if asleep = d.rng.IntN(4) > 0; asleep {
			d.send(&mqttsn.Disconnect{Duration: 600})
		} else if d.rng.IntN(2) == 0 {
			d.send(&mqttsn.Disconnect{})
		}
		d.listen(d.between(0, 500*time.Millisecond), false)
	}
	for end := time.Now().Add(drainLimit); d.check() != nil && time.Now().Before(end); {
		d.begin(false)
		d.listen(2*time.Second, true)
	}
	if err := d.check(); err != nil {
		d.w.Failf("I1: %s: %v", d.name, err)
	}
}

// observe sees each datagram that a node sends to the device, before the network can lose it.
func (d *restlessDevice) observe(data []byte) (copies int) {
	p, _ := mqttsn.Decode(data) // listen reports errors
	if p, ok := p.(*mqttsn.Publish); ok {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.sent[string(p.Data)] = true
	}
	return 1
}

// check returns nil if the queue is empty and no message is missing. The publishers use QoS 2, so each entry of
// the queue is another message.
func (d *restlessDevice) check() error {
	var latest state.SessionInfo
	var applied uint64
	for _, n := range d.w.runningNodes() {
		for _, r := range n.Groups.Replicas() {
			if s, ok := r.State.Session(command.SessionKey{ClientID: d.name}); ok && r.State.Applied() > applied {
				latest, applied = s, r.State.Applied()
			}
		}
	}
	d.mu.Lock()
	sent := uint64(len(d.sent))
	d.mu.Unlock()
	if sent == 0 || sent != latest.SentTo || latest.InboxMessages > 0 {
		return fmt.Errorf("%d messages were sent, but its queue counts %d as sent and holds %d", sent, latest.SentTo, latest.InboxMessages)
	}
	if d.qos == 0 {
		return nil // nothing is queued for it while it is disconnected (E2)
	}
	for _, ev := range d.w.rec.Events() {
		id := checker.ID{Run: runName, Publisher: ev.Client, Topic: ev.Topic, Seq: ev.Seq}
		acknowledged := ev.Kind == checker.Publish && ev.End != 0 && ev.Code < 0x80
		if acknowledged && strings.HasPrefix(ev.Topic, d.filter[:len(d.filter)-1]) && !d.received[id] {
			return fmt.Errorf("it has not received %v", id)
		}
	}
	return nil
}
