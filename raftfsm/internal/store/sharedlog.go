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
	Gate   WriteGate  // of DB; nil where only one goroutine writes
}

// WriteGate lets one writer at a time into Pebble's commit pipeline. Pebble holds a mutex across the fsync of a
// WAL that it rotates. Writers wait at the gate instead, so that time can pass in testing/synctest meanwhile.
type WriteGate chan struct{}

// NewWriteGate returns an open gate.
func NewWriteGate() WriteGate { return make(WriteGate, 1) }

// commit hands b to the WAL. If sync is set, b is durable when wait has returned nil. wait releases b.
func (s *SharedLog) commit(b *pebble.Batch, sync bool) (wait func() error, err error) {
	if s.Gate != nil {
		s.Gate <- struct{}{}
		defer func() { <-s.Gate }()
	}
	if !sync {
		return b.Close, b.Commit(pebble.NoSync)
	}
	return func() error {
		if err := b.SyncWait(); err != nil {
			return err
		}
		return b.Close()
	}, s.DB.ApplyNoSyncWait(b, pebble.Sync)
}

// Probe writes to the WAL and waits for its fsync. It deletes entry 0, which no log has. Unlike a record for the WAL
// alone, that counts towards the memtable, so the WAL of an idle node is still rotated.
func (s *SharedLog) Probe(wd *Watchdog) error {
	defer wd.end(wd.Begin("log probe", s.Group, 1))
	b := s.DB.NewBatch()
	if err := b.Delete(s.Key(0), nil); err != nil {
		return err
	}
	return await(s.commit(b, true))
}

// await completes a write that commit or begin has started.
func await(wait func() error, err error) error {
	if err != nil {
		return err
	}
	return wait()
}

func (s *SharedLog) append(logs []*raft.Log, reset bool) error { return await(s.begin(logs, reset)) }

func (s *SharedLog) begin(logs []*raft.Log, reset bool) (wait func() error, err error) {
	b := s.DB.NewBatch()
	if reset {
		if err := b.DeleteRange(s.Key(0), s.Key(logs[0].Index), nil); err != nil {
			return nil, err
		}
	}
	for i, log := range logs {
		// Batches reach the WAL in order, so one fsync at the end covers them all and a crash
		// leaves a prefix.
		if i > 0 && b.Len()+EntrySize(log) > WriteBatchBytes {
			if err := await(s.commit(b, false)); err != nil {
				return nil, err
			}
			b = s.DB.NewBatch()
		}
		op := b.SetDeferred(LogKeyLen, EntrySize(log)-LogKeyLen)
		PutLogKey(op.Key, s.Group, log.Index)
		PutEntry(op.Value, op.Key, log)
		s.Tables.note(s.Group, len(op.Value))
		if err := op.Finish(); err != nil {
			return nil, err
		}
	}
	return s.commit(b, !planted("log-unsynced"))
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
	if err := closer.Close(); err != nil { // only Close reports that a blob file could not be read
		return err
	}
	return GetEntry(key, v, log)
}

// deleteRange needs no fsync to be safe: entries that come back after a crash were stored once, and
// what is stored later follows the deletion in the WAL.
func (s *SharedLog) deleteRange(lo, hi uint64, durable bool) error {
	return s.deleteKeys(s.Key(lo), s.Key(hi+1), durable)
}

// DeleteAll durably deletes the group's whole log.
func (s *SharedLog) DeleteAll() error { return s.deleteKeys(s.Key(0), s.End(), true) }

func (s *SharedLog) deleteKeys(from, end []byte, durable bool) error {
	b := s.DB.NewBatch()
	if err := b.DeleteRange(from, end, nil); err != nil {
		return err
	}
	return await(s.commit(b, durable))
}

func (s *SharedLog) scan(fn func(log *raft.Log, size int) error) error {
	return s.scanKeys(s.Key(0), s.End(), fn)
}

func (s *SharedLog) scanKeys(from, end []byte, fn func(log *raft.Log, size int) error) error {
	it, err := s.DB.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: end})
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
