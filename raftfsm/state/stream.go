package state

import (
	"fmt"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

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

// stream is a partition of a stream. It is never full and its entries do not expire: only retention removes them.
type stream struct{ streamPartition }

func (*stream) limits(*command.ShardSettings) (_, _ uint64) { return 0, 0 }
func (*stream) mayExpire(uint64) bool                       { return false }
func (*stream) onExpiry(*Shard, uint64, *tick) int          { return 1 }
func (*stream) hasRetention() bool                          { return true }
func (st *stream) deadline() int64                          { return earliest(st.trimAt, st.idsDue(st.DedupS)) }

func (st *stream) onDeadline(s *Shard, t *tick) {
	st.expireIDs(s, st.DedupS, &t.trim)
	st.trim(s, &t.trim)
}

func (st *stream) publish(s *Shard, m *command.Message, msg *message) {
	switch {
	case st.Restoring: // the message would take the offset of an older one
	case st.isRepeated(s, m, st.DedupS):
		st.duplicates++
		st.markDirty(s)
	case planted("stream-append-skipped") && msg.hash%16 == 0:
	default:
		st.store(s, m, msg, s.clock)
	}
}

// store appends a message, whose retention counts from the given value of the clock.
func (st *stream) store(s *Shard, m *command.Message, msg *message, at int64) {
	before := st.box.bytes
	st.appendExpiring(s, msg, 0, qosBits(m.QoS), st.stamp(at, st.extendRuns(m.PublishedAt)))
	st.sizes.add(st.box, st.box.bytes-before)
	st.wakeReaders(s)
	if st.box.count == 1 || st.overMaxBytes() {
		st.trim(s, &trimBudget{entries: maxDrops, bytes: 2 * int64(msg.size())})
	}
}

func (st *stream) configured(s *Shard) {
	if st.DedupS == 0 {
		st.forgetIDs(s)
	}
	st.trim(s, &trimBudget{})
}

// overMaxBytes reports whether a partition is too large. Its newest message stays, whatever its size.
func (st *stream) overMaxBytes() bool {
	limit := perPartition(st.MaxBytes, st.part.Count)
	return limit != 0 && st.box.bytes > limit && st.box.count > 1
}

// trim removes the messages whose retention has ended, and sets the timer for the next trim.
func (st *stream) trim(s *Shard, budget *trimBudget) {
	b := st.box
	for st.trimAt = 0; b.count > 0 && (st.MaxAgeS != 0 || st.overMaxBytes()); {
		if budget.entries <= 0 {
			st.trimAt = s.clock
			break
		}
		first := b.next - b.count
		c, ok := s.queues.first(&st.queue, first, first+1)
		if !ok {
			s.fail(fmt.Errorf("message %d of %s: %w", first, st.label(), ErrCorrupt))
			return
		}
		if end := timesOf(c.ids).stored + st.clockError(&c) + int64(st.MaxAgeS)*1000; end > s.clock && !st.overMaxBytes() {
			st.trimAt = end + trimDelay
			break
		}
		if budget.bytes <= 0 {
			st.trimAt = s.clock
			break
		}
		budget.entries--
		budget.bytes -= int64(c.size)
		if s.hasWorkQueues() {
			st.removedAt = max(st.removedAt, timesOf(c.ids).latest)
		}
		st.discard(s, c.seq)
	}
	for len(st.runs) > 1 && st.runs[1].first <= b.next-b.count {
		st.runs = st.runs[1:]
	}
	st.schedule(s)
	st.markDirty(s)
}

func (st *stream) change(s *Shard, c *command.Stream) command.ResultCode {
	if c.Op != command.StreamUpdate {
		return command.Invalid
	}
	config := c.Config
	if c.Keep.MaxAge {
		config.MaxAgeS = st.MaxAgeS
	}
	if c.Keep.MaxBytes {
		config.MaxBytes = st.MaxBytes
	}
	if c.Keep.Dedup {
		config.DedupS = st.DedupS
	}
	st.endImport(s, c)
	st.setRetention(s, &config)
	return command.OK
}
