package store

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/statetest"
)

func TestScratchLeavesTheDatabaseAlone(t *testing.T) {
	db, err := pebble.Open("", &pebble.Options{FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	states := NewStateDB(db, nil, nil)
	statetest.Conformance(t, states.Machine(2, 1).Scratch())

	stored := states.Machine(1, 1)
	if err := db.Set(stored.Key([]byte("a")), []byte("old"), nil); err != nil {
		t.Fatal(err)
	}
	scratch := stored.Scratch()
	if v, err := scratch.Get([]byte("a")); string(v) != "old" || err != nil {
		t.Errorf("the scratch store reads %q, %v", v, err)
	}
	b := scratch.NewBatch()
	b.DeleteRange([]byte("a"), []byte("b"))
	if err := b.Commit(); err != nil {
		t.Fatal(err)
	}
	if _, err := scratch.Get([]byte("a")); !errors.Is(err, state.ErrNotFound) {
		t.Errorf("after the deletion: %v", err)
	}
	if v, err := stored.Get([]byte("a")); string(v) != "old" || err != nil {
		t.Errorf("the database has %q, %v", v, err)
	}
}
