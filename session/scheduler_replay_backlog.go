package session

// backlogMark makes replays wait for the entries that the inbox had when they asked for their turn. So a QoS 0 copy
// overtakes no older value, and at most one page is queued. Later entries do not delay them, because a subscriber
// may never catch up.
type backlogMark struct {
	behind bool   // the inbox has entries to fetch, or withholds some
	end    uint64 // the last Page.End
	seq    uint64 // the end of the awaited backlog, or 0 until a fetch has reported it
	turn   uint64 // the last replay.turn that was given out before that fetch
	passed uint64 // the last replay.turn whose backlog has been sent
}

// admits reports whether a replay need not wait for the inbox. It returns false for nil.
func (m *backlogMark) admits(r *replay) bool {
	return r != nil && (!m.behind || r.paged || r.turn <= m.passed || !r.inbox && (!r.awaitsBacklog || r.after != ""))
}

// restart makes all replays wait for a page that is about to enter the inbox.
func (m *backlogMark) restart() { m.seq, m.turn, m.passed = 0, 0, 0 }

// beforeFetch notes the replays whose backlog the fetch will measure. q may be nil.
func (q *replays) beforeFetch() {
	if q != nil && q.mark.seq == 0 {
		q.mark.turn = q.turns
	}
}

// afterFetch sets the mark, and releases its replays once the cursor has reached it. q may be nil.
func (q *replays) afterFetch(end, cursor uint64) {
	if q == nil {
		return
	}
	m := &q.mark
	if m.end = end; m.seq == 0 && m.turn > m.passed {
		m.seq = end
	}
	if m.seq != 0 && cursor >= m.seq {
		m.seq, m.passed = 0, m.turn
	}
}

// refetchForReplaysLocked repeats an unanswered fetch if there are replays, and reports whether it does. They must
// not take the inbox for empty, and no Wake follows if it is.
func (sc *scheduler) refetchForReplaysLocked() bool {
	again := sc.inbox.rest == restUnanswered && sc.retained.replays != nil
	sc.inbox.due = sc.inbox.due || again
	return again
}

// retryForReplays follows an unanswered fetch. Its error makes the pump back off before it fetches again.
func (sc *scheduler) retryForReplays() error {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if sc.refetchForReplaysLocked() {
		return ErrUnavailable
	}
	return nil
}
