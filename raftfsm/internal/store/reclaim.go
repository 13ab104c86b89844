package store

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// Pebble frees the space of deleted records in compactions, and only new writes start those. A node with a full
// disk refuses writes, so it must ask for the compactions.

// DiskBytes estimates the space that a group's state takes in tables and blob files.
func (s *StateDB) DiskBytes(group uint32) (int64, error) {
	if err := s.Enter(); err != nil {
		return 0, err
	}
	defer s.Exit()
	n, err := s.DB.EstimateDiskUsage(statePrefix(group, 0), groupEnd(group))
	return int64(n), err
}

// Compact frees the space of what was deleted from a group's state, about step bytes at a time. Blob files that
// still hold other values are rewritten in the background, one at a time.
func (s *StateDB) Compact(ctx context.Context, group uint32, step int64) error {
	if err := s.compact(ctx, s.DB, statePrefix(group, 0), groupEnd(group), step); err != nil {
		return err
	}
	return s.Flush() // Pebble looks for rewrites only after a flush or a compaction, and there may have been none
}

// CompactLog frees the space of the deleted entries below first. It is a method of the state database because
// its gate keeps both databases open.
func (s *StateDB) CompactLog(ctx context.Context, log *SharedLog, first uint64, step int64) error {
	return s.compact(ctx, log.DB, log.Key(0), log.Key(first), step)
}

// compact compacts a range of keys in steps. A compaction deletes its input only after it has written its
// output, and a write that finds the disk full ends the node.
func (s *StateDB) compact(ctx context.Context, db *pebble.DB, lo, hi []byte, step int64) error {
	for bytes.Compare(lo, hi) < 0 {
		end, err := s.compactStep(ctx, db, lo, hi, step)
		if err != nil {
			return fmt.Errorf("compact a database: %w", err)
		}
		lo = end
	}
	return nil
}

// compactStep compacts the first step bytes of a range, and returns where it stopped. It gives up when the node
// dies.
func (s *StateDB) compactStep(ctx context.Context, db *pebble.DB, lo, hi []byte, step int64) ([]byte, error) {
	if err := s.Enter(); err != nil {
		return nil, err
	}
	defer s.Exit()
	if s.fst.IsDead() {
		return nil, s.fst.refusal()
	}
	levels, err := db.SSTables(pebble.WithKeyRangeFilter(lo, hi))
	if err != nil {
		return nil, err
	}
	if err := addBlobSizes(db, levels); err != nil {
		return nil, err
	}
	if db == s.DB {
		s.blobs.lastReclaim.Store(new(time.Now()))
	}
	end := stepEnd(levels, lo, hi, step)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- db.Compact(ctx, lo, end, false) }()
	select {
	case err = <-done:
	case <-s.fst.deadCh:
		cancel()
		err = <-done
	}
	return end, err
}

// addBlobSizes makes the size of each table include its values in blob files, which a compaction may rewrite too.
// Pebble estimates them only for all levels together, so the result can be too high.
func addBlobSizes(db *pebble.DB, levels [][]pebble.SSTableInfo) (err error) {
	for _, tables := range levels[1:] {
		for i := range tables {
			if t := &tables[i]; len(t.GetBlobReferenceFiles()) > 0 {
				if t.Size, err = db.EstimateDiskUsage(t.Smallest.UserKey, t.Largest.UserKey); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// stepEnd returns the first key after lo at which some level has more than step bytes of tables before it, or hi.
func stepEnd(levels [][]pebble.SSTableInfo, lo, hi []byte, step int64) []byte {
	end := hi
	for _, tables := range levels[1:] { // the tables of level 0 overlap, and are compacted together
		size := int64(0)
		for i := range tables {
			start := tables[i].Smallest.UserKey
			if size += int64(tables[i].Size); size > step && i > 0 && bytes.Compare(start, lo) > 0 {
				if bytes.Compare(start, end) < 0 {
					end = bytes.Clone(start)
				}
				break
			}
		}
	}
	return end
}
