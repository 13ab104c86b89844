package session

import (
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/admission"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// A takeover discards the QoS 0 publishes that the previous connection has not passed on. So a CONNECT first waits
// while the authorizer delays that connection.
const (
	// takeoverWait bounds that wait. It covers the longest timeout of a request.
	takeoverWait = 4 * time.Second
	// takeoverPoll is the first interval at which the CONNECT checks the previous connection.
	takeoverPoll = 5 * time.Millisecond
	// catchUpTime is how long a reader may take for the packets that have arrived during a request.
	catchUpTime = time.Second
)

// blockReader is Conn.throttle for requests to the authorizer.
func (p *permits) blockReader(wait func() bool) bool {
	p.blocked.Store(true)
	defer func() {
		p.unblockedAt.Store(p.srv.now())
		p.blocked.Store(false)
	}()
	return p.conn.throttle(wait)
}

// Authorizing reports whether the session's connection on this node may have packets that wait for the authorizer.
// That includes a moment after its CONNACK and after each answer, when its next packet may still be in the socket.
func (s *Server) Authorizing(key command.SessionKey) bool {
	c := s.reg.find(key)
	if c == nil || c.params.ident.permits == nil || c.life.isEnding() {
		return false
	}
	p := c.params.ident.permits
	if p.blocked.Load() {
		return true
	}
	since := time.Duration(s.now() - p.unblockedAt.Load())
	return since < backlogWait || since < catchUpTime && !c.keepAlive.Waiting()
}

// previousAuthorizing is Server.Authorizing for the connection that c is about to replace, on any node.
// epoch is 0 for a connection on this node, which Sessions.KnownEpoch covers already.
func (c *Conn) previousAuthorizing(key command.SessionKey) (epoch uint64, ok bool) {
	if c.params.ident.permits == nil {
		return 0, false
	}
	if c.srv.Authorizing(key) {
		return 0, true
	}
	return c.srv.be.Sessions.AuthorizingElsewhere(c.life.ctx, key)
}

// awaitAuthorized waits while previousAuthorizing is true. No guarantee depends on the wait, and a connection that
// keeps sending new topics must not prevent its takeover, so the CONNECT proceeds after takeoverWait.
func (c *Conn) awaitAuthorized(key command.SessionKey) {
	c.inbound.endTurn() // a CONNECT that only waits must not keep others from being admitted
	defer c.yieldPlace()()
	ctx, cancel := context.WithTimeout(c.life.ctx, takeoverWait)
	defer cancel()
	for pause := takeoverPoll; c.life.sleep(pause) && ctx.Err() == nil; pause = min(pause+takeoverPoll, backlogWait) {
		if _, ok := c.previousAuthorizing(key); !ok {
			break
		}
	}
	c.inbound.turn, _ = c.srv.cfg.Admission.Acquire(ctx, admission.Connect, key.Tenant, 1) // it was admitted once already
}
