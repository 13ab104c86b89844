package snclient

import (
	"context"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
)

// matcher reports whether p answers a request, and the result if it does. It runs on the reader with Client.mu
// held, so that what it changes is in effect for the next datagram. It must not keep p.
type matcher func(p mqttsn.Packet) (bool, error)

// request is the one request that awaits its answer.
type request struct {
	match matcher
	done  chan struct{}
	err   error // valid once done is closed
	// progress, if not nil, is signalled for each packet of a delivery, which restarts the retries.
	progress chan struct{}
}

// acquire waits for the client's turn. The caller must call release if it returns nil.
func (c *Client) acquire(ctx context.Context) error {
	if c.isClosed() {
		return ErrClosed
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case c.turn <- struct{}{}:
		return nil
	case <-c.closed:
		return ErrClosed
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (c *Client) release() { <-c.turn }

// whileActive runs fn in the client's turn, if the client is active.
func (c *Client) whileActive(ctx context.Context, fn func() error) error {
	if err := c.acquire(ctx); err != nil {
		return err
	}
	defer c.release()
	if err := c.Err(); err != nil {
		return err
	}
	return fn()
}

// nextID returns a message ID. The caller has the turn.
func (c *Client) nextID() uint16 {
	for {
		c.lastID++
		if c.lastID != 0 && (c.unfinished == nil || c.unfinished.id != c.lastID) {
			return c.lastID
		}
	}
}

// exchange sends p until it is answered. The caller has the turn.
func (c *Client) exchange(ctx context.Context, p mqttsn.Packet, match matcher) error {
	return c.await(ctx, p, &request{match: match})
}

func (c *Client) await(ctx context.Context, p mqttsn.Packet, r *request) error {
	r.done = make(chan struct{})
	c.mu.Lock()
	c.pending = r
	c.mu.Unlock()
	err := c.retransmit(ctx, p, r)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.finish(err) // no effect if the answer came first
	return r.err
}

// retransmit returns nil when the request is finished, and otherwise why the client gives up.
func (c *Client) retransmit(ctx context.Context, p mqttsn.Packet, r *request) error {
	if err := c.send(p); err != nil {
		return err
	}
	timer := time.NewTimer(c.opt.Retry)
	defer timer.Stop()
	for retries := 0; ; timer.Reset(c.opt.Retry) {
		select {
		case <-r.done:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-c.closed:
			return ErrClosed
		case <-r.progress:
			retries = 0
			continue
		case <-timer.C:
		}
		if retries++; retries > c.opt.Retries {
			err := fmt.Errorf("%v: %w", p.Type(), ErrTimeout)
			c.giveUp(r, err)
			return err
		}
		switch p := p.(type) {
		case *mqttsn.Publish:
			p.Dup = true
		case *mqttsn.Subscribe:
			p.Dup = true
		}
		if err := c.send(p); err != nil {
			return err
		}
	}
}

// giveUp fails a request that used up its retries, which loses an active connection (section 6.13).
func (c *Client) giveUp(r *request, why error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pending != r {
		return
	}
	c.finish(why)
	if c.state == active {
		c.leave(disconnected, why)
	}
}

// finish completes the pending request, if there is one. The caller holds mu.
func (c *Client) finish(err error) {
	if r := c.pending; r != nil {
		c.pending, r.err = nil, err
		close(r.done)
	}
}
