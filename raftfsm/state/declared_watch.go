package state

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// watch is a member's side of declared queues: it times their jobs, and sends a last attempt alone. See DESIGN.md.
type watch struct {
	suspects  rangeSet // entries that must be alone in flight; the first one is still held
	oldest    uint64   // no entry is older; it is updated only when it is needed
	due       int64    // the next timeout
	abandoned rangeSet // entries that have timed out, but whose packet IDs the connection still uses
	legacyWatch
}

const (
	causeAckTimeout = "ack_timeout"
	// kickAgainMS is the time after which a kick is repeated, because effects can be lost.
	kickAgainMS = 1000
	// Only a new connection frees the packet IDs of abandoned entries. It is needed when there are maxAbandoned, or
	// abandonedSpan entries after one, shortly before its ID comes round again.
	maxAbandoned, abandonedSpan = 1024, 30_000
)

func (ss *session) ackDue() int64 {
	if ss.box == nil || ss.box.watch == nil {
		return 0
	}
	return ss.box.watch.due
}

// movable reports whether an entry may go to another member. It has QoS 2 only if it is older than the options.
func (it held) movable() bool { return it.qos < 2 }

// timeoutAt returns the deadline of an entry, or 0 if its timer does not run.
func (h *hold) timeoutAt(it held) int64 {
	if it.since == 0 || h.options.AckTimeoutS == 0 {
		return 0
	}
	return it.since + int64(h.options.AckTimeoutS)*1000
}

// watchHold takes the options of a queue from a delivery. If that has a message, it is the newest entry.
func (ss *session) watchHold(s *Shard, c *command.ShareDeliver) {
	b := ss.box
	if b.watch == nil {
		if !c.Options.Watched() && c.Attempt == 0 {
			return
		}
		b.watch = new(watch)
	}
	for i := range b.holds {
		if h := &b.holds[i]; h.share == c.Share && h.filter == c.Filter {
			if h.options.AckTimeoutS != c.Options.AckTimeoutS {
				if _, timed := h.find(b.watch.timed); timed {
					b.watch.timed = 0
				}
				h.restartTimers(s, 0)
			}
			if h.options, h.declared = c.Options, c.Attempt != 0; h.options.ExplicitAck {
				h.startAnswerTimers(s)
			}
		}
	}
	if c.Suspect && c.Options.DeliveryLimit != 0 && !planted("last-attempt-not-alone") {
		b.watch.suspects.add(b.next - 1)
	}
	ss.rewatch(s)
}

func (s *Shard) applyReconfigure(c *command.ShareDeliver) command.ResultCode {
	if c.Origin.Shard != 0 && !s.takeOrigin(&c.Origin) {
		return command.Duplicate
	}
	ss := s.find(c.Key)
	if ss == nil {
		return command.OK
	}
	if ss.box != nil {
		ss.watchHold(s, c)
	}
	if u, fence := ss.memberOf(c.Filter); c.Fence != 0 && c.Fence == fence && ss.owner != nil {
		s.tellShare(u, command.ShareOnline, 0)
	}
	return command.OK
}

// rewatch follows a change of the shared entries of an inbox.
func (ss *session) rewatch(s *Shard) {
	b, w := ss.box, ss.box.watch
	if w == nil {
		return
	}
	if len(w.suspects)+len(w.abandoned) > 0 { // the connection learns of abandoned entries from Page.Floor
		s.wake(ss)
	}
	for len(w.suspects) > 0 && !b.held(w.suspects[0].From) {
		w.suspects.remove(w.suspects[0].From)
	}
	if len(w.suspects) > 0 && w.oldest < w.suspects[0].From {
		w.oldest = s.queues.next(&ss.queue, w.oldest)
	}
	if ss.markDirty(s); !s.hasWorkQueues() {
		ss.legacyDeadline(s)
	} else if due := earliest(ss.nextTimeout(s), b.answerDue()); due != w.due {
		w.due = due
		ss.schedule(s)
	}
}

// nextTimeout starts the timer of the oldest entry, and returns when timeOut must run. In a hold, no entry times out
// before the first.
func (ss *session) nextTimeout(s *Shard) (due int64) {
	b, w := ss.box, ss.box.watch
	if ss.owner != nil && b.needsPacketIDs() {
		return s.clock
	}
	for i := range b.holds {
		h := &b.holds[i]
		first := &h.items[0]
		if ss.owner == nil { // the options or the feature level are newer than the disconnect
			if h.options.Watched() && slices.ContainsFunc(h.items, held.movable) {
				return s.clock
			}
			continue
		}
		if h.options.ExplicitAck {
			continue
		}
		if first.since == 0 && h.options.AckTimeoutS != 0 {
			if !b.held(w.oldest) {
				w.oldest = s.queues.next(&ss.queue, w.oldest)
			}
			if first.seq == w.oldest {
				first.since = s.clock
			}
		}
		due = earliest(due, h.timeoutAt(*first))
	}
	return due
}

func (b *inbox) needsPacketIDs() bool {
	return len(b.watch.abandoned) > 0 && b.next-b.watch.abandoned[0].From > abandonedSpan
}

// restartTimers starts the timers of the entries that the worker has passed, and restarts those after a sequence.
func (h *hold) restartTimers(s *Shard, after uint64) {
	for i := range h.items {
		it := &h.items[i]
		if it.since == 0 && it.seq > h.passed {
			return
		}
		if it.since == 0 || it.seq > after {
			it.since = s.clock
		}
	}
}

// noteAnswers precedes an Ack. A worker that answers a job has passed the earlier ones of its partition, and a worker
// that answers any message may not have begun the later ones.
func (ss *session) noteAnswers(s *Shard, a *command.Ack) {
	b := ss.box
	if a.Progress && s.appliesAckProgress() {
		for i := range b.holds {
			if h := &b.holds[i]; h.options.AckTimeoutS != 0 && !h.options.ExplicitAck {
				h.restartTimers(s, 0)
			}
		}
	}
	for _, r := range a.Done {
		if len(b.watch.abandoned) > 0 {
			b.watch.abandoned.cut(r.From, min(r.To, b.next)+1)
		}
	}
	for _, answered := range [...]rangeSet{a.Done, a.Received} {
		for i := range b.holds {
			h := &b.holds[i]
			if len(answered) == 0 || h.options.AckTimeoutS == 0 || h.options.ExplicitAck {
				continue
			}
			for _, it := range h.items {
				if it.seq > answered[len(answered)-1].To {
					break
				}
				if it.qos > 0 && answered.contains(it.seq) {
					h.passed = max(h.passed, it.seq)
				}
			}
			h.restartTimers(s, answered[0].From)
		}
	}
}

// isolate ends a page before the first suspect or, once that is the oldest entry, after it.
func (f *fetch) isolate(b *inbox) {
	if b.watch == nil || len(b.watch.suspects) == 0 {
		return
	}
	if limit := max(b.watch.suspects[0].From-1, b.watch.oldest); limit <= f.limit {
		f.limit, f.isolated = limit, true
	}
}

// timeOut acts on a missed deadline, and returns the number of messages that it has taken from the member.
func (ss *session) timeOut(s *Shard) int {
	before := ss.box.count
	switch {
	case !s.hasWorkQueues():
		ss.legacyTimeOut(s)
	case ss.owner == nil:
		ss.giveBackTelling(s, countsAttempts)
		ss.rewatch(s)
	default:
		ss.abandonPassed(s)
		if ss.rewatch(s); s.reached(ss.nextTimeout(s)) {
			ss.kickOverdue(s)
		} else if s.reached(ss.ackDue()) {
			ss.askOverdue(s)
		}
	}
	ss.markDirty(s)
	return int(before - ss.box.count)
}

// abandonPassed returns the overdue jobs of a worker that has gone on to later ones. Closing its connection would cost
// each of its other jobs an attempt.
func (ss *session) abandonPassed(s *Shard) {
	w := ss.box.watch
	left := min(int(ss.receiveMax)/8, maxAbandoned) - int(w.abandoned.size())
	ss.removeHeld(s, returnReason{failure: command.FailedTimeout}, func(h *hold, it held) bool {
		if left <= 0 || h.options.ExplicitAck || it.seq > h.passed || !it.movable() || !s.reached(h.timeoutAt(it)) {
			return false
		}
		left--
		return w.abandoned.add(it.seq)
	})
}

func (ss *session) kickOverdue(s *Shard) {
	ss.box.watch.due = s.clock + kickAgainMS
	s.kick(ss, KickAckTimeout)
}
