package state

import "fmt"

const (
	// trimBytes bounds the messages that one Tick removes from streams, because it reads them under the lock.
	trimBytes = 16 << 20
	// trimDelay is how many ms a message outlives its retention, so that a busy stream needs one Tick a second.
	trimDelay = 1000
)

// trimBudget is what a command may still remove.
type trimBudget struct {
	entries int
	bytes   int64
}

// overMaxBytes reports whether a partition is too large. Its newest message stays, whatever its size.
func (ss *session) overMaxBytes() bool {
	limit := perPartition(ss.share.stream.MaxBytes, ss.share.part.Count)
	return limit != 0 && ss.box.bytes > limit && ss.box.count > 1
}

// trimStream removes the messages whose retention has ended, and sets the timer for the next trim.
func (s *Shard) trimStream(ss *session, budget *trimBudget) {
	st, b := ss.share.stream, ss.box
	for ss.expiresAt = 0; b.count > 0 && (st.MaxAgeS != 0 || ss.overMaxBytes()); {
		if budget.entries <= 0 {
			ss.expiresAt = s.clock
			break
		}
		first := b.next - b.count
		c, ok := s.queues.first(ss, first, first+1)
		if !ok {
			s.fail(fmt.Errorf("message %d of %s: %w", first, nameOf(ss), ErrCorrupt))
			return
		}
		if end := timesOf(c.ids).stored + st.clockError(&c) + int64(st.MaxAgeS)*1000; end > s.clock && !ss.overMaxBytes() {
			ss.expiresAt = end + trimDelay
			break
		}
		if budget.bytes <= 0 {
			ss.expiresAt = s.clock
			break
		}
		budget.entries--
		budget.bytes -= int64(c.size)
		s.discard(ss, c.seq)
	}
	for len(st.runs) > 1 && st.runs[1].first <= b.next-b.count {
		st.runs = st.runs[1:]
	}
	s.updateLife(ss)
	s.queues.markDirty(ss)
}
