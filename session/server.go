package session

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/lib/authorizer"
	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session/internal/keepalive"
	"github.com/flotilla-mqtt/flotilla/session/internal/stats"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Meta describes an accepted connection.
type Meta struct {
	// Listener names the client port. Transport is tcp, tls, ws, wss, quic, sn, dtls, kafka or kafka-tls.
	Listener, Transport string
	// Peer is the client's address, nil for that of the connection.
	Peer net.Addr
	// CommonName is that of the verified client certificate.
	CommonName string
	// CertifiedName is the user that this certificate names.
	CertifiedName string
	// Proven is what the transport has established about the client, or nil.
	Proven *Proven
	// AcceptedAt is when the connection was accepted; zero for now.
	AcceptedAt time.Time
	// device is set by ServeDevice.
	device *Device
}

// node is the part of a Server that the components of a connection use.
type node struct {
	cfg        Config
	be         Backend
	answerBase uint64 // random; see answerToken
	limits     atomic.Pointer[Limits]
	rights     atomic.Pointer[enforced] // never nil
	start      time.Time
	slow       connWatch // of the connections with unacknowledged messages
	memory     deliveryMemory
	pacer      pacer
	// waitingBytes is the size of the publishes that wait for disk space.
	waitingBytes atomic.Int64

	ev        *events
	m         *metrics
	drops     *dropLog
	spans     *spans // nil without Config.Spans
	topics    *stats.Topics
	denials   recentDenials
	hints     recentHints
	stuck     stuckSessions
	packetTap atomic.Pointer[PacketTap] // nil unless a live trace runs
}

func (n *node) init(cfg Config, b Backend, lg *zap.Logger, reg prometheus.Registerer) {
	n.cfg, n.be, n.ev, n.m, n.start = cfg, b, newEvents(lg), newMetrics(reg), time.Now()
	n.slow.every, n.slow.visit = slowCheckEvery, (*scheduler).checkBacklog
	if cfg.Ledger == nil {
		n.cfg.Ledger = resource.NewLedger(0, 0, 0)
	}
	n.memory.init(n.cfg.Ledger, reg)
	_, all := cfg.Authorizer.(AllowAll)
	n.rights.Store(&enforced{Rights: configured{cfg.Authorizer}, allowsAll: all})
	n.answerBase = randomToken()
	n.topics, n.drops, n.ev.tap = stats.NewTopics(n.now), newDropLog(n.m.droppedByName), cfg.Events
	n.recordSpans()
}

// Server is the broker core of a node. All methods are safe for concurrent use.
type Server struct {
	node
	reg    *registry
	local  *local
	shares *shares
	wheel  *keepalive.Wheel
	// verifies says that user names are verified, so that a session belongs to one.
	verifies bool

	closedTraffic stats.Closed[ClientInfo]
	unconnected   unconnectedRates
	load          authorizerLoad
	fanouts       *sync.Pool
	origins       sync.Map // of the changes that operators are making, by *Conn; see actFor
	cleanReaders  sync.Map // by *Conn; see trackReader

	wg     sync.WaitGroup // readers and the wheel
	live   atomic.Int64   // connections with a session
	connID atomic.Uint64

	mu         sync.Mutex
	handshakes map[*Conn]struct{} // guarded by mu: not attached yet
	waiting    map[*Conn]struct{} // guarded by mu: those that have given their place to others, see yieldPlace
	draining   bool               // guarded by mu
	stopped    bool               // guarded by mu

	// lifetime is cancelled when Stop runs out of time.
	lifetime context.Context
	abort    context.CancelFunc
}

// NewServer returns a server that serves what it is given by Serve. cfg must be
// valid. Metrics go to reg, nil for none.
func NewServer(cfg Config, b Backend, lg *zap.Logger, reg prometheus.Registerer) *Server {
	if cfg.Authenticator == nil {
		cfg.Authenticator = AllowAll{}
	}
	if cfg.Authorizer == nil {
		cfg.Authorizer = AllowAll{}
	}
	s := &Server{
		reg: newRegistry(), local: newLocal(), shares: newShares(),
		fanouts: newFanoutPool(), handshakes: make(map[*Conn]struct{}), waiting: make(map[*Conn]struct{}),
	}
	s.init(cfg, b, lg, reg)
	s.load.rechecks = make(chan struct{}, maxRechecks)
	s.load.workers, s.load.recheckWorkers = make(chan struct{}, maxWorkers), make(chan struct{}, maxRechecks)
	authorizer.Register(reg, cfg.Delegate)
	_, all := cfg.Authenticator.(AllowAll)
	s.verifies = !all && !cfg.UnverifiedNames
	s.wheel = keepalive.NewWheel(s.now, &s.wg)
	s.SetLimits(cfg.limits())
	s.lifetime, s.abort = context.WithCancel(context.Background())
	return s
}

// now is the monotonic time since the server began, in ns.
func (n *node) now() int64 { return int64(time.Since(n.start)) }

// Serve takes over a connection and returns at once; the server closes it.
func (s *Server) Serve(nc net.Conn, meta Meta) { s.serve(nc, meta) }

func (s *Server) serve(nc net.Conn, meta Meta) *Conn {
	if meta.AcceptedAt.IsZero() {
		meta.AcceptedAt = time.Now()
		// The port has counted since the accept: TLS took its share.
		if h, ok := nc.(interface{ HandshakeDeadline() time.Time }); ok && !h.HandshakeDeadline().IsZero() {
			meta.AcceptedAt = h.HandshakeDeadline().Add(-s.cfg.ConnectTimeout)
		}
	}
	if meta.Peer == nil {
		meta.Peer = nc.RemoteAddr()
	}
	c := newConn(s, nc, meta)
	s.mu.Lock()
	// The port counts handshakes of all listeners. It gives a place back a moment
	// before this end does, and what it has let in must not fail here.
	full := len(s.handshakes)-len(s.waiting) >= 2*s.cfg.PendingConnects
	if s.stopped || full {
		s.mu.Unlock()
		c.life.cancel()
		_ = nc.Close()
		if full {
			c.report.turnedAway("pending")
		}
		return c
	}
	s.handshakes[c] = struct{}{}
	s.wg.Add(1)
	s.mu.Unlock()
	go c.serve()
	return c
}

// pendingDone ends the handshake's place. It may be called twice.
func (s *Server) pendingDone(c *Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.handshakes, c)
}

// refusing reports whether new clients are sent away.
func (s *Server) refusing() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.draining || s.stopped
}

// Wake says that a session has something new in its inbox. epoch is the one
// that the machine knows; a connection with another one ignores it.
func (s *Server) Wake(key command.SessionKey, epoch uint64) {
	if c := s.reg.find(key); c != nil && c.params.ref.Epoch == epoch {
		c.scheduler.wake()
	}
}

// EachSession calls f for every session that is connected, in no order.
func (s *Server) EachSession(f func(command.SessionRef)) {
	for _, c := range s.reg.all() {
		f(c.params.ref)
	}
}

// Kick closes the connection of a session whose epoch is at most epoch, with
// reason: SessionTakenOver, AdministrativeAction, or MaximumConnectTime for the
// acknowledgement timeout of a declared queue. It reports whether there
// was one. A CONNECT under way that gets such an epoch is closed, too.
func (s *Server) Kick(key command.SessionKey, epoch uint64, reason mqtt.ReasonCode) bool {
	c := s.reg.superseded(key, epoch, reason)
	if c == nil {
		return false
	}
	if reason == mqtt.SessionTakenOver {
		c.takenOver("remote")
		return true
	}
	c.life.close(causeOfCode(reason, closedBecause(reason)))
	return true
}

// Deliver hands a message to the connected sessions of this node that no inbox
// serves: all matching ones for QoS 0, and else those that are transient or
// whose highest matching granted QoS is 0, unless that one goes by the inbox. The slices of m are valid during
// the call only. It does not block. It returns how many sessions matched.
func (s *Server) Deliver(tenant string, m *command.Message) int {
	return s.deliver(tenant, m, m.QoS > 0)
}

// DeliverQueued is Deliver for a message that inboxes have though it has QoS 0:
// durable sessions get it here only where their highest matching granted QoS is 0.
func (s *Server) DeliverQueued(tenant string, m *command.Message) int {
	return s.deliver(tenant, m, true)
}

// conns returns every connection, attached or not. The handshakes come first: one that ends meanwhile has its session by then, and
// is there twice rather than missed.
func (s *Server) conns() []*Conn {
	var all []*Conn
	s.mu.Lock()
	for c := range s.handshakes {
		all = append(all, c)
	}
	s.mu.Unlock()
	return append(all, s.reg.all()...)
}

// CloseAll closes every connection with reason and returns how many there
// were. When it returns, no acknowledgement is added to any outbox any more.
func (s *Server) CloseAll(reason mqtt.ReasonCode) int {
	all := s.conns()
	for _, c := range all {
		c.life.close(causeOfCode(reason, closedBecause(reason)))
	}
	return len(all)
}

// Stats are counts of the moment.
type Stats struct {
	Connections   int
	Subscriptions int // filters of connected sessions
	Pending       int // handshakes under way
	Inflight      int // deliveries that clients have not acknowledged
	Slow          int // clients whose queue is above its limit
	SlowConsumers int // clients for which Traffic.Slow is set
}

// Stats returns counts of the moment.
func (s *Server) Stats() Stats {
	st := Stats{Connections: int(s.live.Load()), Subscriptions: s.local.count() + s.shares.count(),
		Inflight: int(s.m.inflight[dirOut].Load()), Slow: int(s.m.slow.Load()),
		SlowConsumers: int(s.m.slowConsumers.Load())}
	s.mu.Lock()
	defer s.mu.Unlock()
	st.Pending = len(s.handshakes)
	return st
}

// Connections returns Stats().Connections without taking a lock.
func (s *Server) Connections() int { return int(s.live.Load()) }

// ClientInfo describes a connected client.
type ClientInfo struct {
	Tenant, ClientID, Username string
	Peer, Listener, Transport  string
	Version                    mqtt.Version
	CleanStart                 bool
	KeepAliveS                 uint16
	ConnectedAt                time.Time
	Epoch                      uint64
	Durable                    bool
	ExpiryS                    uint32
	Inflight                   int // deliveries that the client has not acknowledged
	ReceiveMax                 int // how many those may be
	OutboxBytes                int
	// SentTo is the highest sequence of its inbox that this connection was sent, 0 before the first.
	SentTo uint64 `json:",omitempty"`
	// Dropped counts messages that this connection did not deliver, by reason.
	Dropped map[string]uint64 `json:",omitempty"`
	// Traffic is nil from a node of an older version.
	Traffic *Traffic `json:",omitempty"`
}

// Clients returns up to limit connected clients of a tenant in order of client
// id, after the id after.
func (s *Server) Clients(tenant, after string, limit int) []ClientInfo {
	page := s.reg.page(tenant, after, limit)
	out := make([]ClientInfo, len(page))
	for i, c := range page {
		out[i] = c.info()
	}
	return out
}

// Client returns the connected client of a session, if it is on this node.
func (s *Server) Client(key command.SessionKey) (ClientInfo, bool) {
	c := s.reg.find(key)
	if c == nil {
		return ClientInfo{}, false
	}
	return c.info(), true
}
