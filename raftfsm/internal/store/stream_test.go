package store

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/zap"
)

func TestAnOversizedRecordFailsOnlyItsStream(t *testing.T) {
	fst := NewFailStop(zap.NewNop(), func(error) {})
	db, err := OpenStateDB(vfs.NewMem(), "state", 100, fst, zap.NewNop())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	s := NewStateDB(db, fst, NewWatchdog(time.Minute, fst))
	if err := db.Set(s.Machine(1, 1).Key([]byte("big")), make([]byte, 1000), pebble.NoSync); err != nil {
		t.Fatal(err)
	}
	r, err := s.NewLiveReader(StreamHead{Group: 1}, 1)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Close() }()
	r.limit = 1000
	for range 2 {
		if _, err := io.ReadAll(r); err == nil || !strings.Contains(err.Error(), `"big"`) {
			t.Errorf("got %v, want an error that names the record", err)
		}
	}
	if fst.IsDead() {
		t.Error("the error has stopped the node")
	}
}
