package listener

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/kafka"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/auth"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// handshakeBytes is what the layers below MQTT may add to a CONNECT: PROXY header, TLS and WebSocket.
const handshakeBytes = 64 << 10

// Ports are the client ports of a node.
type Ports struct {
	*local.Node
	server    *session.Server
	kafka     *kafka.Server // nil without a Kafka listener
	admission *transport.Admission
	// oldAccess reports whether every website may use a listener that needs no login.
	oldAccess func() bool
	// ports begins with the ports of MQTTAddr and MQTTSAddr. A port that is off is nil.
	ports []port
	// networks has the network of each port, in the same order.
	networks []*portNetwork
	// resetKey is the root of the QUIC ports' stateless reset keys, or nil until one needs it.
	resetKey []byte
}

// port is a bound listener of any protocol.
type port interface {
	// serve passes clients to the session server. It may return early if the port has goroutines of its own.
	serve()
	Addr() net.Addr
	ReloadTLS() error
	CRLExpired() (since time.Time, expired bool)
	CRLOverdue() time.Time
	CertificateExpiry() time.Time
	Close() error
}

// Open binds all client ports. Their connections go to server, from AcceptAll on. oldAccess reports whether the
// cluster keeps the access that it had before its upgrade.
func Open(node *local.Node, server *session.Server, oldAccess func() bool) (*Ports, error) {
	ps := &Ports{Node: node, server: server, admission: newAdmission(node), oldAccess: oldAccess}
	ps.FitShards(node.Cfg.Settings.Shards)
	if err := ps.bind(); err != nil {
		ps.Close()
		return nil, err
	}
	return ps, nil
}

func (ps *Ports) bind() error {
	base := transport.ClientConfig{
		Network: ps.Cfg.Network, HandshakeTimeout: ps.Cfg.Session.ConnectTimeout, Admission: ps.admission,
		PreConnectMax: session.MaxConnect + handshakeBytes, Logger: ps.Log, Registerer: ps.Cfg.Registerer,
	}
	plain := base
	plain.Addr, plain.Name, plain.WebSocketPath, plain.Origins = ps.Cfg.MQTTAddr, "mqtt", ps.Cfg.WebSocketPath, ps.Cfg.WebSocketOrigins
	plain.WebSocketExtraPaths = ps.Cfg.WebSocketExtraPaths
	secure := plain
	secure.Addr, secure.Name, secure.TLS, secure.TLSFiles = ps.Cfg.MQTTSAddr, "mqtts", ps.Cfg.MQTTTLS, ps.Cfg.MQTTTLSFiles
	if err := ps.openClientPort(plain, "mqtt-addr"); err != nil {
		return err
	}
	if err := ps.openClientPort(secure, "mqtts-addr"); err != nil {
		return err
	}
	for _, l := range ps.Cfg.Listeners {
		l.Network, l.HandshakeTimeout, l.Admission, l.Logger, l.Registerer = base.Network, base.HandshakeTimeout, base.Admission, base.Logger, base.Registerer
		l.PreConnectMax = cmp.Or(l.PreConnectMax, base.PreConnectMax)
		if err := ps.openClientPort(l, "listener "+l.Name); err != nil {
			return err
		}
	}
	return nil
}

func (ps *Ports) openClientPort(cfg transport.ClientConfig, key string) error {
	way := &portNetwork{
		Network: cfg.Network, name: cfg.Name, lg: ps.Log, protocol: cmp.Or(cfg.Protocol, protocolTCP),
	}
	var opened port
	var err error
	switch {
	case cfg.Addr == "" || cfg.Addr == "none" || !placement.HasRole(ps.Cfg.Roles, local.RoleGateway):
	case way.protocol == protocolTCP:
		cfg.Protocol = ""
		opened, err = ps.openTCP(cfg, way)
	case way.protocol == transport.ProtocolKafka:
		opened, err = ps.openTCP(cfg, way)
	default:
		opened, err = ps.openUDP(cfg, way)
	}
	if err != nil {
		return fmt.Errorf("%w: %s: %w", local.ErrConfig, key, err)
	}
	ps.ports, ps.networks = append(ps.ports, opened), append(ps.networks, way)
	return nil
}

// tcpPort serves MQTT over TCP, TLS and WebSocket, or Kafka.
type tcpPort struct {
	*transport.ClientPort
	ps  *Ports
	way *portNetwork
}

func (ps *Ports) openTCP(cfg transport.ClientConfig, way *portNetwork) (port, error) {
	if len(cfg.Origins) == 0 {
		cfg.Origins = dashboardOrigins(cfg.Addr, ps.Cfg.AdminAddr)
	}
	if auth.NeedsNoLogin(ps.Cfg.Session.Authenticator, cfg.Name) {
		cfg.SameHostOnly = func() bool { return !ps.oldAccess() }
	}
	cfg.Network = way
	p, err := transport.OpenClientPort(cfg)
	if err != nil {
		return nil, err
	}
	way.port.Store(p)
	return &tcpPort{p, ps, way}, nil
}

func (p *tcpPort) serve() {
	for {
		conn, err := p.Accept()
		if err != nil {
			p.ps.reportDown(p, err)
			return
		}
		if proven := session.ProvenName(conn.ProxyIdentity()); p.way.protocol == transport.ProtocolKafka {
			p.ps.handOverKafka(conn, p.way, proven)
		} else {
			p.ps.handOver(conn, p.way, proven)
		}
	}
}

// newAdmission bounds the connections of all client ports together. Its bound is a little above the session
// server's, because the server can tell a client why it is refused.
func newAdmission(node *local.Node) *transport.Admission {
	cfg := &node.Cfg
	return transport.NewAdmission(transport.AdmissionConfig{
		MaxConnections: withMargin(cfg.Session.MaxConnections), PendingMax: cfg.Session.PendingConnects, ConnectRate: cfg.ConnectRate,
		Overload: node.Admission,
	})
}

func withMargin(clients int) int {
	if clients <= 0 {
		return clients
	}
	return clients + clients/50 + 16
}

// FitShards leaves file descriptors for the replicas of a cluster that has grown to a number of shards. It
// closes no connection.
func (ps *Ports) FitShards(shards int) {
	if fit := ps.Cfg.ClientsBeside; fit != nil {
		ps.admission.SetMaxSockets(withMargin(fit(shards)))
	}
}

// Throttling reports whether clients wait because of the connect rate.
func (ps *Ports) Throttling() bool { return ps.admission.Throttling() }

// AcceptAll lets clients in at every port.
func (ps *Ports) AcceptAll() {
	for i, p := range ps.ports {
		if p != nil {
			ps.networks[i].begin()
			ps.Go(p.serve)
		}
	}
}

// clientConn is a connection that carries MQTT, over TCP or QUIC.
type clientConn interface {
	net.Conn
	Listener() string
	Transport() string
	CommonName() string
	CertifiedName() string
	AcceptedAt() time.Time
}

// handOver gives a connection to the session server.
func (ps *Ports) handOver(conn clientConn, way *portNetwork, proven *session.Proven) {
	if way.shut() { // the port was shut after its socket accepted this connection
		_ = conn.Close()
		return
	}
	ps.server.Serve(conn, metaOf(conn, proven))
}

func metaOf(conn clientConn, proven *session.Proven) session.Meta {
	return session.Meta{
		Listener: conn.Listener(), Transport: conn.Transport(), Peer: conn.RemoteAddr(), Proven: proven,
		CommonName: conn.CommonName(), CertifiedName: conn.CertifiedName(), AcceptedAt: conn.AcceptedAt(),
	}
}

// reportDown logs why a port no longer accepts, unless it was closed.
func (ps *Ports) reportDown(p port, err error) {
	if !errors.Is(err, net.ErrClosed) && ps.Ctx.Err() == nil {
		ps.Log.Error("listener is down", zap.String("event", "listener.down"), zap.Stringer("addr", p.Addr()), zap.Error(err))
	}
}

// Addrs returns the addresses to which MQTTAddr and MQTTSAddr were bound, "" for a port that is off.
func (ps *Ports) Addrs() (plain, secure string) {
	if p := ps.ports[0]; p != nil {
		plain = p.Addr().String()
	}
	if p := ps.ports[1]; p != nil {
		secure = p.Addr().String()
	}
	return plain, secure
}

// ReloadTLS reads the certificates of all client ports again.
func (ps *Ports) ReloadTLS() error {
	var errs []error
	for _, p := range ps.ports {
		if p != nil {
			errs = append(errs, p.ReloadTLS())
		}
	}
	return errors.Join(errs...)
}

// Close closes all client ports.
func (ps *Ports) Close() {
	for _, p := range ps.ports {
		if p != nil {
			_ = p.Close() // the port is going away either way
		}
	}
}
