package session

import (
	"context"
	"net"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session/filterset"
	"github.com/flotilla-mqtt/flotilla/session/qos"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Conn is one client connection.
//
// The reader goroutine owns the fields of the first group. What completions,
// fan-out, writer and pump share stands below mu.
type Conn struct {
	srv  *Server
	nc   net.Conn
	vec  vectorWriter // nc, if it writes many buffers at once
	rd   *mqtt.Reader
	id   uint64
	meta Meta
	lim  *Limits // as they were when it began
	// resumes says that nc is a writeResumer.
	resumes bool

	// Set by the handshake, constant once the connection is attached.
	version     mqtt.Version
	ident       Identity
	ref         command.SessionRef
	incarnation uint64 // of the node, when it attached the session
	durable     bool   // the session outlives the connection
	cleanStart  bool
	bridge      bool // a bridge before MQTT 5: it cannot ask for No Local and Retain As Published, and gets both
	problemInfo bool // reason strings are welcome
	expiryS     uint32
	maxPacket   uint32 // the client's Maximum Packet Size, 0 = none
	keepAlive   time.Duration
	keepAliveS  uint16
	aliases     bool // aliasOut is set
	connectedAt time.Time
	authMethod  string
	gate        PublishGate // may be nil
	mIn, mOut   prometheus.Counter

	// Owned by the reader.
	aliasIn *qos.AliasIn
	auth    AuthExchange
	msg     command.Message // scratch of the inbound publish
	filters filterset.Set   // a review borrows them, see takeFilters
	// stored are the inbound QoS 2 ids that the cluster keeps for a session
	// that was durable until this connection.
	stored   map[uint16]struct{}
	pend     Ack        // acknowledgements of the client, not yet handed over
	relSlots []qos.Slot // the PUBRELs that wait for pend.Received
	progress bool       // the client has acknowledged something since the last flush
	accepted bool       // it has published with QoS 1 or 2 since then
	inBytes  int
	heard    int   // bytes that came since the last sign of life
	waited   int64 // ns that it has waited for a client that is lost
	// What it may publish, see Config.ClientMessages.
	rateMessages, rateBytes bucket
	// seat is nil without Config.Quotas. published and publishedBytes are not yet told to it.
	seat                      Seat
	published, publishedBytes int
	early                     []byte // read ahead of the codec; it comes before what nc has
	pings                     pingsAhead
	throttleReportDue         int64 // see reportThrottled; ns of Server.now

	presence presence

	tracedLogin *tracedLogin // nil unless a live trace ran when the CONNECT was read

	ctx    context.Context
	cancel context.CancelFunc
	// waitingSince is when the reader began to wait for the client, in ns of
	// Server.now; 0 while it is busy.
	waitingSince atomic.Int64
	closing      atomic.Bool // cause is set
	leaving      atomic.Bool // ending is set: nothing more is read
	// yielded means that Server.Yield has closed the connection. yieldsLocally is set before it.
	yielded       atomic.Bool
	yieldsLocally bool
	inputEnded    bool // a DISCONNECT has been read; owned by the reader
	// lost is when a write has failed, in ns of Server.now, else 0: the client is gone, and what it has sent is read to the end.
	lost atomic.Int64

	wheelSlot            int64 // guarded by wheel.mu, as the links
	wheelPrev, wheelNext *Conn
	localFilters         int // guarded by tenantTrie.mu: filters in the trie

	mu sync.Mutex
	// Guarded by mu from here on.
	cause      cause
	ending     cause // what it will be when the client has its acknowledgements
	endTimer   *time.Timer
	grantTimer *time.Timer // ends the connection with its Grant
	out        outbox
	opened     bool // counted as open
	greeted    bool // the CONNACK is in the outbox, or was
	held       bool // it waits there until the session is routable
	begun      bool // it was released
	welcomed   bool // it has left
	writing    bool
	dead       bool // the stream is broken: write nothing more
	linger     bool // last words were written: let the client read them
	helpers    int  // writer, pump and the end of filters, running
	joined     *sync.Cond
	writeUntil time.Time
	writeFn    func()
	room       chan struct{} // wakes the reader that waits for room
	needRoom   bool

	acks qos.AckRing[owed]
	in   *qos.Inbound
	win  *qos.Window
	rels qos.AckRing[release]
	// aliasOut is nil if the client wants no aliases.
	aliasOut *qos.AliasOut
	spread   bool // the connection-scoped packet ids start at their place
	spanned  bool // no packet id is free: the pump waits for an acknowledgement

	recorded recording.InFlight // deliveries whose acknowledgement goes into the journal

	ledger    ledger
	traffic   connTraffic
	review    review
	retaining retaining
	queue     pending // messages of a session without inbox
	queueSent int     // how much of it, since the pump had its turn
	missed    bool    // the pump has read its inbox, and the place was taken meanwhile
	// counted is what this connection adds to inflight_messages.
	counted [dirs]int
	left    bool // it adds nothing any more

	pumping     bool
	due         bool   // the inbox may have something at cursor
	cursor      uint64 // the first sequence that was not fetched
	ahead       uint64 // Attached.Ahead; set before the pump begins
	told        uint64 // how far it has sent, as the pump has said for the sake of ahead
	pulls       bool   // there is an inbox: durable, or it was until this CONNECT, or a share
	replays     *replays
	subscribing bool       // the outcome of a SUBSCRIBE is not known
	quiet       *sync.Cond // wakes who waits for the replays that the pump works on
	dropped     [dropReasons]atomic.Uint32
	copies      *copies // of the last pages that went into the inbox, until they are sent
	copiedAt    int64   // when the inbox took them, ns of Server.now
	copiedTo    uint64  // the highest sequence of one that was, here or on an earlier connection
}

// owed is an acknowledgement that the client waits for.
type owed struct {
	qos.Ack
	at  int64  // when its packet came, ns of Server.now
	why string // Outcome.Reason
}

// release is a PUBREL that waits for the commit of its PUBREC.
type release struct {
	pid  uint16
	code mqtt.ReasonCode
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
	if p, ok := c.nc.(parker); ok {
		p.AllowParking()
	}
	c.read()
}

// read is the reader until the connection ends or is parked.
func (c *Conn) read() {
	if c.readLoop() {
		c.nc.(parker).Park(c.resume)
	} else {
		c.finish()
	}
}

// resume is the reader after it was parked.
func (c *Conn) resume() {
	growStackToRead()
	c.read()
}

// growStackToRead is growStack for the 4 KiB that a read needs. With the runtime's guard, its frame does not
// fit into the 2 KiB that a goroutine begins with.
//
//go:noinline
func growStackToRead() {
	var room [1500]byte
	runtime.KeepAlive(&room)
}

// finish ends the reader.
func (c *Conn) finish() {
	defer c.srv.wg.Done()
	defer func() { _ = c.nc.Close() }() // whatever happens before
	defer c.guard("teardown")
	c.teardown()
}

// aside runs what goes deep on a stack of its own, and waits for it. A stack that has grown stays as it is while
// its goroutine waits in a read, and was half of what an idle connection costs.
func (c *Conn) aside(fn func() bool) (ok bool) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer c.guard("reader")
		growStack()
		ok = fn()
	}()
	<-done
	return ok
}

// growStack gives a new goroutine 16 KiB of stack while there is nothing to copy. Growing it step by step,
// deep in a CONNECT, takes a tenth of that CONNECT's processor time.
//
//go:noinline
func growStack() {
	var room [10 << 10]byte
	runtime.KeepAlive(&room)
}

// guard turns a panic into the end of this connection alone.
func (c *Conn) guard(where string) {
	v := recover()
	if v == nil {
		return
	}
	c.srv.m.panics.Inc()
	c.srv.ev.log(zap.ErrorLevel, evPanic, "panic while serving a connection; closing it",
		zap.String("where", where), zap.Any("op", v), zap.String("client", c.ident.ClientID), zap.ByteString("stack", debug.Stack()))
	c.close(causeOf(closePanic, "internal error"))
}

// close ends the connection. The first cause wins. It does not block: the
// writer sends what is left and the reader tears down.
func (c *Conn) close(why cause) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closeLocked(why)
}

func (c *Conn) closeLocked(why cause) {
	if c.cause.kind != 0 {
		if (why.kind == closeClient || why.kind == closeSleep) && c.yielded.Load() {
			c.cause = why // the DISCONNECT precedes the takeover
		}
		return
	}
	c.cause = why
	c.closing.Store(true)
	c.endGrantLocked(nil)
	if c.endTimer != nil {
		c.endTimer.Stop()
	}
	if why.kind == closeTakeover {
		// The new connection gets it all again: nothing more to the old one.
		c.out.discard()
		c.dead = c.dead || !c.welcomed // the CONNACK was among it, and DISCONNECT is never the first packet. v5:MQTT-3.14.0-1
	}
	if c.greeted && !c.held && !c.dead && why.kind != closeNetwork {
		if why.code.Failed() && c.version == mqtt.V5 {
			c.appendDisconnectLocked(why)
			c.linger = true
		}
		c.linger = c.linger || why.kind == closeDrain || why.kind == closeShutdown || why.kind == closeBackend // for its acknowledgements
	}
	if why.kind == closeNetwork && !why.halfClosed || c.held {
		c.dead = true // also: no CONNACK for a session that is lost again, nor one that ends a client
	}
	c.held = false
	c.cancel()
	if c.quiet != nil {
		c.quiet.Broadcast()
	}
	// Neither call blocks. What is being written has to end soon, too.
	last := c.srv.cfg.CloseTimeout
	if why.kind == closeClient || c.yielded.Load() {
		last = min(last, farewellTime)
	}
	_ = c.nc.SetWriteDeadline(time.Now().Add(last))
	c.flushLocked()
}

// end closes the connection once what the client has sent so far is acknowledged, or CloseTimeout has passed.
// Without that a client sends all of it again with its next connection, before what ended this one: it would
// get no further, ever.
func (c *Conn) end(why cause) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.endLocked(why)
}

func (c *Conn) endLocked(why cause) {
	if c.cause.kind != 0 || c.ending.kind != 0 {
		return
	}
	c.linger = true // else what the client has sent since then cuts off its answers
	if c.acks.Len() == 0 {
		c.closeLocked(why)
		return
	}
	c.ending = why
	c.leaving.Store(true)
	c.endTimer = time.AfterFunc(c.srv.cfg.CloseTimeout, func() { c.close(why) })
	_ = c.nc.SetReadDeadline(time.Unix(1, 0)) // the reader may be waiting for the client
}

// awaitEnd waits for the close that end has put off.
func (c *Conn) awaitEnd() {
	if c.leaving.Load() {
		<-c.ctx.Done()
	}
}

// farewellTime is how long a client may take what is left after its DISCONNECT. It reads nothing any more, but the cluster is told
// how the connection ended behind that, and a takeover waits 100 ms for it (cluster.goodbyeGrace) before it sends the will (I15).
const farewellTime = 20 * time.Millisecond

// startLocked accounts for a writer or pump that is about to run.
func (c *Conn) startLocked() { c.helpers++ }

// ended is deferred by writer and pump.
func (c *Conn) ended() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.helpers--; c.helpers == 0 && c.joined != nil {
		c.joined.Broadcast()
	}
}

// join waits for writer and pump. The connection is closing, so that none
// starts any more once both are gone.
func (c *Conn) join() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.joined == nil {
		c.joined = sync.NewCond(&c.mu)
	}
	for c.helpers > 0 {
		c.joined.Wait()
	}
}

// teardown ends the connection for good. It runs on the reader.
func (c *Conn) teardown() {
	c.awaitEnd()
	c.close(causeOf(closeNetwork, "connection closed"))
	c.leaveSeat()
	c.srv.wheel.remove(c)
	attached := c.ref.Epoch != 0
	if attached {
		c.takeFilters()
		c.srv.local.removeAll(c)
	}
	c.join()
	if c.yielded.Load() {
		c.readBacklog()
	}
	c.traceClose()
	c.leave(attached)
	c.spanClosed()
	if attached {
		// Until the cluster has been told how it ended, it is a connection: who asks for its last words waits for them.
		c.srv.reg.detach(c.ref.SessionKey, c)
	}
	c.settleClose()
	c.drainInput()
}

// leave tells the cluster how the connection ended and lets go of what it held.
func (c *Conn) leave(attached bool) {
	c.mu.Lock()
	why, begun := c.cause, c.begun
	c.acks, c.rels = qos.AckRing[owed]{}, qos.AckRing[release]{}
	sentTo := uint64(0)
	if c.win != nil {
		sentTo = c.win.SentTo()
	}
	queued := c.queuedLocked()
	c.endQueueLocked()
	c.out.discard()
	c.left = true
	c.countInflightLocked()
	c.mu.Unlock()
	if attached {
		c.flushAcks()
	}
	info := DisconnectInfo{Reason: why.reason(), HasExpiry: why.hasExpiry, ExpiryS: why.expiryS, SentTo: sentTo, Queued: queued}
	info.Cause = why.kind.String()
	if why.kind == closeTakeover && c.yielded.Load() { // it still owns the session, and the takeover may yet fail
		info.Reason = command.DisconnectLost
	}
	if !begun && info.Reason != command.DisconnectNormal {
		info.Reason = command.DisconnectUnanswered
	}
	if d := c.meta.device; d != nil {
		d.leave(c, why, info)
	} else if attached && (why.kind != closeTakeover || c.yielded.Load()) {
		c.srv.be.Sessions.Disconnect(c.ref, info)
	}
	if c.opened {
		c.srv.closed(c, why)
	}
}

// lingerTime is how long a client may take to read the last words before the
// socket is closed: closing one with unread input resets it, and the words are
// lost with it.
const lingerTime = 200 * time.Millisecond

// drainInput reads and forgets what the client still sends.
func (c *Conn) drainInput() {
	c.mu.Lock()
	linger := c.linger && !c.dead && c.meta.device == nil // a device has no socket to reset
	c.mu.Unlock()
	if !linger {
		return
	}
	if cw, ok := c.nc.(interface{ CloseWrite() error }); ok {
		_ = cw.CloseWrite()
	}
	_ = c.nc.SetReadDeadline(time.Now().Add(min(lingerTime, c.srv.cfg.CloseTimeout)))
	var buf [512]byte
	for {
		if _, err := c.nc.Read(buf[:]); err != nil {
			return
		}
	}
}

// info describes the connection for operators.
func (c *Conn) info() ClientInfo {
	c.mu.Lock()
	defer c.mu.Unlock()
	ci := ClientInfo{
		Tenant: c.ident.Tenant, ClientID: c.ident.ClientID, Username: c.ident.Username,
		Listener: c.meta.Listener, Transport: c.meta.Transport,
		Version: c.version, CleanStart: c.cleanStart, KeepAliveS: c.keepAliveS, ConnectedAt: c.connectedAt,
		Epoch: c.ref.Epoch, Durable: c.durable, ExpiryS: c.expiryS, OutboxBytes: c.out.bytes,
		Traffic: c.trafficLocked(),
	}
	if c.meta.Peer != nil {
		ci.Peer = c.meta.Peer.String()
	}
	if c.win != nil {
		ci.Inflight, ci.SentTo = c.win.Len(), c.win.SentTo()
		ci.ReceiveMax = ci.Inflight + c.win.Free()
	}
	for r := range c.dropped {
		if n := c.dropped[r].Load(); n > 0 {
			if ci.Dropped == nil {
				ci.Dropped = make(map[string]uint64)
			}
			ci.Dropped[dropNames[r]] = uint64(n)
		}
	}
	return ci
}

// drop counts a message that this client does not get.
func (c *Conn) drop(r dropReason) { c.dropMany(r, 1) }

func (c *Conn) dropMany(r dropReason, n int) {
	c.srv.m.dropped[r].Add(float64(n))
	c.dropped[r].Add(uint32(n))
	c.srv.drops.note(r, c)
}
