package session

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/internal/lib/admission"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// replays are those of one connection. A client may subscribe to thousands of filters at once, so nothing
// here looks at all of them.
type replays struct {
	of    map[string]*replay     // by filter
	queue [replayKinds][]*replay // whose turn may come; what is held, or gone, is passed over when it comes
	turns uint64                 // how many turns were given out
	open  []*replay              // those that are being read or have a page, and some that had
	busy  []*replay              // what the pump works on
	width int                    // how many it takes at once
	bytes int                    // the sum of their storedBytes
	mark  backlogMark
	// ticket admits the pages that the pump reads next or works on. awaitsTicket means that a goroutine waits for it.
	ticket       admission.Ticket
	awaitsTicket bool
	lastCost     int // of the previous pages, as an estimate of what is left
}

// The kinds of replays by what is to be done next.
const (
	replayPaged   = iota // a page is to be sent, or offered again
	replayToInbox        // a page is to be read for the inbox
	replayHere           // one is to be read for this connection
	replayKinds
)

// replayWidth is how many filters are looked up at once, and committed together, at most; it begins with
// replayFirst. Each alone costs a round of the quorum of each shard, and a commit: with 10,000 filters the
// last message came after 22 s.
const replayWidth = 512

// maxPendingBytes bounds the filters of the replays that a shard tracks for one session. They are part of the
// session's record, which every write-back of the session encodes whole. A client cannot reach the bound with
// the default mqtt.max_subscriptions and mqtt.max_topic_bytes.
const maxPendingBytes = 10 << 20

// tooManyReplays is the reason for a refusal because of maxPendingBytes.
const tooManyReplays = "too many subscriptions of the session have yet to receive their retained messages"

// pendingBytes is the size of a replay in a session's record: its filter and two lengths.
func pendingBytes(filter string) int { return len(filter) + 4 }

// storedBytes is how much of maxPendingBytes a replay uses. r may be nil.
func (r *replay) storedBytes() int {
	if r == nil || !r.inbox {
		return 0
	}
	return pendingBytes(r.sub.Filter)
}

// startsReplay reports whether a subscription of a persistent session starts a replay that the shard tracks.
func startsReplay(sub *command.Subscription, existed, device bool) bool {
	return (sub.QoS > 0 || device) && (sub.RetainHandling == 0 || sub.RetainHandling == 1 && !existed)
}

// AdmitReplay returns a *RefusedError if an offline session has no room for the replay of a subscription.
// pending are the filters of its unfinished replays, and existed says that it already has the filter.
func AdmitReplay(pending []string, sub *command.Subscription, existed bool) error {
	size := pendingBytes(sub.Filter)
	for _, filter := range pending {
		size += pendingBytes(filter)
	}
	if size > maxPendingBytes && startsReplay(sub, existed, sub.Inbox) && !slices.Contains(pending, sub.Filter) {
		return ErrRefused(mqtt.QuotaExceeded, tooManyReplays)
	}
	return nil
}

// replayBudget is what is left of maxPendingBytes for a batch of SUBSCRIBE packets.
type replayBudget struct {
	bytes   int
	counted map[string]bool // requested filters that are already subtracted
}

// replayBudget reads the budget under one lock, because the pump may finish replays meanwhile. The caller has
// taken the filters, so none can be added.
func (sc *scheduler) replayBudget(packets []*mqtt.Subscribe) *replayBudget {
	b := &replayBudget{bytes: maxPendingBytes, counted: map[string]bool{}}
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if sc.retained.replays == nil {
		return b
	}
	b.bytes -= sc.retained.replays.bytes
	for _, p := range packets {
		for i := range p.Filters {
			if filter := p.Filters[i].Filter; sc.retained.replays.find(filter).storedBytes() > 0 {
				b.counted[filter] = true
			}
		}
	}
	return b
}

func (r *replay) kind() int {
	switch {
	case r.paged:
		return replayPaged
	case r.inbox:
		return replayToInbox
	}
	return replayHere
}

// find returns the replay of a filter, nil if there is none.
func (q *replays) find(filter string) *replay {
	if q == nil {
		return nil
	}
	return q.of[filter]
}

// goesOn tells whether a replay has not ended, nor been replaced.
func (q *replays) goesOn(r *replay) bool { return q.find(r.sub.Filter) == r }

// enqueue gives a replay its turn behind the others, unless it is held, or the pump has it. Among many
// replays, one that has begun goes first instead, because its position is a topic in the session's record.
func (q *replays) enqueue(r *replay) {
	if r.held || r.empty || r.waits || !q.goesOn(r) || slices.Contains(q.busy, r) {
		return
	}
	q.turns++
	r.turn, r.waits = q.turns, true
	k := r.kind()
	if k == replayToInbox && r.after != "" && len(q.of) > replayWidth {
		q.queue[k] = slices.Insert(q.queue[k], 0, r)
		return
	}
	q.queue[k] = append(q.queue[k], r)
}

// first returns the replay of a kind whose turn it is, nil for none.
func (q *replays) first(kind int) *replay {
	if q == nil {
		return nil
	}
	for len(q.queue[kind]) > 0 {
		r := q.queue[kind][0]
		if q.goesOn(r) && !r.held && r.kind() == kind {
			return r
		}
		q.pop(kind)
		q.enqueue(r) // it may be of another kind by now: a page of it was read or given up while it waited
	}
	return nil
}

func (q *replays) pop(kind int) {
	r := q.queue[kind][0]
	r.waits = false
	q.queue[kind][0] = nil
	q.queue[kind] = q.queue[kind][1:]
}

// take gives the pump a replay, and those behind it that can be served together with it.
func (q *replays) take(r *replay) { q.takeUpTo(r, max(q.width, replayFirst)) }

func (q *replays) takeUpTo(r *replay, most int) {
	kind := r.kind()
	for next := r; next != nil && next.inbox == r.inbox && q.mark.admits(next) && len(q.busy) < most; next = q.first(kind) {
		q.pop(kind)
		q.busy = append(q.busy, next)
	}
}

// add adds a replay, in the place of an older one of its filter.
func (rs *retainedSource) add(r *replay) {
	if rs.replays == nil {
		rs.replays = &replays{of: make(map[string]*replay)}
	}
	rs.replays.bytes += r.storedBytes() - rs.replays.find(r.sub.Filter).storedBytes()
	rs.replays.of[r.sub.Filter] = r
	rs.replays.enqueue(r)
}

// remove ends the replay of a filter.
func (rs *retainedSource) remove(filter string) {
	if rs.replays == nil {
		return
	}
	rs.replays.bytes -= rs.replays.find(filter).storedBytes()
	delete(rs.replays.of, filter)
	if len(rs.replays.of) == 0 && len(rs.replays.busy) == 0 && rs.replays.ticket.Empty() && !rs.replays.awaitsTicket {
		rs.replays = nil // most connections never have one again
	}
}

// replayed ends the use of replays by the pump.
func (sc *scheduler) replayed() {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	q := sc.retained.replays
	busy := q.busy
	q.busy = nil
	for _, r := range busy { // enqueue decides whether the next ones get their turn first
		q.enqueue(r)
	}
	sc.endReplayTurnLocked()
	sc.life.broadcastLocked()
}

// openLocked notes that a page is being read.
func (q *replays) openLocked(r *replay) {
	if !r.open {
		r.open = true
		q.open = append(q.open, r)
	}
}

// opened returns the replays that are being read or have a page. q may be nil.
func (q *replays) opened() []*replay {
	if q == nil {
		return nil
	}
	q.open = slices.DeleteFunc(q.open, func(r *replay) bool {
		r.open = r.reading || r.paged
		return !r.open
	})
	return q.open
}

// widen learns from a page of each of some replays how many can be taken at once.
func (q *replays) widen(group []*replay) {
	msgs, size := 0, 0
	for _, r := range group {
		msgs += len(r.page)
		size += len(r.page) * r.size
	}
	if msgs > replayMessages || size > replayBytes {
		q.width = max(1, len(group)/2)
	} else {
		q.width = min(2*max(q.width, replayFirst), replayWidth)
	}
}
