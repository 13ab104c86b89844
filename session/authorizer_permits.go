package session

import (
	"context"
	"maps"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/authorizer"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

const (
	// resumeWait is how long the CONNACK of a resumed session waits for the answers about its subscriptions.
	resumeWait = time.Second
	// willKey is the key of the will in permits.held. No filter is empty.
	willKey = ""
)

// permits has the authorizer's answers about the subscriptions and the will of one connection. A delivery uses
// the answer for its subscription, so it needs no request. Conn.mu guards the fields of the second group.
type permits struct {
	srv         *Server
	conn        *Conn // nil for a client without a connection
	view        *authorizer.View
	clears      atomic.Uint32 // how often an operator has cleared the client's answers
	blocked     atomic.Bool   // the reader waits for an answer
	unblockedAt atomic.Int64  // when such a wait or the handshake last ended, in ns of node.now

	held     map[string]*permit    // by filter
	last     *permit               // the one that allowed the last delivery, or nil
	waiting  bool                  // a message waits for an answer, so the pump does not run
	wanted   []authorizer.Question // its topic if no subscription covers that, then those of the next messages
	checking bool                  // recheck runs
	reported bool                  // the history says that messages wait
	due      time.Time             // when the timer fires; zero if it does not
	timer    *time.Timer
}

// permit is a question with its answer. The answer is zero while a rule decides. A permit is immutable.
type permit struct {
	authorizer.Question
	authorizer.Answer
	clears uint32 // permits.clears before the request
}

func (p *permits) ask(ctx context.Context, q authorizer.Question) *permit {
	clears := p.clears.Load()
	return &permit{Question: q, Answer: p.view.Ask(ctx, q), clears: clears}
}

// setLocked replaces a permit, or removes it if next is nil, and schedules its recheck.
func (p *permits) setLocked(key string, next *permit) {
	if p.last = nil; next == nil {
		delete(p.held, key)
		return
	}
	if p.held == nil {
		p.held = map[string]*permit{}
	}
	p.held[key] = next
	switch {
	case next.Until.IsZero():
	case next.clears != p.clears.Load():
		p.suspendLocked(key)
	default:
		p.scheduleLocked(next.Until)
	}
}

// pruneLocked forgets the permits of filters that the session no longer has. Nobody may have taken the filters.
// A denial stays while messages are queued, because each of their topics would otherwise need a request of its own.
func (p *permits) pruneLocked() {
	p.last = nil
	c, r := p.conn, p.srv.rights.Load()
	maps.DeleteFunc(p.held, func(key string, held *permit) bool {
		return key != willKey && !c.filters.Has(key) && !c.scheduler.suspensions.has(key) &&
			(c.scheduler.local.empty() || r.grantsWith(held, &c.params.ident, key, held.QoS))
	})
}

// askFilter returns the permit for a filter. It makes no request if a rule decides.
func (p *permits) askFilter(ctx context.Context, id *Identity, filter string, qos byte) *permit {
	subject, _ := router.ACLSubject(filter)
	q := authorizer.Question{Topic: subject, QoS: qos}
	if r := p.srv.rights.Load(); !r.delegates(id, false, []byte(subject)) || r.deniesShare(id, filter) {
		return &permit{Question: q}
	}
	return p.ask(ctx, q)
}

// grantsWith is grants for a client with a permit for the filter, which may be nil. Only a decision takes a
// subscription away, so an unknown result keeps it.
func (r *enforced) grantsWith(held *permit, id *Identity, filter string, qos byte) bool {
	if held == nil || held.Result == authorizer.Ignore || !r.delegates(id, false, []byte(held.Topic)) {
		return r.grants(id, filter, qos)
	}
	return held.Result != authorizer.Deny && !r.deniesShare(id, filter)
}

// authorizeFilter decides a new subscription, and may wait for the authorizer. After an error nothing is decided.
func (s *Server) authorizeFilter(ctx context.Context, id *Identity, filter string, qos byte) (bool, error) {
	p := id.permits
	if p == nil {
		return s.rights.Load().grants(id, filter, qos), nil
	}
	next := p.askFilter(ctx, id, filter, qos)
	if next.Err != nil || !s.rights.Load().grantsWith(next, id, filter, qos) {
		return false, next.Err
	}
	if c := p.conn; c != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		p.setLocked(filter, next)
		p.resumeLocked()
	}
	return true, nil
}

// askStored gets the permits of a resumed session. Those that take too long are left to recheck.
func (p *permits) askStored(ctx context.Context, subs []command.Subscription) {
	ctx, release := p.srv.handshakeContext(ctx, resumeWait)
	defer release()
	p.inParallel(p.srv.load.workers, len(subs), func(i int) bool {
		filter := router.CanonicalFilter(subs[i].Filter)
		if router.CheckFilter(filter, 0, 0) != nil {
			return true // see upgradeFilters
		}
		next := p.askFilter(ctx, &p.conn.params.ident, filter, subs[i].QoS)
		if next.Err != nil && ctx.Err() != nil {
			next.Answer = authorizer.Answer{Until: time.Now()}
		}
		p.conn.mu.Lock()
		defer p.conn.mu.Unlock()
		p.setLocked(filter, p.forExisting(next))
		return true
	})
}

// forExisting turns an unclear answer that would end a subscription, or drop a message, into a failure.
func (p *permits) forExisting(next *permit) *permit {
	if !next.Unclear || next.Publish || p.srv.rights.Load().MaySubscribe(&p.conn.params.ident, next.Topic, next.QoS) {
		return next
	}
	failed := *next
	failed.Answer = authorizer.Answer{Until: time.Now().Add(recheckSpread), Err: errAuthorizerUnclear}
	return &failed
}

// keepsLocked reports whether a session may keep a subscription.
func (d *deps) keepsLocked(r *enforced, filter string, qos byte) bool {
	id := &d.params.ident
	if id.permits == nil {
		return r.grants(id, filter, qos)
	}
	return r.grantsWith(id.permits.held[filter], id, filter, qos)
}

// coveringLocked returns the most permissive permit whose filter matches a topic, or nil.
func (p *permits) coveringLocked(topic []byte) (best *permit) {
	if p.last != nil && (p.last.Topic == string(topic) || router.Matches(p.last.Topic, topic)) {
		return p.last
	}
	if exact := p.held[string(topic)]; exact != nil && exact.Result == authorizer.Allow && exact.Topic == string(topic) {
		p.last = exact
		return exact
	}
	for _, held := range p.held {
		switch {
		case held.Publish || !router.Matches(held.Topic, topic):
		case held.Result == authorizer.Allow:
			p.last = held
			return held
		case !p.delegated(p.srv.rights.Load(), held): // a rule decides the filter, but not this topic
		case best == nil || best.Result == authorizer.Deny || held.Result == authorizer.Unknown:
			best = held
		}
	}
	return best
}

// authorizeLocked decides a delivery, with the results of sendLocked. A message that can wait for the authorizer
// is blocked. A job that is a dead letter also needs the permission on each topic that it had before (I30).
func (s *sender) authorizeLocked(o *outgoing, r *enforced) (blocked bool, rejected dropReason) {
	if o.permitted {
		return false, 0
	}
	for topic, moved := o.Topic, true; moved; _, topic, moved = command.CutDeadLetter(topic) {
		blocked, rejected = s.authorizeTopicLocked(o, topic, r)
		if blocked || rejected != 0 || !o.msg.Job || planted("dead-letter-unchecked") {
			break
		}
	}
	return blocked, rejected
}

func (s *sender) authorizeTopicLocked(o *outgoing, topic []byte, r *enforced) (blocked bool, rejected dropReason) {
	id := &s.params.ident
	var delegated, allowed bool
	if id.permits == nil {
		allowed = !s.withheld(r, topic)
	} else if delegated, allowed = r.delegator.Delegates(id, false, topic); delegated {
		switch result, waits := id.permits.deliveryLocked(o, topic); result {
		case authorizer.Unknown:
			if waits {
				return true, 0
			}
			return false, dropAuthorizer
		case authorizer.Ignore:
			allowed = r.MayReceive(id, topic)
		case authorizer.Allow:
			allowed = true
		}
	}
	if !allowed {
		return false, dropDenied
	}
	return false, 0
}

// canWait reports whether a message waits for an answer. A live QoS 0 message waits for a request that is pending,
// but not for the end of an outage.
func (o *outgoing) canWait(pending bool) bool {
	return o.QoS > 0 || o.entry != nil || o.replayed || pending && (o.share == "" || o.lastOffer)
}

// deliveryLocked returns the authorizer's result for a delivery, and arranges a request if that is unknown. A
// message of a stream or of an ended subscription has no permit, so its topic counts as the filter. So does an
// earlier topic of a dead letter.
func (p *permits) deliveryLocked(o *outgoing, topic []byte) (_ authorizer.Result, waits bool) {
	held, subscribed := p.coveringLocked(topic), !o.streamed && len(topic) == len(o.Topic)
	if held != nil && (held.Result == authorizer.Allow || subscribed) {
		if held.Result == authorizer.Unknown {
			waits = o.canWait(held.Err == nil)
			p.awaitLocked(held, waits)
		}
		return held.Result, waits
	}
	answer := p.view.CachedAnswer(false, topic, 0, false)
	if answer.Unclear {
		answer = p.forExisting(&permit{Question: authorizer.Question{Topic: string(topic)}, Answer: answer}).Answer
	}
	if answer.Result == authorizer.Unknown {
		waits = o.canWait(answer.Err == nil && !p.reported)
		if p.waiting = p.waiting || waits; p.wanted == nil {
			p.wanted = []authorizer.Question{{Topic: string(topic)}}
			p.scheduleLocked(time.Now())
		}
	}
	return answer.Result, waits
}

// awaitLocked makes sure that a permit without a result is rechecked. With wait, the pump stops until then.
func (p *permits) awaitLocked(held *permit, wait bool) {
	if p.waiting = p.waiting || wait; held.Until.IsZero() { // the rule that decided is gone
		p.scheduleLocked(time.Now())
	}
}

// holdsStreamLocked reports whether the reader of a stream must wait for the authorizer. p may be nil.
func (p *permits) holdsStreamLocked(r *enforced, filter string) bool {
	if p == nil {
		return false
	}
	held := p.held[filter]
	if held == nil || held.Result != authorizer.Unknown || !p.delegated(r, held) {
		return false
	}
	p.awaitLocked(held, true)
	return true
}

func (p *permits) delegated(r *enforced, held *permit) bool {
	return r.delegates(&p.conn.params.ident, held.Publish, []byte(held.Topic))
}

// holdsPumpLocked reports whether a message waits for the authorizer. p may be nil.
func (p *permits) holdsPumpLocked() bool { return p != nil && p.waiting }

// inOutageLocked reports whether a message waits although a recheck has ended. p may be nil.
func (p *permits) inOutageLocked() bool { return p.holdsPumpLocked() && p.reported }

// resumeLocked offers the waiting messages again.
func (p *permits) resumeLocked() {
	if p.waiting {
		p.waiting = false
		p.conn.scheduler.resumeLocked()
	}
}
