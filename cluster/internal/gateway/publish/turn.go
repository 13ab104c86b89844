package publish

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// viaSession is the path of a turn whose message the shard of its session originates. No Plan has it.
const viaSession Path = 0

// turn orders a message after the earlier ones that have the same publisher and order key (I56). Those form a line, and
// a message is in one line for each key that it has. It starts when it cannot overtake anything in its lines.
//
// A queued message takes its turn under the lock of its topic. Lines and topic queues thus agree on which of two
// messages is earlier, and cannot wait for each other. A nil turn never waits.
type turn struct {
	turns          *turns
	flow           *Flow
	resendsRefused bool
	path           Path
	topic          uint64 // a hash
	places         []place
	firstPlace     [1]place // saves an allocation for places

	// turns.mu guards these fields. The started turns of a line precede the others.
	wake                 func()
	started, sent, ended bool

	// decided is set when the turn has started or failed. failure does not change after that.
	decided atomic.Bool
	failure *session.Outcome
}

// place is the position of a turn in one line.
type place struct {
	turn       *turn
	line       uint64 // a hash; a collision only makes a message wait
	prev, next *place
}

// turns holds the lines of some publishers.
type turns struct {
	mu   sync.Mutex
	last map[uint64]*place
}

// mayFollowLocked reports whether a turn may start although its predecessor has not ended. What precedes that one
// needs no check, because the predecessor has started and cannot overtake it.
func (t *turn) mayFollowLocked(prev *place) bool {
	if prev == nil {
		return true
	}
	p := prev.turn
	sameTopic := p.topic == t.topic && (p.path == viaSession) == (t.path == viaSession) // I4 orders these
	sameLane := p.sent && p.path == Direct && t.path == Direct
	return p.started && (sameTopic || sameLane)
}

// takeIfFree takes and starts the turn of a message that its caller sends at once, unless it would have to wait.
func (t *turn) takeIfFree() bool {
	t.turns.mu.Lock()
	defer t.turns.mu.Unlock()
	for i := range t.places {
		if !t.mayFollowLocked(t.turns.last[t.places[i].line]) {
			return false
		}
	}
	if t.flowFailure() != nil {
		return false
	}
	t.joinLocked()
	t.started, t.sent = true, true
	return true
}

// take adds a turn to its lines. If it must wait, wake is called when that is over. wake must not block.
func (t *turn) take(wake func()) {
	t.turns.mu.Lock()
	defer t.turns.mu.Unlock()
	if t.failure = t.flowFailure(); t.failure != nil {
		t.ended = true
		t.decided.Store(true)
		return
	}
	t.joinLocked()
	t.advanceLocked()
	t.wake = wake
}

// await takes a turn, and blocks until it starts. It returns nil, or the outcome with which the message has failed.
func (t *turn) await(ctx context.Context) *session.Outcome {
	decided := make(chan struct{})
	if t.take(func() { close(decided) }); t.waits() {
		select {
		case <-decided:
		case <-ctx.Done():
			return &session.Outcome{Err: context.Cause(ctx)}
		}
	}
	return t.failed()
}

func (t *turn) flowFailure() *session.Outcome {
	if t.flow == nil {
		return nil
	}
	return t.flow.failure.Load()
}

func (t *turn) joinLocked() {
	ts := t.turns
	if ts.last == nil {
		ts.last = map[uint64]*place{}
	}
	for i := range t.places {
		p := &t.places[i]
		if p.prev, ts.last[p.line] = ts.last[p.line], p; p.prev != nil {
			p.prev.next = p
		}
	}
}

// waits reports whether the message must not take a step yet. Once it is false, failed has its final result.
func (t *turn) waits() bool { return t != nil && !t.decided.Load() }

// failed returns the failure of an earlier message whose resend this one would overtake, or nil.
func (t *turn) failed() *session.Outcome {
	if t == nil || !t.decided.Load() {
		return nil
	}
	return t.failure
}

func (t *turn) decideLocked() {
	if t.decided.Store(true); t.wake != nil {
		t.wake()
	}
}

// advanceLocked starts a turn if it may start, and then those that may follow it.
func (t *turn) advanceLocked() {
	for candidates := []*turn{t}; len(candidates) > 0; {
		c := candidates[len(candidates)-1]
		if candidates = candidates[:len(candidates)-1]; !c.mayStartLocked() {
			continue
		}
		c.started = true
		c.decideLocked()
		for i := range c.places {
			if next := c.places[i].next; next != nil {
				candidates = append(candidates, next.turn)
			}
		}
	}
}

func (t *turn) mayStartLocked() bool {
	for i := range t.places {
		if !t.mayFollowLocked(t.places[i].prev) {
			return false
		}
	}
	return !t.started
}

// markSent notes that a message is in the lanes of its targets.
func (t *turn) markSent() {
	if t == nil {
		return
	}
	t.turns.mu.Lock()
	defer t.turns.mu.Unlock()
	t.sent = true
	for i := range t.places {
		if next := t.places[i].next; next != nil {
			next.turn.advanceLocked()
		}
	}
}

// end takes the outcome of a message. If its publisher will resend it, the messages that wait behind it fail too.
func (t *turn) end(out session.Outcome) {
	if t == nil {
		return
	}
	var failure *session.Outcome
	if out.Err != nil || out.Code == mqtt.QuotaExceeded && t.resendsRefused {
		failure = &session.Outcome{Code: out.Code, Err: out.Err}
	}
	t.turns.mu.Lock()
	defer t.turns.mu.Unlock()
	if failure != nil && t.flow != nil {
		t.flow.failure.CompareAndSwap(nil, failure)
	}
	t.endLocked(failure)
}

// endBefore returns a callback that ends the turn and then calls done.
func (t *turn) endBefore(done func(session.Outcome)) func(session.Outcome) {
	return func(out session.Outcome) {
		t.end(out)
		done(out)
	}
}

func (t *turn) endLocked(failure *session.Outcome) {
	if t.ended {
		return
	}
	t.ended = true
	for i := 0; failure != nil && i < len(t.places); i++ {
		p := &t.places[i]
		for last := t.turns.last[p.line]; last != p && !last.turn.started; last = t.turns.last[p.line] {
			last.turn.failure = failure
			last.turn.endLocked(failure)
			last.turn.decideLocked()
		}
	}
	for i := range t.places {
		t.turns.leaveLocked(&t.places[i])
	}
	for i := range t.places {
		p := &t.places[i]
		if p.next != nil {
			p.next.turn.advanceLocked()
		}
		p.prev, p.next = nil, nil
	}
}

func (ts *turns) leaveLocked(p *place) {
	if p.prev != nil {
		p.prev.next = p.next
	}
	switch {
	case p.next != nil:
		p.next.prev = p.prev
	case p.prev != nil:
		ts.last[p.line] = p.prev
	default:
		delete(ts.last, p.line)
	}
}
