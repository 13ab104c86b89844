package state

import "slices"

// packChanged packs the sessions that have changed since the last write-back. The caller holds mu.
func (s *Shard) packChanged() {
	for _, q := range s.queues.dirty {
		if ss, ok := q.kind.(*session); ok && !ss.ended {
			ss.pack()
		}
	}
}

// pack shrinks an offline session, which may now stay unchanged for long. A device that leaves right after its SUBACK
// has an unstarted replay for each subscription, and pack replaces those with a flag each. detach restores them before
// a command changes the session. Replicas pack at different log indexes, so it must change no logical state.
func (ss *session) pack() {
	if ss.owner != nil {
		return
	}
	if len(ss.subs) < cap(ss.subs) {
		ss.subs = append(make([]*sub, 0, len(ss.subs)), ss.subs...)
	}
	for _, p := range ss.replays {
		if _, ok := ss.findSub(p.filter); !ok || p.after != "" || p.hasMarks() {
			return
		}
	}
	for _, p := range ss.replays {
		ss.subOf(p.filter).replayPacked = true
		ss.packedReplays++
	}
	ss.replays = nil
}

// unpack restores ss.replays.
func (ss *session) unpack() {
	if ss.packedReplays == 0 {
		return
	}
	ss.replays = slices.AppendSeq(make([]replay, 0, ss.packedReplays), ss.allReplays)
	ss.packedReplays = 0
	for _, u := range ss.subs {
		u.replayPacked = false
	}
}

func (ss *session) replayCount() int { return len(ss.replays) + int(ss.packedReplays) }

// allReplays yields the unfinished replays in the order of their filters, whether or not they are packed.
func (ss *session) allReplays(yield func(replay) bool) {
	if ss.packedReplays == 0 {
		slices.Values(ss.replays)(yield)
		return
	}
	for _, u := range ss.subs {
		if u.replayPacked && !yield(replay{filter: u.filter}) {
			return
		}
	}
}
