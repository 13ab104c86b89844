package datagram

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pion/dtls/v3"
	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/goleak"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/flotilla-mqtt/flotilla/transport"
	"github.com/flotilla-mqtt/flotilla/transport/transporttest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// keyOf is the key that a user has at first.
func keyOf(user string) []byte { return []byte("secret of " + user) }

// site is a port on an in-memory network, and its handler. The handler echoes each datagram, and calls Hold
// for "connect" and Release for "disconnect".
type site struct {
	t        testing.TB
	hub      *transporttest.Hub
	base     *transport.PacketPort
	port     *Port
	registry *prometheus.Registry
	logs     *observer.ObservedLogs
	owned    []io.Closer

	mu       sync.Mutex
	keys     map[string]Credential
	received []string
	last     Link
	closed   []Link
	failures []string
}

func withKeys(cfg *transport.ClientConfig) { cfg.PSK = transport.PSKUser }

// bubble runs a test in simulated time.
func bubble(t *testing.T, edit func(*transport.ClientConfig), test func(*site)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(openSite(t, limits{hellos: maxHellos, idle: maxIdle}, edit)) })
}

func openSite(t testing.TB, bounds limits, edit func(*transport.ClientConfig)) *site {
	t.Helper()
	s := &site{t: t, hub: transporttest.NewHub(), registry: prometheus.NewRegistry(), keys: map[string]Credential{}}
	for _, user := range []string{"pump", "valve", "meter"} {
		s.keys[user] = Credential{Key: keyOf(user), Proven: "user " + user, Serial: 1}
	}
	core, logs := observer.New(zap.InfoLevel)
	cfg := transport.ClientConfig{
		Protocol: transport.ProtocolSN, Network: s.hub.Node("node"), Addr: ":8885",
		Registerer: s.registry, Logger: zap.New(core),
	}
	if edit != nil {
		edit(&cfg)
	}
	var err error
	s.logs = logs
	s.base, err = transport.OpenPacketPort(cfg)
	must(t, err)
	s.port, err = open(s.base, s, s.key, bounds)
	must(t, err)
	t.Cleanup(func() {
		must(t, s.port.Close())
		for _, c := range s.owned {
			_ = c.Close() // many are closed already
		}
	})
	return s
}

func (s *site) key(identity string) (Credential, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c, ok := s.keys[identity]
	return c, ok
}

func (s *site) Receive(l Link, datagram []byte) {
	s.mu.Lock()
	s.received, s.last = append(s.received, string(datagram)), l
	s.mu.Unlock()
	switch string(datagram) {
	case "connect":
		l.Hold()
	case "disconnect":
		l.Release()
	}
	_ = l.Send(datagram) // the tests miss the echo
}

func (s *site) Closed(l Link) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = append(s.closed, l)
}

func (s *site) LoginFailed(_ netip.AddrPort, identity string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failures = append(s.failures, identity)
}

// pass lets simulated time pass, and everything happen that is due then.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (s *site) wantClosed(want ...Link) {
	s.t.Helper()
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.closed, want) {
		s.t.Fatalf("%d associations have ended, want %d, or they are the wrong ones", len(s.closed), len(want))
	}
}

func (s *site) wantReceived(want ...string) {
	s.t.Helper()
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.received, want) {
		s.t.Fatalf("the handler has received %.40q, want %.40q", s.received, want)
	}
}

// metric sums the series of a counter or gauge that have a label with this value, or all series for "".
func (s *site) metric(name, label string) (sum int) {
	families, err := s.registry.Gather()
	must(s.t, err)
	for _, family := range families {
		for _, m := range family.GetMetric() {
			match := label == ""
			for _, pair := range m.GetLabel() {
				match = match || pair.GetValue() == label
			}
			if match && family.GetName() == name {
				sum += int(m.GetCounter().GetValue() + m.GetGauge().GetValue())
			}
		}
	}
	return sum
}

func (s *site) wantDropped(reason string, want int) {
	s.t.Helper()
	synctest.Wait()
	if got := s.metric("flotilla_datagrams_dropped_total", reason); got != want {
		s.t.Fatalf("%d datagrams were dropped as %q, want %d", got, reason, want)
	}
}

// associations returns how many associations the table has, in any stage.
func (s *site) associations() int {
	s.port.table.mu.Lock()
	defer s.port.table.mu.Unlock()
	return len(s.port.table.all)
}

func (s *site) socket(host, addr string) *transporttest.PacketConn {
	s.t.Helper()
	c, err := s.hub.Node(host).ListenPacket(addr)
	must(s.t, err)
	s.owned = append(s.owned, c)
	return c.(*transporttest.PacketConn)
}

// dial connects with Dial, which asks for a connection ID.
func (s *site) dial(socket net.PacketConn, cfg DialConfig) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	cfg.Socket, cfg.Remote = socket, s.base.Addr()
	c, err := Dial(ctx, "broker.example:8885", cfg)
	if err == nil {
		s.owned = append(s.owned, c)
	}
	return c, err
}

func (s *site) login(socket net.PacketConn, user string) net.Conn {
	s.t.Helper()
	c, err := s.dial(socket, DialConfig{PSKIdentity: user, PSK: keyOf(user)})
	must(s.t, err)
	return c
}

// loginWith connects a client that knows one cipher suite, and no connection IDs.
func (s *site) loginWith(socket net.PacketConn, user string, suite dtls.CipherSuiteID) net.Conn {
	s.t.Helper()
	c, err := dtls.ClientWithOptions(socket, s.base.Addr(), dtls.WithCipherSuites(suite), dtls.WithLoggerFactory(newSilence()),
		dtls.WithPSKIdentityHint([]byte(user)), dtls.WithPSK(func([]byte) ([]byte, error) { return keyOf(user), nil }))
	must(s.t, err)
	s.owned = append(s.owned, c)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	must(s.t, c.HandshakeContext(ctx))
	return c
}

// read returns the next datagram, waiting for up to patience.
func read(c net.Conn, patience time.Duration) (string, error) {
	if err := c.SetReadDeadline(time.Now().Add(patience)); err != nil {
		return "", err
	}
	buf := make([]byte, 1<<16)
	n, err := c.Read(buf)
	return string(buf[:n]), err
}

func ask(c net.Conn, text string) error {
	if _, err := c.Write([]byte(text)); err != nil {
		return err
	}
	got, err := read(c, time.Minute)
	if err == nil && got != text {
		err = errors.New("the echo of " + text + " is " + got)
	}
	return err
}

// echo sends a datagram, awaits its echo, and returns the link that it has arrived on.
func (s *site) echo(c net.Conn, text string) Link {
	s.t.Helper()
	must(s.t, ask(c, text))
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last
}

// wiretap records the datagrams of one direction.
type wiretap struct {
	mu   sync.Mutex
	seen [][]byte
}

func (s *site) tap(from, to string) *wiretap {
	w := &wiretap{}
	s.hub.FilterDatagrams(from, to, func(p []byte) int {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.seen = append(w.seen, bytes.Clone(p))
		return 1
	})
	return w
}

func (w *wiretap) all() [][]byte {
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.seen)
}

func (w *wiretap) last() []byte {
	all := w.all()
	return all[len(all)-1]
}

func (w *wiretap) bytes() int { return len(slices.Concat(w.all()...)) }

// inject sends raw datagrams to the port, and waits until each has had its effect.
func (s *site) inject(socket net.PacketConn, datagrams ...[]byte) {
	s.t.Helper()
	for _, d := range datagrams {
		_, err := socket.WriteTo(d, s.base.Addr())
		must(s.t, err)
		synctest.Wait()
	}
}
