package lane

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// errNotOwner is the outcome of an acknowledgement in the half of a shard that does not have the session.
var errNotOwner = fmt.Errorf("%w: the session is in another shard", session.ErrStale)

// outcome is what one heir has reported for a command.
type outcome struct {
	res      command.Result
	index    uint64
	err      error
	reported bool
}

// applied reports whether the heir's shard has certainly seen the command.
func (o *outcome) applied() bool {
	return o.reported && (o.err == nil || errors.Is(o.err, ErrNoResult))
}

// join combines the outcomes of a command in all heirs of a lane.
type join struct {
	heirs   []*Lane
	hasLate bool

	mu         sync.Mutex
	done, late DoneFn    // guarded by mu; nil once called
	outcomes   []outcome // guarded by mu, by heir
}

// newJoin returns nil if nobody waits for the command. done is nil if the caller has already timed out.
func newJoin(heirs []*Lane, done, late DoneFn) *join {
	if done == nil && late == nil {
		return nil
	}
	return &join{heirs: heirs, hasLate: late != nil, done: done, late: late, outcomes: make([]outcome, len(heirs))}
}

// callbacks returns the callbacks for the copy of the command in one heir.
func (j *join) callbacks(heir int) (done, late DoneFn) {
	if j == nil {
		return nil, nil
	}
	done = func(res command.Result, index uint64, err error) { j.report(heir, outcome{res, index, err, true}) }
	if j.hasLate {
		late = done
	}
	return done, late
}

// report records an outcome. It calls done when every heir has reported. If that was with a timeout, it calls
// late once every heir has applied the command.
func (j *join) report(heir int, o outcome) {
	j.mu.Lock()
	if !j.outcomes[heir].applied() { // a timeout can be reported just after the result that overtook it
		j.outcomes[heir] = o
	}
	if slices.ContainsFunc(j.outcomes, func(o outcome) bool { return !o.reported }) {
		j.mu.Unlock()
		return
	}
	merged, call := j.mergeLocked(), j.done
	j.done = nil
	if merged.applied() {
		if call == nil {
			call = j.late
		}
		j.late = nil
	}
	j.mu.Unlock()
	if call != nil {
		call(merged.res, merged.index, merged.err)
	}
}

// mergeLocked returns the outcome that the caller gets. NotOwner is discarded, and a failure in one heir wins
// over success in another. Among equal results the first wins, which is the parent's: a gateway that has the
// parent's new routes has the child's too, but not the other way round (I5).
func (j *join) mergeLocked() outcome {
	var best outcome
	var by command.Answerer
	var forgotten error
	for i := range j.outcomes {
		o := &j.outcomes[i]
		if !o.applied() {
			return outcome{err: o.err}
		}
		at := j.heirs[i].Answerer(&o.res)
		if i == 0 || weight(o) > weight(&best) {
			best, by.Shard = *o, at.Shard
		}
		if o.err != nil {
			forgotten = o.err
		}
		if o.res.Code != command.NotOwner {
			by.Slots = span(by.Slots, at.Slots)
		}
	}
	best.res.By, best.err = &by, forgotten
	return best
}

// weight orders outcomes by how much the caller needs to know of them.
func weight(o *outcome) int {
	switch {
	case o.res.Code == command.NotOwner:
		return 0
	case o.err != nil:
		return 1
	case o.res.Code == command.NoMatch:
		return 2
	case o.res.Code == command.OK, o.res.Code == command.Duplicate:
		return 3
	}
	return 4
}

// span returns the smallest range that contains a and b. a may be empty.
func span(a, b command.SlotRange) command.SlotRange {
	if a.From == a.To {
		return b
	}
	return command.SlotRange{From: min(a.From, b.From), To: max(a.To, b.To)}
}

// joinAcks returns a callback that calls done when it has been called n times. The acknowledgement counts as
// recorded if the owner of the session has recorded it and no heir has failed.
func joinAcks(n int, done func(error)) func(error) {
	var mu sync.Mutex
	result := errNotOwner
	return func(err error) {
		mu.Lock()
		if errors.Is(result, errNotOwner) || result == nil && !errors.Is(err, errNotOwner) {
			result = err
		}
		n--
		last, final := n == 0, result
		mu.Unlock()
		if last {
			done(final)
		}
	}
}
