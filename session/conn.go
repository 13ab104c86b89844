package session

import (
	"net"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session/internal/filterset"
	"github.com/flotilla-mqtt/flotilla/session/internal/keepalive"
)

// Conn is one client connection. It dispatches packets, and runs CONNECT, SUBSCRIBE and the teardown. The package
// documentation describes its components.
type Conn struct {
	// A large fan-out is limited by cache misses, so the fields that it reads are adjacent, here and in the components.
	deps         deps
	localFilters int32 // guarded by tenantTrie.mu: filters in the trie
	filtersTaken bool  // guarded by mu: a goroutine is changing filters
	params       connParams
	life         lifecycle
	report       reporter
	scheduler    scheduler
	mu           sync.Mutex // the lock of all components; a method whose name ends in Locked needs it
	writer       writer
	sender       sender
	inbound      inbound
	reader       reader
	keepAlive    keepalive.Entry

	srv     *Server
	filters filterset.Set // see takeFilters
	review  review
	method  *authMethod // nil unless the CONNECT had one; most clients have none, so a pointer saves space
}

// deps is what all components above the lifecycle and the reporter depend on. They share it, because a Conn
// above 2,040 bytes would enter the next allocation size class.
type deps struct {
	*node
	mu      *sync.Mutex
	nc      net.Conn
	params  *connParams
	life    *lifecycle
	report  *reporter
	writer  *writer
	streams *streamSource // guarded by mu; nil before the first stream subscription
}

func newConn(s *Server, nc net.Conn, meta Meta) *Conn {
	c := &Conn{srv: s, params: connParams{id: s.connID.Add(1), meta: meta, lim: s.limits.Load()}}
	c.deps = deps{node: &s.node, mu: &c.mu, nc: nc, params: &c.params, life: &c.life, report: &c.report, writer: &c.writer}
	c.life.init(&c.mu, &c.writer)
	c.report.init(&s.node, &c.params)
	c.writer.init(&c.deps, c)
	c.sender = sender{deps: &c.deps}
	c.scheduler = scheduler{deps: &c.deps, sender: &c.sender, reviewer: c}
	c.inbound = inbound{deps: &c.deps}
	c.reader.init(&c.deps, &c.keepAlive)
	if s.cfg.Ledger.Input.Limit > 0 {
		c.reader.codec.SetStager((*stager)(c))
	}
	c.followMoves()
	return c
}

// guard recovers from a panic, and closes only this connection.
func (d *deps) guard(where string) {
	if v := recover(); v != nil {
		d.report.panicked(where, v)
		d.life.close(causeOf(closePanic, "internal error"))
	}
}

// writtenLocked resumes what waits for space in the outbox.
func (c *Conn) writtenLocked() {
	c.life.broadcastLocked()
	c.scheduler.settleLocked()
	if !c.life.broken && c.scheduler.outboxSpaceLocked() > 0 {
		c.scheduler.resumeLocked()
	}
}

// parker is a connection that can wait for a quiet client without a goroutine.
type parker interface {
	// AllowParking lets Read return socket.ErrQuiet.
	AllowParking()
	// Park follows that error. It starts resume when bytes come, at a new read deadline, and at Close.
	Park(resume func())
}

// serve is the first goroutine of the reader.
func (c *Conn) serve() {
	ok := c.aside(c.handshake)
	c.srv.pendingDone(c)
	if !ok {
		c.finish()
		return
	}
	c.endPacket()
	if p, ok := c.deps.nc.(parker); ok {
		p.AllowParking()
	}
	c.read()
}

// read is the reader until the connection ends or is parked.
func (c *Conn) read() {
	if c.readLoop() {
		c.deps.nc.(parker).Park(c.resume)
	} else {
		c.finish()
	}
}

// resume is the reader after it was parked.
func (c *Conn) resume() {
	growStackToRead()
	c.read()
}

// finish ends the reader.
func (c *Conn) finish() {
	defer c.srv.wg.Done()
	defer func() { _ = c.deps.nc.Close() }() // whatever happens before
	defer c.deps.guard("teardown")
	defer c.endPacket()
	c.teardown()
}

// aside runs what goes deep on a stack of its own, and waits for it. A stack that has grown stays as it is while
// its goroutine waits in a read, and was half of what an idle connection costs.
func (c *Conn) aside(fn func() bool) (ok bool) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer c.deps.guard("reader")
		growStack()
		ok = fn()
	}()
	<-done
	return ok
}

// teardown ends the connection for good. It runs on the reader.
func (c *Conn) teardown() {
	c.life.awaitEnd()
	c.life.close(causeOf(closeNetwork, "connection closed"))
	c.inbound.leaveSeat()
	c.endWaiting()
	c.srv.wheel.Remove(&c.keepAlive)
	attached := c.params.ref.Epoch != 0
	if attached {
		c.takeFilters()
		c.srv.local.removeAll(c)
	}
	c.life.join()
	if c.life.yielded.Load() {
		c.finishYield()
	}
	c.leave(attached)
	if attached {
		// The connection stays registered until the backend has its disconnect, so that a takeover waits for that.
		c.srv.reg.detach(c.params.ref.SessionKey, c)
		c.report.flushInput(&c.mu)
		c.srv.closedTraffic.Add(c.srv.now(), c.params.ref.Tenant, c.params.ref.ClientID, c.report.inputMeter(&c.mu), c.info)
	}
	c.settleClose()
	// A takeover has yielded a busy reader already, or set discarded.
	unread := c.reader.discarded || attached && c.life.closeCause().kind != closeTakeover
	if unread && !c.life.yielded.Load() {
		c.readBacklog() // to count its QoS 0 messages
	}
	c.reader.drain()
}

// leave releases what the components hold, and tells the cluster how the connection ended.
func (c *Conn) leave(attached bool) {
	c.mu.Lock()
	why, connack := c.life.cause, c.life.connack
	queued := c.scheduler.queuedHorizonLocked()
	cursors := c.scheduler.endStreamsLocked()
	c.scheduler.endQueueLocked()
	unacknowledged := c.sender.oldestSentLocked()
	sentTo := c.sender.closeLocked()
	c.inbound.closeLocked()
	c.params.ident.permits.closeLocked()
	c.scheduler.suspensions.stopTimer()
	c.writer.discardLocked()
	c.mu.Unlock()
	c.sender.flushAcks()
	c.report.endedAtMessage(unacknowledged, why.kind)
	for _, last := range cursors {
		c.srv.be.Streams.SetCursor(c.params.ref, last.filter, last.cursor, func(error) {}) // the Disconnect confirms it
	}
	info := DisconnectInfo{Reason: why.reason(), HasExpiry: why.hasExpiry, ExpiryS: why.expiryS, SentTo: sentTo, Queued: queued}
	info.Cause, info.ByCluster = why.kind.String(), why.kind.byCluster()
	if why.kind == closeTakeover && c.life.yielded.Load() { // it still owns the session, and the takeover may yet fail
		info.Reason = command.DisconnectLost
	}
	if (!attached || connack < connackQueued) && info.Reason != command.DisconnectNormal {
		info.Reason = command.DisconnectUnanswered
	}
	if d := c.params.meta.device; d != nil {
		d.leave(c, why, info)
	} else if attached && (why.kind != closeTakeover || c.life.yielded.Load()) {
		c.srv.be.Sessions.Disconnect(c.params.ref, info)
	}
	if c.report.closed(&why, connack) {
		c.srv.live.Add(-1)
	}
}

// info describes the connection for operators.
func (c *Conn) info() ClientInfo {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := &c.params
	ci := ClientInfo{
		Tenant: p.ident.Tenant, ClientID: p.ident.ClientID, Username: p.ident.Username,
		Listener: p.meta.Listener, Transport: p.meta.Transport,
		Version: p.version, CleanStart: p.cleanStart, KeepAliveS: p.keepAliveS, ConnectedAt: time.UnixMilli(p.connectedAt),
		Epoch: p.ref.Epoch, Durable: p.durable, ExpiryS: p.expiryS, OutboxBytes: c.writer.out.Len(),
	}
	if p.meta.Peer != nil {
		ci.Peer = p.meta.Peer.String()
	}
	if c.sender.win != nil {
		ci.Inflight, ci.SentTo = c.sender.win.Len(), c.sender.win.SentTo()
		ci.ReceiveMax = ci.Inflight + c.sender.win.Free()
	}
	c.report.describeLocked(&ci, c.scheduler.oldestUnackedLocked(c.srv.now(), c.srv.cfg.Clock()), c.scheduler.local.slow)
	return ci
}
