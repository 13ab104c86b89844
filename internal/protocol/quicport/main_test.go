package quicport

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"log"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/quic-go/quic-go"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
	"github.com/flotilla-mqtt/flotilla/transport/transporttest"
)

// TestMain fails if quic-go has printed anything. It warns once per process about a socket like the simulated one.
func TestMain(m *testing.M) {
	var printed bytes.Buffer
	log.SetOutput(&printed)
	code := m.Run()
	if printed.Len() > 0 {
		fmt.Printf("FAIL: the standard logger has printed %q\n", &printed)
		code = 1
	}
	os.Exit(code)
}

// oneWay is the delay between the broker and its clients.
const oneWay = 50 * time.Millisecond

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func check(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// authority is a CA whose files are in dir.
type authority struct {
	dir    string
	signer *testkit.Cert
	serial int64
}

func newAuthority(tb testing.TB) *authority {
	a := &authority{dir: tb.TempDir()}
	ca := testkit.CA("ca")
	ca.NotAfter = time.Now().AddDate(1, 0, 0)
	a.signer = testkit.Issue(tb, ca, nil)
	broker := a.issue("broker")
	a.write(tb, "ca.pem", "CERTIFICATE", a.signer.Leaf.Raw)
	a.write(tb, "broker.pem", "CERTIFICATE", broker.Certificate[0])
	a.write(tb, "broker.key", "PRIVATE KEY", must(x509.MarshalPKCS8PrivateKey(broker.PrivateKey)))
	a.revoke(tb)
	return a
}

func (a *authority) path(name string) string { return filepath.Join(a.dir, name) }

func (a *authority) write(tb testing.TB, name, kind string, der []byte) {
	check(tb, os.WriteFile(a.path(name), pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600))
}

// issue returns a certificate.
func (a *authority) issue(name string) tls.Certificate {
	a.serial++
	cert := &x509.Certificate{
		SerialNumber: big.NewInt(a.serial), Subject: pkix.Name{CommonName: name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
		DNSNames: []string{name, "acme." + name}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	return must(testkit.NewCert(cert, a.signer, nil)).TLS()
}

func (a *authority) revoke(tb testing.TB, certs ...tls.Certificate) {
	list := &x509.RevocationList{
		Number: big.NewInt(a.serial), ThisUpdate: time.Now(), NextUpdate: time.Now().AddDate(1, 0, 0),
	}
	for _, c := range certs {
		entry := x509.RevocationListEntry{SerialNumber: c.Leaf.SerialNumber, RevocationTime: time.Now()}
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, entry)
	}
	der := must(x509.CreateRevocationList(rand.Reader, list, a.signer.Leaf, a.signer.Key))
	a.write(tb, "ca.crl", "X509 CRL", der)
}

func (a *authority) clientTLS() *tls.Config {
	cfg := &tls.Config{MinVersion: tls.VersionTLS13, ServerName: "broker", NextProtos: []string{ALPN}}
	cfg.RootCAs = x509.NewCertPool()
	cfg.RootCAs.AddCert(a.signer.Leaf)
	return cfg
}

// rig is a session server behind a QUIC port on the host "broker" of a simulated network.
type rig struct {
	tb      testing.TB
	hub     *transporttest.Hub
	ca      *authority
	reg     *prometheus.Registry
	cfg     transport.ClientConfig
	session session.Config
	cluster *sessiontest.Cluster
	node    *sessiontest.Node
	base    *transport.PacketPort
	port    *Port

	mu    sync.Mutex
	conns []*Conn // in the order of Accept
}

// simulate runs a test in simulated time. configure may be nil.
func simulate(t *testing.T, configure func(*rig), test func(*testing.T, *rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, newRig(t, configure)) })
}

func newRig(tb testing.TB, configure func(*rig)) *rig {
	r := &rig{
		tb: tb, hub: transporttest.NewHub(), ca: newAuthority(tb), reg: prometheus.NewRegistry(),
		session: session.DefaultConfig(), cluster: sessiontest.New(),
	}
	r.cfg = transport.ClientConfig{
		Protocol: transport.ProtocolQUIC, Network: r.hub.Node("broker"), Addr: "broker:14567", Registerer: r.reg,
		TLSFiles: &transport.TLSFiles{Cert: r.ca.path("broker.pem"), Key: r.ca.path("broker.key")},
	}
	if configure != nil {
		configure(r)
	}
	r.node = r.cluster.AddNode(r.session, zap.NewNop(), r.reg)
	r.open()
	tb.Cleanup(func() {
		check(tb, r.node.Server.Stop(context.Background()))
		r.close()
		r.cluster.Close()
	})
	return r
}

func (r *rig) open() {
	r.base = must(transport.OpenPacketPort(r.cfg))
	port := must(Open(r.base))
	r.port = port
	go func() {
		for {
			c, err := port.Accept()
			if err != nil {
				return
			}
			r.mu.Lock()
			r.conns = append(r.conns, c)
			r.mu.Unlock()
			r.node.Server.Serve(c, session.Meta{
				Listener: c.Listener(), Transport: c.Transport(),
				CommonName: c.CommonName(), CertifiedName: c.CertifiedName(),
			})
		}
	}()
}

func (r *rig) close() {
	check(r.tb, r.port.Close())
	check(r.tb, r.base.Close())
}

// accepted returns the server's side of all connections so far.
func (r *rig) accepted() []*Conn {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.conns
}

// metric returns the sum of the series of a counter or gauge that have a label with this value.
func (r *rig) metric(name, labelValue string) (sum int) {
	for _, family := range must(r.reg.Gather()) {
		for _, m := range family.GetMetric() {
			for _, label := range m.GetLabel() {
				if family.GetName() == name && label.GetValue() == labelValue {
					sum += int(m.GetCounter().GetValue() + m.GetGauge().GetValue())
				}
			}
		}
	}
	return sum
}

func (r *rig) rejected(reason string) int {
	return r.metric("flotilla_listener_rejected_total", reason)
}
func (r *rig) dropped(reason string) int { return r.metric("flotilla_datagrams_dropped_total", reason) }
func (r *rig) pending() int              { return r.metric("flotilla_listener_pending", Transport) }

// socket returns a client's socket on a host, and the broker's address.
func (r *rig) socket(host string) (*transporttest.PacketConn, net.Addr) {
	r.hub.SetDelay(host, "broker", oneWay, 0)
	r.hub.SetDelay("broker", host, oneWay, 0)
	node := r.hub.Node(host)
	return must(node.ListenPacket(":0")).(*transporttest.PacketConn), must(node.ResolveUDP("broker:14567"))
}

// endpoint returns a quic-go client on the host "device", which the end of the test closes.
func (r *rig) endpoint() (*quic.Transport, net.Addr) {
	socket, broker := r.socket("device")
	endpoint := &quic.Transport{Conn: socket}
	r.tb.Cleanup(func() {
		_ = endpoint.Close()
		_ = socket.Close()
	})
	return endpoint, broker
}

// device is a client with the defaults of quic-go: an idle timeout of 30 s, and no QUIC keep alive. It speaks on its
// control stream.
type device struct {
	*sessiontest.Client
	tb     testing.TB
	qc     *quic.Conn
	socket *transporttest.PacketConn
}

func (r *rig) handshake(cfg *tls.Config) (*device, error) {
	endpoint, broker := r.endpoint()
	qc, err := endpoint.Dial(r.tb.Context(), broker, cfg, nil)
	if err != nil {
		return nil, err
	}
	d := &device{tb: r.tb, qc: qc, socket: endpoint.Conn.(*transporttest.PacketConn)}
	d.Client = d.open()
	return d, nil
}

func (r *rig) dial() *device {
	r.tb.Helper()
	d, err := r.handshake(r.ca.clientTLS())
	check(r.tb, err)
	return d
}

func (r *rig) connect(p *mqtt.Connect) *device {
	r.tb.Helper()
	d := r.dial()
	d.Connect(r.tb, p)
	return d
}

// local returns a client that is connected to the session server without QUIC.
func (r *rig) local(id string) *sessiontest.Client {
	c := r.node.DialPipe(mqtt.V5, 1<<20)
	c.Connect(r.tb, &mqtt.Connect{ClientID: id, CleanStart: true})
	return c
}

// open opens a stream, and waits while the server allows no more.
func (d *device) open() *sessiontest.Client {
	d.tb.Helper()
	ctx, cancel := context.WithTimeout(d.tb.Context(), time.Minute)
	defer cancel()
	s, err := d.qc.OpenStreamSync(ctx)
	check(d.tb, err)
	return sessiontest.NewClient(streamConn{s, d.qc}, mqtt.V5)
}

// closedBy waits for the end of the connection, and returns its cause.
func (d *device) closedBy() error {
	d.tb.Helper()
	select {
	case <-d.qc.Context().Done():
	case <-time.After(20 * time.Second): // less than the idle timeout
		d.tb.Fatal("the connection is still open")
	}
	return context.Cause(d.qc.Context())
}

type streamConn struct {
	*quic.Stream
	qc *quic.Conn
}

func (c streamConn) LocalAddr() net.Addr  { return c.qc.LocalAddr() }
func (c streamConn) RemoteAddr() net.Addr { return c.qc.RemoteAddr() }

func publish(topic, payload string, qos byte, id uint16) *mqtt.Publish {
	return &mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload), QoS: qos, PacketID: id}
}

func encode(p mqtt.Packet) []byte { return must(mqtt.Append(nil, mqtt.V5, p)) }

// ping shows that the connection is open, and that nothing else has arrived on the stream.
func ping(tb testing.TB, c *sessiontest.Client) {
	tb.Helper()
	c.MustSend(tb, &mqtt.Pingreq{})
	sessiontest.Expect[*mqtt.Pingresp](tb, c)
}
