package state

import (
	"encoding/binary"
	"fmt"
)

// sweepStep is how many records of ended sessions one write-back deletes at most, sweepBytes how many bytes
// it reads for that, unless one record has more.
const (
	sweepStep  = 20000
	sweepBytes = 16 << 20
	// sweepSeek is what finding an inbox costs, in records. A split ends half of a shard's inboxes at once.
	sweepSeek = 8
)

// Sweeping reports whether inboxes of ended sessions or unused log entries are still in the store, or leftovers of
// a cut in memory. Each WriteBack deletes a part, even if it has nothing else to write.
func (s *Shard) Sweeping() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return len(s.queues.sweeps)+len(s.queues.newSweeps)+len(s.leftovers)+s.logs.set.Unswept() > 0
}

// DeletedBytes estimates how many bytes of messages this replica has deleted from its store since the process
// started. The last ones may wait for a WriteBack.
func (s *Shard) DeletedBytes() uint64 { return s.deleted.Load() }

// sweep deletes the inbox records of ended sessions, some in each write-back, because the shard applies nothing
// meanwhile. They are not part of the logical state.
func (w *writer) sweep() error {
	s := w.s
	if len(s.queues.sweeps) == 0 {
		return nil
	}
	budget, read, expired := sweepStep, 0, s.opts.SweepTimer()
	var first []uint64 // the first sequences of the inbox
	for len(s.queues.sweeps) > 0 && budget > 0 && read < sweepBytes {
		sid := s.queues.sweeps[0]
		lo, hi := keyU64(nil, keyEntry, sid), keyU64(nil, keyEntry, sid+1)
		end := hi
		first = first[:0]
		err := scanStored(s.store, sid, 0, noSeq, nil, func(c entryInfo, inline []byte) bool {
			if budget == 0 || read >= sweepBytes {
				end = keyU64s(nil, keyEntry, sid, c.seq)
				return false
			}
			budget--
			read += len(inline)
			w.sweepEntry(sid, &c)
			if len(first) < rangeDeleteFrom {
				first = append(first, c.seq)
			}
			return true
		})
		if err != nil {
			return fmt.Errorf("sweep session %d: %w", sid, err)
		}
		budget -= sweepSeek
		if len(first) == rangeDeleteFrom {
			w.b.DeleteRange(lo, end)
		} else { // thousands of range tombstones would slow down every read of the store
			for _, seq := range first {
				w.b.Delete(keyU64s(w.key[:0], keyEntry, sid, seq))
			}
		}
		if len(end) == len(hi) {
			w.b.Delete(keyU64(nil, keySwept, sid))
			s.mu.Lock() // other goroutines call Sweeping
			s.queues.sweeps = s.queues.sweeps[1:]
			s.mu.Unlock()
		}
		if expired() {
			break
		}
	}
	return nil
}

func (w *writer) sweepEntry(sid uint64, c *entryInfo) {
	w.s.msgs.noteDeleted(c.size, c.large != 0)
	if c.shared != 0 {
		w.refs[c.shared]--
	}
	if c.large != 0 {
		w.letSwept(c.large)
	}
	if c.expiresAt != 0 {
		w.b.Delete(keyX(w.key[:0], c.expiresAt, sid, c.seq))
	}
}

func appendU32(dst []byte, v uint32) []byte { return binary.BigEndian.AppendUint32(dst, v) }

func beUint64(b []byte) uint64 { return binary.BigEndian.Uint64(b) }
