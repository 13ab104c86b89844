package quicport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/quic-go/quic-go"

	"github.com/flotilla-mqtt/flotilla/transport"
)

// refusedGone counts a client that closed its connection before it opened a stream.
const refusedGone = "gone"

// retryAfterThrottling is how long the port demands a Retry after the connect rate was exceeded.
const retryAfterThrottling = time.Minute

// connKey is the key of a *Conn in the context of its QUIC connection.
type connKey struct{}

// demandRetry reports whether a client must prove its address first. That costs it a round trip and the node no
// memory, so forged addresses can neither take more than half of the pending places nor use up the connect rate.
// quic-go calls it from one goroutine.
func (p *Port) demandRetry(net.Addr) bool {
	if p.base.Config().Admission.Throttling() {
		p.throttledAt = time.Now()
	}
	if !p.base.Crowded() && time.Since(p.throttledAt) > retryAfterThrottling {
		return false
	}
	p.base.Drop(dropRetry)
	return true
}

// admit runs for a client's first datagram, before quic-go allocates a connection. An error refuses the handshake.
func (p *Port) admit(ctx context.Context, client *quic.ClientInfo) (context.Context, error) {
	c := &Conn{port: p, peer: client.RemoteAddr, acceptedAt: time.Now()}
	c.in.init(&p.buffers)
	var err error
	if c.ticket, err = p.base.Admit(client.RemoteAddr, client.AddrVerified, c.evict); err != nil {
		return nil, err
	}
	p.wg.Add(1)
	context.AfterFunc(ctx, func() {
		defer p.wg.Done()
		c.ended(context.Cause(ctx))
	})
	return context.WithValue(ctx, connKey{}, c), nil
}

func (p *Port) acceptConnections() {
	for {
		// After the listener is closed, Accept still returns the queued connections, and serve closes them.
		qc, err := p.listener.Accept(context.Background())
		if err != nil {
			return
		}
		c := qc.Context().Value(connKey{}).(*Conn)
		p.wg.Go(func() { c.serve(qc) })
	}
}

// serve hands the connection to Accept, and then accepts its data streams until it ends.
func (c *Conn) serve(qc *quic.Conn) {
	c.mu.Lock()
	c.qc = qc
	err := c.aborted
	c.mu.Unlock()
	if err == nil {
		err = c.handOver()
	}
	for err == nil {
		var s *quic.Stream
		if s, err = qc.AcceptStream(c.port.ctx); err == nil {
			c.addDataStream(s)
		}
	}
	c.mu.Lock()
	closing := c.closing
	c.mu.Unlock()
	switch {
	case closing || qc.Context().Err() != nil:
	case c.port.ctx.Err() != nil:
		c.abort(errPortEnded)
	case errors.Is(err, context.DeadlineExceeded):
		c.abort(errTooSlow)
	default:
		c.abort(err)
	}
}

// handOver waits for the handshake, for the control stream and for a caller of Accept.
func (c *Conn) handOver() error {
	ctx, cancel := context.WithDeadline(c.port.ctx, c.HandshakeDeadline())
	defer cancel()
	gone := c.qc.Context()
	select {
	case <-c.qc.HandshakeComplete():
	case <-gone.Done():
		return context.Cause(gone)
	case <-ctx.Done():
		return ctx.Err()
	}
	c.ticket.Verified()
	if chains := c.TLS().VerifiedChains; len(chains) > 0 {
		if err := c.ticket.Hold(chains); err != nil {
			return err
		}
	}
	s, err := c.qc.AcceptStream(ctx)
	if err != nil {
		return err
	}
	c.addControlStream(s)
	c.in.setDeadline(c.HandshakeDeadline())
	c.accepted.Store(true)
	c.ticket.Accepted(Transport)
	select {
	case c.port.ready <- c:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// ended runs once when the QUIC connection is gone, whether its handshake succeeded or not.
func (c *Conn) ended(cause error) {
	c.in.disconnected()
	c.ticket.Release()
	c.mu.Lock()
	aborted := c.aborted
	if c.linger != nil {
		c.linger.Stop()
	}
	c.mu.Unlock()
	if c.accepted.Load() || errors.Is(aborted, errEvicted) || c.port.ctx.Err() != nil {
		return // the session, or the admission, has counted it
	}
	failure, _ := errors.AsType[*quic.TransportError](cause)
	switch {
	case errors.Is(aborted, errTooSlow), timedOut(cause):
		c.port.base.Refuse(c.peer, transport.RefusedTimeout, nil)
	case aborted != nil && !errors.Is(aborted, net.ErrClosed):
		c.port.base.Refuse(c.peer, transport.RefusedTLS, aborted) // revoked during the handshake
	case failure == nil || !failure.ErrorCode.IsCryptoError():
		c.port.base.Refuse(c.peer, refusedGone, nil)
	case failure.Remote:
		alert := tls.AlertError(failure.ErrorCode & 0xFF) // RFC 9001, section 4.8
		c.port.base.Refuse(c.peer, transport.RefusedTLS, fmt.Errorf("remote error: %w", alert))
	default:
		c.port.base.Refuse(c.peer, transport.RefusedTLS, cause)
	}
}
