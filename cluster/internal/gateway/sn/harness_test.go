package sn

import (
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/datagram"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
	"github.com/flotilla-mqtt/flotilla/transport/transporttest"
)

const (
	// retry is the default of sn.retry.
	retry = 10 * time.Second
	// first is the message ID of a session's first queued message.
	first = 2
)

// denySecrets forbids the topics that begin with "secret".
type denySecrets struct{}

func (denySecrets) MayPublish(_ *session.Identity, topic []byte, _ byte, _ bool) bool {
	return !bytes.HasPrefix(topic, []byte("secret"))
}

func (denySecrets) MaySubscribe(_ *session.Identity, filter string, _ byte) bool {
	return !strings.HasPrefix(filter, "secret")
}

func (denySecrets) MayReceive(*session.Identity, []byte) bool { return true }

// world is a gateway on a session server with an in-memory cluster.
type world struct {
	tb      testing.TB
	cl      *sessiontest.Cluster
	node    *sessiontest.Node
	port    *transport.PacketPort
	g       *Gateway
	reg     *prometheus.Registry
	errors  *observer.ObservedLogs
	watcher *sessiontest.Client
	links   uint16
}

type option func(*transport.ClientConfig, *session.Config)

func withSN(sn transport.SNConfig) option {
	return func(port *transport.ClientConfig, _ *session.Config) { port.SN = sn }
}

func withAdmission(cfg transport.AdmissionConfig) option {
	return func(port *transport.ClientConfig, _ *session.Config) { port.Admission = transport.NewAdmission(cfg) }
}

func newWorld(tb testing.TB, options ...option) *world {
	tb.Helper()
	core, logs := observer.New(zap.ErrorLevel)
	w := &world{tb: tb, cl: sessiontest.New(), reg: prometheus.NewRegistry(), errors: logs}
	server := session.DefaultConfig()
	server.Authorizer = denySecrets{}
	port := transport.ClientConfig{
		Name: "sn", Protocol: transport.ProtocolSN, Network: transporttest.NewHub().Node("n1"), Addr: ":1884",
		Registerer: w.reg, Logger: zap.New(core),
	}
	for _, change := range options {
		change(&port, &server)
	}
	var err error
	if w.port, err = transport.OpenPacketPort(port); err != nil {
		tb.Fatal(err)
	}
	w.node = w.cl.AddNode(server, zap.New(core), w.reg)
	w.g = New(Config{Port: w.port, Server: w.node.Server})
	w.cl.SetPredefined("", 7, "up/fixed")
	w.cl.SetPredefined("", 8, "down/a")
	return w
}

// run runs a test in simulated time. An MQTT client watches the topics up/#, will/# and ab.
func run(t *testing.T, test func(*world), options ...option) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, options...)
		defer w.close()
		w.watcher = w.node.Dial(mqtt.V5)
		w.watcher.Connect(t, &mqtt.Connect{ClientID: "watcher", CleanStart: true})
		w.watcher.Subscribe(t, 0, "up/#", "will/#", "ab")
		test(w)
	})
}

func (w *world) close() {
	w.cl.ReleaseAll()
	if err := w.node.Server.Stop(context.Background()); err != nil {
		w.tb.Error(err)
	}
	w.g.Close()
	w.cl.Close()
	if err := w.port.Close(); err != nil {
		w.tb.Error(err)
	}
	for _, entry := range w.errors.All() {
		w.tb.Errorf("logged %q %v", entry.Message, entry.ContextMap())
	}
	if len(w.g.devices) != 0 || len(w.g.forwarded) != 0 {
		w.tb.Errorf("%d devices and %d forwarders are left after Close", len(w.g.devices), len(w.g.forwarded))
	}
}

func (w *world) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// hold keeps commits back until release.
func (w *world) hold() { w.cl.Set(func(f *sessiontest.Faults) { f.Hold = true }) }

func (w *world) release() {
	w.cl.ReleaseAll()
	synctest.Wait()
}

func (w *world) setUnavailable(on bool) { w.cl.Set(func(f *sessiontest.Faults) { f.Unavailable = on }) }

// publish publishes a message from elsewhere in the cluster.
func (w *world) publish(topic, payload string, qos byte) {
	w.cl.Publish(command.Message{Topic: []byte(topic), Payload: []byte(payload), QoS: qos})
	synctest.Wait()
}

// watched checks the messages that the watcher has received since the last call, each as "topic=payload".
func (w *world) watched(want ...string) {
	w.tb.Helper()
	var got []string
	for {
		p, err := w.watcher.RecvWithin(time.Microsecond)
		if err != nil {
			break
		}
		if m, ok := p.(*mqtt.Publish); ok {
			got = append(got, string(m.Topic)+"="+string(m.Payload))
		}
	}
	if !slices.Equal(got, want) {
		w.tb.Fatalf("the watcher received %q, want %q", got, want)
	}
}

func (w *world) session(clientID string) sessiontest.SessionInfo {
	w.tb.Helper()
	s, ok := w.cl.Session(clientID)
	if !ok {
		w.tb.Fatalf("%s has no session", clientID)
	}
	return s
}

func (w *world) entries() int {
	w.g.mu.Lock()
	defer w.g.mu.Unlock()
	return len(w.g.devices)
}

// counter returns the sum of a counter's series that have a reason, or of all if that is empty.
func (w *world) counter(name, reason string) (sum int) {
	families, err := w.reg.Gather()
	if err != nil {
		w.tb.Fatal(err)
	}
	for _, family := range families {
		if family.GetName() != name {
			continue
		}
		for _, m := range family.GetMetric() {
			matches := reason == ""
			for _, label := range m.GetLabel() {
				matches = matches || label.GetName() == "reason" && label.GetValue() == reason
			}
			if matches {
				sum += int(m.GetCounter().GetValue())
			}
		}
	}
	return sum
}

func (w *world) wantDatagramDrops(reason string, want int) {
	w.tb.Helper()
	equal(w.tb, "datagrams dropped as "+reason, w.counter("flotilla_datagrams_dropped_total", reason), want)
}

func (w *world) wantMessageDrops(reason session.DeviceDrop, want int) {
	w.tb.Helper()
	equal(w.tb, "messages dropped as "+string(reason), w.counter("flotilla_messages_dropped_total", string(reason)), want)
}

func equal[T comparable](tb testing.TB, what string, got, want T) {
	tb.Helper()
	if got != want {
		tb.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

// link is a datagram.Link whose other end the test scripts.
type link struct {
	w        *world
	key      datagram.Key
	identity datagram.Identity

	mu     sync.Mutex
	remote netip.AddrPort
	sent   [][]byte
	holds  int
	kept   time.Duration
	err    error // makes Send fail
}

// dial returns a plain link from a new address.
func (w *world) dial() *link {
	w.links++
	remote := netip.AddrPortFrom(netip.MustParseAddr("10.0.0.1"), w.links)
	return &link{w: w, key: datagram.Key{Remote: remote}, remote: remote}
}

func (w *world) dialDTLS() *link {
	l := w.dial()
	l.key = datagram.Key{Association: uint64(w.links)}
	return l
}

func (l *link) locked(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

func (l *link) Key() datagram.Key           { return l.key }
func (l *link) Local() netip.AddrPort       { return netip.MustParseAddrPort("10.0.0.2:1884") }
func (l *link) Identity() datagram.Identity { return l.identity }
func (l *link) Hold()                       { l.locked(func() { l.holds++ }) }
func (l *link) Release()                    { l.locked(func() { l.holds-- }) }
func (l *link) Keep(d time.Duration)        { l.locked(func() { l.kept = d }) }
func (l *link) Close()                      { l.w.tb.Error("the gateway closed a link") }

func (l *link) Remote() (remote netip.AddrPort) {
	l.locked(func() { remote = l.remote })
	return remote
}

func (l *link) Transport() string {
	if l.key.Association != 0 {
		return datagram.TransportDTLS
	}
	return datagram.TransportPlain
}

func (l *link) Overhead() int { return min(int(l.key.Association), 1) * 30 }

func (l *link) Send(data []byte) (err error) {
	l.locked(func() {
		if err = l.err; err == nil {
			l.sent = append(l.sent, bytes.Clone(data))
		}
	})
	return err
}

func (l *link) encode(p mqttsn.Packet) []byte {
	l.w.tb.Helper()
	data, err := mqttsn.Encode(p)
	if err != nil {
		l.w.tb.Fatal(err)
	}
	return data
}

// send sends packets to the gateway, and lets it settle after each.
func (l *link) send(packets ...mqttsn.Packet) {
	l.w.tb.Helper()
	for _, p := range packets {
		l.w.g.Receive(l, l.encode(p))
		synctest.Wait()
	}
}

// take returns the datagrams that the gateway has sent since the last call.
func (l *link) take() (sent [][]byte) {
	l.locked(func() { sent, l.sent = l.sent, nil })
	return sent
}

// expect checks that the gateway has sent exactly these packets since the last call.
func (l *link) expect(packets ...mqttsn.Packet) {
	l.w.tb.Helper()
	var want [][]byte
	for _, p := range packets {
		want = append(want, l.encode(p))
	}
	if got := l.take(); !slices.EqualFunc(got, want, bytes.Equal) {
		l.w.tb.Fatalf("the gateway sent %s, want %s", describe(got), describe(want))
	}
}

// ask sends a packet and expects the answers.
func (l *link) ask(p mqttsn.Packet, answers ...mqttsn.Packet) {
	l.w.tb.Helper()
	l.send(p)
	l.expect(answers...)
}

func describe(datagrams [][]byte) string {
	var parts []string
	for _, data := range datagrams {
		p, err := mqttsn.Decode(data)
		if e, ok := p.(*mqttsn.Encapsulated); ok {
			p = e.Packet
		}
		if err != nil {
			return err.Error()
		}
		parts = append(parts, fmt.Sprintf("%s%+v", p.Type(), p))
	}
	return "[" + strings.Join(parts, ", ") + "]"
}

func hello(clientID string) *mqttsn.Connect {
	return &mqttsn.Connect{ProtocolID: mqttsn.ProtocolID, ClientID: clientID}
}

func helloWithWill(clientID string, keepAliveS uint16) *mqttsn.Connect {
	p := hello(clientID)
	p.Will, p.Duration = true, keepAliveS
	return p
}

// connect returns the link of a connected device with a persistent session and no keep alive.
func (w *world) connect(clientID string) *link {
	w.tb.Helper()
	l := w.dial()
	l.ask(hello(clientID), &mqttsn.Connack{})
	return l
}

// connectWithWill connects a device whose will is will/CLIENTID=gone.
func (l *link) connectWithWill(clientID string, keepAliveS uint16) *link {
	l.w.tb.Helper()
	l.ask(helloWithWill(clientID, keepAliveS), &mqttsn.WillTopicReq{})
	l.ask(&mqttsn.WillTopic{Topic: "will/" + clientID}, &mqttsn.WillMsgReq{})
	l.ask(&mqttsn.WillMsg{Data: []byte("gone")}, &mqttsn.Connack{})
	return l
}

func (l *link) register(topic string, id uint16) {
	l.w.tb.Helper()
	l.ask(&mqttsn.Register{MsgID: 90, TopicName: topic}, &mqttsn.Regack{TopicID: id, MsgID: 90})
}

func (l *link) subscribe(filter string, qos mqttsn.QoS, id uint16) {
	l.w.tb.Helper()
	l.ask(&mqttsn.Subscribe{MsgID: 91, QoS: qos, TopicName: filter}, &mqttsn.Suback{QoS: qos, TopicID: id, MsgID: 91})
}

func (l *link) sleep(seconds uint16) {
	l.w.tb.Helper()
	l.ask(&mqttsn.Disconnect{Duration: seconds}, &mqttsn.Disconnect{})
}

// message returns a PUBLISH with a normal topic ID.
func message(topicID uint16, qos mqttsn.QoS, msgID uint16, payload string) *mqttsn.Publish {
	return &mqttsn.Publish{TopicID: topicID, QoS: qos, MsgID: msgID, Data: []byte(payload)}
}

func as(t mqttsn.TopicType, p *mqttsn.Publish) *mqttsn.Publish {
	p.TopicType = t
	return p
}

func dup(p *mqttsn.Publish) *mqttsn.Publish {
	again := *p
	again.Dup = true
	return &again
}

// introduction returns the gateway's REGISTER for a topic.
func introduction(id uint16, topic string) *mqttsn.Register {
	return &mqttsn.Register{TopicID: id, MsgID: id, TopicName: topic}
}

func shortID(name string) uint16 {
	id, _ := mqttsn.ShortID(name)
	return id
}
