package session

import (
	"cmp"
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/internal/lib/authorizer"
)

const (
	// recheckTimeout bounds one pass over the permits of a connection, and so how long an expired one applies.
	recheckTimeout = 30 * time.Second
	// recheckSpread is the most that is added to the delay after a failure, so that clients do not retry together.
	recheckSpread = 2 * time.Second
	// clearWait is how long cleared permits still apply while they are rechecked, and clearPoll is how often
	// ClearAuthorizer looks whether that is done.
	clearWait, clearPoll = 2 * time.Second, 10 * time.Millisecond
)

// scheduleLocked makes recheck run at a time, unless it runs earlier.
func (p *permits) scheduleLocked(at time.Time) {
	if p.conn.life.isClosing() || !p.due.IsZero() && !at.Before(p.due) {
		return
	}
	p.due = at
	p.armLocked()
}

// armLocked sets the timer. The end of a handshake or of a recheck calls it again.
func (p *permits) armLocked() {
	switch life := &p.conn.life; {
	case p.due.IsZero() || p.checking || life.connack < connackQueued || life.isClosing():
	case p.timer == nil:
		p.timer = time.AfterFunc(time.Until(p.due), p.recheck)
	default:
		p.timer.Reset(time.Until(p.due))
	}
}

// registered makes up for a ClearAuthorizer that came after the will was allowed, but too early to find the
// connection. It also notices that a rule has gone meanwhile. p may be nil.
func (p *permits) registered() {
	if p == nil {
		return
	}
	p.conn.mu.Lock()
	defer p.conn.mu.Unlock()
	if w := p.held[willKey]; w != nil && p.view.Cached(true, []byte(w.Topic), w.QoS, w.Retain) != w.Result {
		p.setLocked(willKey, &permit{Question: w.Question})
	}
	p.rulesChangedLocked(p.srv.rights.Load())
}

// filtersReleasedLocked follows the handshake and each change of the subscriptions. p may be nil.
func (p *permits) filtersReleasedLocked() {
	if p == nil {
		return
	}
	if len(p.held) > 2*p.conn.filters.Len()+16 {
		p.pruneLocked()
		p.resumeLocked()
	}
	p.armLocked()
}

// rulesChangedLocked rechecks the filters for which a rule has come or gone. p may be nil.
func (p *permits) rulesChangedLocked(r *enforced) {
	if p == nil {
		return
	}
	for _, held := range p.held {
		if p.waiting || held.Until.IsZero() && p.delegated(r, held) {
			p.scheduleLocked(time.Now())
			return
		}
	}
}

// closeLocked stops the timer of a closed connection. p may be nil.
func (p *permits) closeLocked() {
	if p != nil && p.timer != nil {
		p.timer.Stop()
	}
}

// recheck renews the permits that have expired or were cleared, and asks about the topic of a waiting message.
func (p *permits) recheck() {
	c := p.conn
	due, wanted, ok := p.beginRecheck()
	if !ok {
		return
	}
	defer c.life.exited()
	defer c.deps.guard("authorizer")
	ctx, cancel := context.WithTimeout(c.life.ctx, recheckTimeout)
	defer cancel()
	keys, failures := slices.Collect(maps.Keys(due)), make([]error, len(due))
	p.inParallel(p.srv.load.recheckWorkers, len(keys), func(i int) bool {
		old := due[keys[i]]
		next := p.forExisting(p.askInBackground(ctx, old.Question))
		if p.renew(keys[i], old, next); keys[i] != willKey {
			failures[i] = next.Err
		}
		return true
	})
	failure := cmp.Or(failures...)
	var topic *permit
	p.inParallel(p.srv.load.recheckWorkers, len(wanted), func(i int) bool {
		next := p.askInBackground(ctx, wanted[i])
		if i == 0 {
			topic = p.forExisting(next)
		}
		return next.Err == nil
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	if topic != nil && topic.Err != nil {
		failure = topic.Err
		p.scheduleLocked(topic.Until)
	}
	if topic != nil && (topic.Err == nil || !p.waiting) {
		p.wanted = nil
	}
	if failure != nil && !p.reported && !c.life.isClosing() {
		c.report.record(&journal.Record{
			Kind: journal.Throttled, Reason: authorizerUnavailable, Detail: "deliveries wait: " + failure.Error(),
		})
	}
	p.checking, p.reported = false, failure != nil || p.reported && len(due) == 0 && !p.recoveredLocked(topic)
	p.armLocked()
	p.resumeLocked()
}

// recoveredLocked reports whether a topic, which may be nil, has got its answer, and no subscription lacks one.
func (p *permits) recoveredLocked(topic *permit) bool {
	for key, held := range p.held {
		if held.Err != nil && key != willKey {
			return false
		}
	}
	return topic != nil
}

// beginRecheck returns the work of recheck, and schedules the other permits.
func (p *permits) beginRecheck() (due map[string]*permit, wanted []authorizer.Question, ok bool) {
	c := p.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.checking || c.life.isClosing() {
		return nil, nil, false
	}
	c.life.startLocked()
	if p.checking, p.due = true, (time.Time{}); !c.filtersTaken {
		p.pruneLocked()
	}
	due = map[string]*permit{}
	r, now := c.srv.rights.Load(), time.Now()
	for key, held := range p.held {
		switch {
		case !p.delegated(r, held):
			p.setLocked(key, &permit{Question: held.Question})
		case held.Until.After(now) && held.clears == p.clears.Load():
			p.scheduleLocked(held.Until)
		default:
			due[key] = held
		}
	}
	return due, p.wanted, true
}

func (p *permits) askInBackground(ctx context.Context, q authorizer.Question) *permit {
	select {
	case p.srv.load.rechecks <- struct{}{}:
		defer func() { <-p.srv.load.rechecks }()
	case <-ctx.Done(): // only the cache can answer
	}
	next := p.ask(ctx, q)
	if next.Err != nil {
		next.Until = next.Until.Add(rand.N(recheckSpread))
	}
	return next
}

// renew replaces a permit, and ends what the new one does not allow.
func (p *permits) renew(key string, old, next *permit) {
	c := p.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := p.held[key]; now == nil || now.Question != old.Question || now != old && now.Result != authorizer.Unknown {
		return // the client has changed its subscription or its will meanwhile
	}
	if p.setLocked(key, next); c.scheduler.suspensions.has(key) {
		c.reviewAgainLocked()
	}
	r, id := c.srv.rights.Load(), &c.params.ident
	switch {
	case next.Err != nil && old.Err == nil: // the QoS 0 messages that have waited for this request are dropped
	case next.Result == authorizer.Unknown || next.clears != p.clears.Load():
		return
	case next.Result == authorizer.Allow || !p.delegated(r, next):
	case key == willKey && (next.Result == authorizer.Deny || !r.MayPublish(id, []byte(next.Topic), next.QoS, next.Retain)):
		why := causeOf(closeAuth, "no longer authorized to publish the will")
		why.barred = true
		c.life.closeLocked(why)
	case key != willKey && !r.grantsWith(next, id, key, next.QoS):
		c.reviewAgainLocked()
	}
	p.resumeLocked()
}

// suspendLocked makes the messages of a subscription wait for a new answer. A will stays as it is until then.
func (p *permits) suspendLocked(key string) {
	if key != willKey {
		p.last, p.held[key] = nil, &permit{Question: p.held[key].Question}
	}
	p.scheduleLocked(time.Now())
}

// settle reports whether no cleared permit applies any more. With force, it suspends those of subscriptions. A
// will cannot be suspended, because its permission is stored with the session: only a new answer settles it.
func (p *permits) settle(force bool) bool {
	p.conn.mu.Lock()
	defer p.conn.mu.Unlock()
	if p.conn.life.isClosing() {
		return true
	}
	settled := true
	for key, held := range p.held {
		answered, current := held.Result != authorizer.Unknown, held.clears == p.clears.Load()
		switch {
		case key == willKey:
			settled = settled && (answered && current || !p.delegated(p.srv.rights.Load(), held))
		case !answered || current:
		case force:
			p.suspendLocked(key)
		default:
			return false
		}
	}
	return settled
}

// ClearAuthorizer removes the authorizer's cached answers for some clients, and returns their number. When it
// returns, this node accepts no publish or subscription and delivers nothing on the basis of an earlier answer.
// wills counts the connected clients whose will keeps its permission, because it has no new answer yet.
func (s *Server) ClearAuthorizer(ctx context.Context, scope authorizer.Scope) (answers, wills int) {
	answers = s.cfg.Delegate.Clear(scope.Has)
	var cleared []*permits
	for _, c := range s.reg.all() {
		if p := c.params.ident.permits; p != nil && scope.Has(p.view.Client()) {
			c.mu.Lock()
			if p.clears.Add(1); len(p.held) > 0 {
				cleared = append(cleared, p)
				p.scheduleLocked(time.Now())
			}
			c.mu.Unlock()
		}
	}
	ctx, cancel := context.WithTimeout(ctx, clearWait)
	defer cancel()
	for _, p := range cleared {
		for ctx.Err() == nil && !p.settle(false) {
			time.Sleep(clearPoll)
		}
		if !p.settle(true) {
			wills++
		}
	}
	return answers, wills
}
