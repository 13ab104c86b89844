package sim

import (
	"fmt"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/transport"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// answerLimit is how long a device waits for a packet that must come. It is below sn.retry, so the nodes
	// retransmit nothing meanwhile.
	answerLimit = 5 * time.Second
	// quietTime is how long a device listens for a packet that must not come.
	quietTime = 300 * time.Millisecond
)

// deviceRun is a cluster of three nodes with two MQTT-SN listeners, for the users meters (port 1884) and
// others (port 1885, with sn.legacy_topic_ids).
type deviceRun struct {
	*World
	t       *testing.T
	devices int

	seenMu sync.Mutex
	seen   []string // guarded by seenMu: what the watcher has received, as topic=payload
}

// withDevices runs fn against a deviceRun with one shard.
func withDevices(t *testing.T, fn func(r *deviceRun)) {
	bubble(t, 34, func(t *testing.T, o Options) {
		o.Shards = 1
		o.Configure = func(cfg *cluster.Config) {
			cfg.Registerer = prometheus.NewRegistry()
			for i, user := range []string{"meters", "others"} {
				cfg.Listeners = append(cfg.Listeners, transport.ClientConfig{
					Name: user, Addr: fmt.Sprint(cfg.NodeID, ":", 1884+i), Protocol: transport.ProtocolSN, User: user,
					Networks: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")},
					SN:       transport.SNConfig{QoSMinusOne: true, Forwarders: true, LegacyTopicIDs: user == "others"},
				})
			}
		}
		r := &deviceRun{World: NewWorld(t, o), t: t}
		t.Cleanup(func() {
			r.Close(false)
			for _, failure := range r.failures {
				t.Error(failure)
			}
		})
		r.boot(r.nodes...)
		fn(r)
	})
}

// boot starts nodes that are down, and waits until all nodes serve MQTT-SN.
func (r *deviceRun) boot(ms ...*machine) {
	r.t.Helper()
	for _, m := range ms {
		r.Start(m)
	}
	r.must(nil, r.WaitReady())
	for _, m := range r.nodes {
		probe := r.device("probe", m)
		r.must(nil, r.until(readyLimit, func() error {
			probe.send(&mqttsn.SearchGW{})
			if probe.receive(quietTime) == nil {
				return fmt.Errorf("%s does not serve MQTT-SN", m.id)
			}
			return nil
		}))
	}
}

func (r *deviceRun) must(_ any, err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// admin returns the last node, which the tests leave running.
func (r *deviceRun) admin() *cluster.Node { return r.running(r.nodes[2]) }

// publish returns when a QoS 1 message is committed.
func (r *deviceRun) publish(topic, payload string) {
	r.t.Helper()
	r.must(r.admin().BeginPublish(r.t.Context(), &view.Message{Topic: topic, Payload: payload, QoS: 1})())
}

// session returns a session that must exist.
func (r *deviceRun) session(id string) (s view.Session) {
	r.t.Helper()
	r.must(nil, r.until(readyLimit, func() error {
		var ok bool
		var err error
		if s, ok, err = r.admin().Session(r.t.Context(), id, false); err == nil && !ok {
			r.t.Fatalf("%s has no session", id)
		}
		return err
	}))
	return s
}

// awaitState waits until the session of an MQTT-SN client has a state.
func (r *deviceRun) awaitState(id, state string) {
	r.t.Helper()
	r.must(nil, r.until(answerLimit, func() error {
		if sn := r.session(id).SN; sn == nil || sn.State != state {
			return fmt.Errorf("%s is %+v, want %s", id, sn, state)
		}
		return nil
	}))
}

// watch subscribes an MQTT client on the last node.
func (r *deviceRun) watch(filter string) {
	r.t.Helper()
	c := r.newClient("watcher")
	c.onPacket = func(_ int32, p mqtt.Packet) {
		if m, ok := p.(*mqtt.Publish); ok {
			r.seenMu.Lock()
			defer r.seenMu.Unlock()
			r.seen = append(r.seen, fmt.Sprintf("%s=%s", m.Topic, m.Payload))
		}
	}
	mc, err := c.dial(r.t.Context(), r.nodes[2].id)
	r.must(mc, err)
	r.t.Cleanup(func() { _ = mc.Close() })
	if !c.subscribe(mc, filter, 2) {
		r.t.Fatal("the watcher cannot subscribe")
	}
}

// wantSeen waits a second, and checks all that the watcher has received since the last call.
func (r *deviceRun) wantSeen(want ...string) {
	r.t.Helper()
	time.Sleep(time.Second)
	r.seenMu.Lock()
	got := r.seen
	r.seen = nil
	r.seenMu.Unlock()
	if !slices.Equal(got, want) {
		r.t.Fatalf("the watcher has received %q, want %q", got, want)
	}
}

// cutOff cuts a node off from the other nodes, but not from its clients.
func (r *deviceRun) cutOff(m *machine) {
	for _, other := range r.nodes {
		if other != m {
			r.Hub.Cut(m.host, other.host)
			r.Hub.Cut(other.host, m.host)
		}
	}
}

// rawDevice sends and expects single MQTT-SN packets.
type rawDevice struct {
	r      *deviceRun
	id     string
	socket net.PacketConn
	to     *net.UDPAddr
	nodeID []byte // not nil behind a forwarder
	msgID  uint16
}

// device returns a client that sends to the listener meters of a node.
func (r *deviceRun) device(id string, m *machine) *rawDevice {
	d := &rawDevice{r: r, id: id}
	d.moveTo(m, 1884)
	return d
}

// moveTo goes on from a new address.
func (d *rawDevice) moveTo(m *machine, port int) {
	d.r.t.Helper()
	d.r.devices++
	host := d.r.Hub.Node(fmt.Sprint("device-", d.r.devices))
	socket, err := host.ListenPacket(":0")
	d.r.must(socket, err)
	d.r.t.Cleanup(func() { _ = socket.Close() })
	d.socket = socket
	d.to, err = host.ResolveUDP(fmt.Sprint(m.host, ":", port))
	d.r.must(d.to, err)
}

func (d *rawDevice) send(packets ...mqttsn.Packet) {
	d.r.t.Helper()
	for _, p := range packets {
		if d.nodeID != nil {
			p = &mqttsn.Encapsulated{NodeID: d.nodeID, Packet: p}
		}
		b, err := mqttsn.Encode(p)
		d.r.must(b, err)
		d.r.must(d.socket.WriteTo(b, d.to))
	}
}

// receive returns the next packet, or nil if none comes in time. Behind a forwarder it skips the packets for
// other wireless nodes.
func (d *rawDevice) receive(limit time.Duration) mqttsn.Packet {
	d.r.t.Helper()
	d.r.must(nil, d.socket.SetReadDeadline(time.Now().Add(limit)))
	for {
		buf := make([]byte, 2048)
		n, _, err := d.socket.ReadFrom(buf)
		if err != nil {
			return nil
		}
		p, err := mqttsn.Decode(buf[:n])
		d.r.must(p, err)
		outer, wrapped := p.(*mqttsn.Encapsulated)
		switch {
		case wrapped != (d.nodeID != nil):
			d.r.t.Fatalf("%s with node ID %x has received %s", d.id, d.nodeID, p.Type())
		case !wrapped:
			return p
		case slices.Equal(outer.NodeID, d.nodeID):
			return outer.Packet
		}
	}
}

// nextPacket returns the next packet, which must have the type P. It skips packets of the types repeated.
func nextPacket[P mqttsn.Packet](d *rawDevice, repeated ...mqttsn.Type) P {
	d.r.t.Helper()
	p := d.receive(answerLimit)
	for p != nil && slices.Contains(repeated, p.Type()) {
		p = d.receive(answerLimit)
	}
	got, ok := p.(P)
	if !ok {
		d.r.t.Fatalf("%s has received %T%+v, want %T", d.id, p, p, got)
	}
	return got
}

// ask sends a request, and checks the answer.
func (d *rawDevice) ask(request, want mqttsn.Packet) {
	d.r.t.Helper()
	d.send(request)
	d.expect(want)
}

func (d *rawDevice) expect(want mqttsn.Packet) {
	d.r.t.Helper()
	if got := d.receive(answerLimit); !reflect.DeepEqual(got, want) {
		d.r.t.Fatalf("%s has received %T%+v, want %T%+v", d.id, got, got, want, want)
	}
}

func (d *rawDevice) expectNothing() {
	d.r.t.Helper()
	if p := d.receive(quietTime); p != nil {
		d.r.t.Fatalf("%s has received %T%+v, want nothing", d.id, p, p)
	}
}

func (d *rawDevice) nextID() uint16 {
	d.msgID++
	return d.msgID
}

func (d *rawDevice) connectPacket(clean bool) *mqttsn.Connect {
	return &mqttsn.Connect{CleanSession: clean, ProtocolID: mqttsn.ProtocolID, Duration: 600, ClientID: d.id}
}

// insist repeats a request until it has an answer, which it checks. Nodes answer a failover with silence.
func (d *rawDevice) insist(request, want mqttsn.Packet) {
	d.r.t.Helper()
	for range 10 {
		d.send(request)
		if got := d.receive(answerLimit); got != nil {
			if !reflect.DeepEqual(got, want) {
				d.r.t.Fatalf("%s has received %T%+v, want %T%+v", d.id, got, got, want, want)
			}
			return
		}
	}
	d.r.t.Fatalf("%s has received no answer to %s", d.id, request.Type())
}

func (d *rawDevice) connect(clean bool) {
	d.r.t.Helper()
	d.insist(d.connectPacket(clean), &mqttsn.Connack{})
}

// connectWithWill connects with a persistent session, and the will will/ID=gone.
func (d *rawDevice) connectWithWill(keepAliveS uint16) {
	d.r.t.Helper()
	cn := d.connectPacket(false)
	cn.Will, cn.Duration = true, keepAliveS
	d.ask(cn, &mqttsn.WillTopicReq{})
	d.ask(&mqttsn.WillTopic{QoS: 1, Topic: "will/" + d.id}, &mqttsn.WillMsgReq{})
	d.ask(&mqttsn.WillMsg{Data: []byte("gone")}, &mqttsn.Connack{})
}

func (d *rawDevice) register(topic string) uint16 {
	d.r.t.Helper()
	d.send(&mqttsn.Register{MsgID: d.nextID(), TopicName: topic})
	ack := nextPacket[*mqttsn.Regack](d)
	if ack.Code != mqttsn.Accepted || ack.TopicID == 0 || ack.MsgID != d.msgID {
		d.r.t.Fatalf("REGACK for %s: %+v", topic, ack)
	}
	return ack.TopicID
}

// subscribe subscribes with QoS 1, and returns the topic ID in the SUBACK.
func (d *rawDevice) subscribe(filter string) uint16 {
	d.r.t.Helper()
	d.send(&mqttsn.Subscribe{QoS: 1, MsgID: d.nextID(), TopicName: filter})
	ack := nextPacket[*mqttsn.Suback](d)
	if ack.Code != mqttsn.Accepted || ack.QoS != 1 || ack.MsgID != d.msgID {
		d.r.t.Fatalf("SUBACK for %s: %+v", filter, ack)
	}
	return ack.TopicID
}

func (d *rawDevice) publish(id uint16, payload string) {
	d.r.t.Helper()
	d.send(&mqttsn.Publish{QoS: 1, TopicID: id, MsgID: d.nextID(), Data: []byte(payload)})
	d.expect(&mqttsn.Puback{TopicID: id, MsgID: d.msgID})
}

func (d *rawDevice) sleep(seconds uint16) {
	d.r.t.Helper()
	d.ask(&mqttsn.Disconnect{Duration: seconds}, &mqttsn.Disconnect{})
}

func (d *rawDevice) ping() *mqttsn.Pingreq { return &mqttsn.Pingreq{ClientID: d.id} }

// expectRegister expects the broker's REGISTER, and accepts it after checking that nothing follows it.
func (d *rawDevice) expectRegister(topic string) uint16 {
	d.r.t.Helper()
	p := nextPacket[*mqttsn.Register](d)
	if p.TopicName != topic || p.TopicID == 0 {
		d.r.t.Fatalf("REGISTER %+v, want %s", p, topic)
	}
	d.expectNothing()
	d.send(&mqttsn.Regack{TopicID: p.TopicID, MsgID: p.MsgID})
	return p.TopicID
}

// expectPublish expects a message with QoS 1, and acknowledges it after checking that nothing follows it.
func (d *rawDevice) expectPublish(id uint16, payload string) {
	d.r.t.Helper()
	p := nextPacket[*mqttsn.Publish](d)
	if p.TopicID != id || p.QoS != 1 || string(p.Data) != payload {
		d.r.t.Fatalf("PUBLISH %+v, want %q on topic ID %d", p, payload, id)
	}
	d.expectNothing()
	d.send(&mqttsn.Puback{TopicID: id, MsgID: p.MsgID})
}

// wake wakes, and expects just these messages before the PINGRESP.
func (d *rawDevice) wake(id uint16, payloads ...string) {
	d.r.t.Helper()
	d.send(d.ping())
	for _, payload := range payloads {
		d.expectPublish(id, payload)
	}
	d.expect(&mqttsn.Pingresp{})
}

// sleeper connects with a will, subscribes to cmd/ID and goes to sleep. It returns the ID of that topic.
func (r *deviceRun) sleeper(id string, m *machine, seconds uint16) (*rawDevice, uint16) {
	r.t.Helper()
	d := r.device(id, m)
	d.connectWithWill(600)
	topic := d.subscribe("cmd/" + id)
	d.sleep(seconds)
	return d, topic
}
