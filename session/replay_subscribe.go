package session

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// holdReplays pauses the replays of subscriptions that are about to be replaced, and waits until the pump has
// finished its current work on them. A page of the old subscription must not arrive after the new one is made.
func (c *Conn) holdReplays(subs []command.Subscription) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.subscribing = true
	if c.replays == nil {
		return
	}
	changed := make(map[string]bool, len(subs))
	for i := range subs {
		changed[subs[i].Filter] = true
		if r := c.replays.find(subs[i].Filter); r != nil {
			r.held = true
		}
	}
	if c.quiet == nil {
		c.quiet = sync.NewCond(&c.mu)
	}
	has := func(r *replay) bool { return changed[r.sub.Filter] }
	for c.replays != nil && slices.ContainsFunc(c.replays.busy, has) && c.cause.kind == 0 { // also one whose subscription has ended
		c.quiet.Wait()
	}
}

// subscribed adds the replays of new subscriptions. They stay paused until releaseReplays.
func (c *Conn) subscribed(subs []command.Subscription, granted []Granted) (fresh []*replay) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.subscribing = false
	for i := range subs {
		s, g := &subs[i], &granted[i]
		if old := c.replays.find(s.Filter); old != nil {
			if g.Code <= 2 {
				old.sub = *s
			}
			old.held = false
			c.replays.enqueue(old)
		}
		if !g.Replay && !c.wantsRetained(s, g) {
			continue
		}
		r := &replay{sub: *s, inbox: g.Replay, held: true}
		c.addReplayLocked(r)
		fresh = append(fresh, r)
	}
	return fresh
}

// beginReplays sets the horizon of new replays. Their subscriptions are already effective, so a message that is
// stored after the horizon is delivered live, and there is no gap (I14). The SUBACK has not been sent yet, so a
// message that is published in response to it is after the horizon too, and arrives once, with RETAIN 0
// (v5:MQTT-3.3.1-12, v311:MQTT-3.3.1-9). A single replay reads its first page in the same request, unless the
// session has an inbox: the pump could then send newer messages from the inbox ahead of that page.
func (c *Conn) beginReplays(fresh []*replay) {
	if len(fresh) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(c.ctx, horizonTimeout)
	defer cancel()
	c.mu.Lock()
	pulls := c.pulls
	c.mu.Unlock()
	if len(fresh) == 1 && !pulls {
		// If this fails, the pump reads the page and reports the error.
		_ = insist(ctx, func() error { return c.readReplay(ctx, fresh[0]) })
		return
	}
	filters := make([]string, len(fresh))
	for i, r := range fresh {
		filters[i] = r.sub.Filter
	}
	var horizon Horizon
	err := insist(ctx, func() (err error) {
		horizon, err = c.srv.be.Retained.Horizon(ctx, c.ident.Tenant, filters)
		return err
	})
	if err != nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range fresh {
		r.horizon = horizon
	}
}

// insistPause is the delay between two attempts of insist. A leadership transfer takes a few milliseconds.
const insistPause = 10 * time.Millisecond

// insist calls fn until it succeeds or ctx ends: a shard may have no leader for a moment.
func insist(ctx context.Context, fn func() error) error {
	for {
		err := fn()
		if err == nil {
			return nil
		}
		t := time.NewTimer(insistPause)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			return err
		}
	}
}

// releaseReplays hands paused replays to the pump.
func (c *Conn) releaseReplays(fresh []*replay) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range fresh {
		r.held = false
		if c.replays != nil {
			c.replays.enqueue(r)
		}
	}
	c.wantPumpLocked()
}

// wantsRetained reports whether a subscription asks for retained messages.
// v5:MQTT-3.3.1-9, v5:MQTT-3.3.1-10, v5:MQTT-3.3.1-11
func (c *Conn) wantsRetained(s *command.Subscription, g *Granted) bool {
	return c.lim.RetainAvailable && g.Code <= 2 && !isShare(s.Filter) && // v5:MQTT-4.8.2: none for shares
		(s.RetainHandling == 0 || s.RetainHandling == 1 && !g.Existed)
}
