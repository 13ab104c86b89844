package store

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// Scratch returns a store that reads t and keeps its own writes in memory. It lets a state machine replay a
// log on a read-only database, including the entries that write records and read them again, as the load of a
// split or a restore does. It is for one goroutine, and must not be used after the database is closed.
func (t *MachineStore) Scratch() state.Store {
	return &scratchStore{t: t, changes: t.s.DB.NewIndexedBatch()}
}

type scratchStore struct {
	t       *MachineStore
	changes *pebble.Batch // never committed
}

// Get implements Store.
func (s *scratchStore) Get(key []byte) ([]byte, error) {
	v, closer, err := s.changes.Get(s.t.Key(key))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, state.ErrNotFound
	}
	if err != nil {
		return nil, fmt.Errorf("read state of group %d: %w", s.t.Group, err)
	}
	v = append(make([]byte, 0, len(v)), v...)
	return v, closer.Close()
}

// Iterate implements Store.
func (s *scratchStore) Iterate(lower, upper []byte, fn func(k, v []byte) bool) error {
	hi := s.t.Upper()
	if upper != nil {
		hi = s.t.Key(upper)
	}
	it, err := s.changes.NewIter(&pebble.IterOptions{LowerBound: s.t.Key(lower), UpperBound: hi})
	if err != nil {
		return fmt.Errorf("iterate state of group %d: %w", s.t.Group, err)
	}
	for ok := it.First(); ok; ok = it.Next() {
		var v []byte
		if v, err = it.ValueAndErr(); err != nil || !fn(it.Key()[StatePrefixLen:], v) {
			break
		}
	}
	if err := errors.Join(err, it.Close()); err != nil {
		return fmt.Errorf("iterate state of group %d: %w", s.t.Group, err)
	}
	return nil
}

// NewBatch implements Store.
func (s *scratchStore) NewBatch() state.Batch {
	return &scratchBatch{stateBatch: stateBatch{t: s.t, b: s.t.s.DB.NewBatch()}, into: s.changes}
}

type scratchBatch struct {
	stateBatch
	into *pebble.Batch
}

// Commit makes the batch visible in the scratch store only.
func (b *scratchBatch) Commit() error {
	if b.err == nil {
		b.err = b.into.Apply(b.b, nil)
	}
	return errors.Join(b.err, b.b.Close())
}
