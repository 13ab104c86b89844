package state

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/internal/lib/fragment"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// A restore and a split both stage records: they put them into the store chunk by chunk, and one later command
// makes state of all of them.

// stage lets the next write-back store the records of a chunk, and adds them to total. It takes all or none.
func (s *Shard) stage(pairs []byte, accepts func(key []byte) bool, total *RecordSum) bool {
	for b := pairs; len(b) > 0; {
		k, _, rest, ok := cutPair(b)
		if !ok || !accepts(fragment.RecordKey(k)) {
			return false
		}
		b = rest
	}
	for b := pairs; len(b) > 0; {
		k, v, rest, _ := cutPair(b)
		total.Add(k, v)
		s.ops.add(storeOp{key: k, value: v})
		b = rest
	}
	return true
}

// loadStaged makes state of the staged records, and reports whether they fit together. All replicas find that
// alike, because an error of the store fails the entry instead.
func (s *Shard) loadStaged(meta []byte, least reach) bool {
	return s.meta.read(bytes.Clone(meta)) == nil && s.loadRecords(least) == nil
}

// prefetchLoad stores the staged records before the entry that loads them. Replicas write back at different times,
// but must all find the same records.
func (s *Shard) prefetchLoad(c command.Command) error {
	var split command.ShardSplit
	if s.split.Phase == Staging && c.Kind == command.KindShardSplit && split.Decode(c.Payload) == nil && split.Step == command.SplitLoad ||
		s.restore != nil && c.Kind == command.KindRestore && s.cmd.restore.Decode(c.Payload) == nil && s.cmd.restore.Step == command.RestoreLoad {
		return s.storeStaged()
	}
	return nil
}

// storeStaged puts the records of a restore or a split into the store, so that they can be loaded. It replaces
// the fragments of each complete record in one batch, so a replica that crashes meanwhile can repeat it.
func (s *Shard) storeStaged() error {
	if err := s.WriteBack(); err != nil {
		return err
	}
	for from := []byte{fragment.Kind}; ; {
		var r fragment.Record
		complete := false
		err := s.store.Iterate(from, []byte{fragment.Kind + 1}, func(k, v []byte) bool {
			complete = r.Add(k, v)
			return !complete
		})
		if err != nil || !complete {
			return err
		}
		lo, hi := r.Span()
		b := s.store.NewBatch()
		b.Set(r.Key, r.Value)
		b.DeleteRange(lo, hi)
		if err := b.Commit(); err != nil {
			return fmt.Errorf("store the record of %s: %w", DescribeRecord(r.Key), err)
		}
		from = hi
	}
}

// RecordSum adds up records, in whatever order they come.
type RecordSum struct {
	Records uint64
	sum     sum
	buf     []byte
}

// Add counts a record in.
func (r *RecordSum) Add(key, value []byte) {
	r.Records++
	r.buf = append(putBlob(r.buf[:0], key), value...)
	r.sum.add(recordHash(keyRestore, r.buf))
}

// Sum is what RestoreLoad carries.
func (r *RecordSum) Sum() [16]byte { return r.sum.bytes() }

// AppendPair adds a record to the pairs of a chunk.
func AppendPair(dst, k, v []byte) []byte { return putBlob(putBlob(dst, k), v) }

// cutPair takes a pair off a chunk. The value is never nil.
func cutPair(b []byte) (k, v, rest []byte, ok bool) {
	if k, b, ok = cutBlob(b); !ok {
		return nil, nil, nil, false
	}
	v, rest, ok = cutBlob(b)
	return k, v, rest, ok
}

func cutBlob(b []byte) (blob, rest []byte, ok bool) {
	n, w := binary.Uvarint(b)
	if w <= 0 || n > uint64(len(b)-w) {
		return nil, nil, false
	}
	return b[w : w+int(n) : w+int(n)], b[w+int(n):], true
}
