package store

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/raft"
)

// SharedLog is one group's part of the shared Pebble log.
type SharedLog struct {
	DB     *pebble.DB
	Group  uint32
	Tables *LogTables // of DB; nil where nothing is appended
}

func (s *SharedLog) append(logs []*raft.Log, reset bool) error {
	b := s.DB.NewBatch()
	if reset {
		if err := b.DeleteRange(s.Key(0), s.Key(logs[0].Index), nil); err != nil {
			return err
		}
	}
	for i, log := range logs {
		// Batches reach the WAL in order, so one fsync at the end covers them all and a crash
		// leaves a prefix.
		if i > 0 && b.Len()+EntrySize(log) > WriteBatchBytes {
			if err := b.Commit(pebble.NoSync); err != nil {
				return err
			}
			b = s.DB.NewBatch()
		}
		op := b.SetDeferred(LogKeyLen, EntrySize(log)-LogKeyLen)
		PutLogKey(op.Key, s.Group, log.Index)
		PutEntry(op.Value, op.Key, log)
		s.Tables.note(s.Group, len(op.Value))
		if err := op.Finish(); err != nil {
			return err
		}
	}
	sync := pebble.Sync
	if planted("log-unsynced") {
		sync = pebble.NoSync
	}
	if err := b.Commit(sync); err != nil {
		return err
	}
	return b.Close()
}

// Get implements Backend.
func (s *SharedLog) Get(index uint64, log *raft.Log) error {
	key := s.Key(index)
	v, closer, err := s.DB.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return raft.ErrLogNotFound
	}
	if err != nil {
		return err
	}
	v = append([]byte(nil), v...)
	if err := closer.Close(); err != nil {
		return err
	}
	return GetEntry(key, v, log)
}

// deleteRange needs no fsync to be safe: entries that come back after a crash were stored once, and
// what is stored later follows the deletion in the WAL.
func (s *SharedLog) deleteRange(lo, hi uint64, durable bool) error {
	o := pebble.NoSync
	if durable {
		o = pebble.Sync
	}
	return s.DB.DeleteRange(s.Key(lo), s.Key(hi+1), o)
}

func (s *SharedLog) scan(fn func(log *raft.Log, size int) error) error {
	it, err := s.DB.NewIter(&pebble.IterOptions{LowerBound: s.Key(0), UpperBound: s.End()})
	if err != nil {
		return err
	}
	for ok := it.First(); ok; ok = it.Next() {
		var log raft.Log
		v, err := it.ValueAndErr()
		if err == nil {
			err = GetEntry(it.Key(), append([]byte(nil), v...), &log)
		}
		if err == nil {
			err = fn(&log, EntrySize(&log))
		}
		if err != nil {
			return errors.Join(fmt.Errorf("log of group %d: %w", s.Group, err), it.Close())
		}
	}
	return errors.Join(it.Error(), it.Close())
}

// Key is the key of an entry.
func (s *SharedLog) Key(index uint64) []byte {
	k := make([]byte, LogKeyLen)
	PutLogKey(k, s.Group, index)
	return k
}

// End is the key behind the group's last one.
func (s *SharedLog) End() []byte {
	return binary.BigEndian.AppendUint32(nil, s.Group+1)
}
