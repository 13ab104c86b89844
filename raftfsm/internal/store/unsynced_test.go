package store

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"go.uber.org/zap"
)

// heldBackend stores nothing. Its fsyncs wait until synced is closed.
type heldBackend struct {
	Backend
	synced chan struct{}
}

func (b heldBackend) begin([]*raft.Log, bool) (func() error, error) {
	return func() error { <-b.synced; return nil }, nil
}

func (b heldBackend) append(logs []*raft.Log, reset bool) error { return await(b.begin(logs, reset)) }

func (heldBackend) deleteRange(_, _ uint64, _ bool) error { return nil }

// heldLog returns an asynchronous log whose fsyncs wait until release is called.
func heldLog(t *testing.T) (l *Log, release func()) {
	stop := NewFailStop(zap.NewNop(), func(err error) { t.Error(err) })
	wd := NewWatchdog(time.Hour, stop)
	t.Cleanup(wd.Close)
	b := heldBackend{synced: make(chan struct{})}
	l = NewLog(1, b, 1<<20, stop, wd)
	l.Async = func([]*raft.Log) bool { return true }
	var err error
	if l.Tail, err = OpenTail(vfs.NewMem(), "", 1, stop, stop.IsDead); err != nil {
		t.Fatal(err)
	}
	return l, func() { close(b.synced) }
}

// An fsync that completed after the truncation would raise the tail above the end of the log, and the next start
// would refuse the replica.
func TestTruncationWaitsForRunningFsyncs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, release := heldLog(t)
		if err := l.StoreLogs(logEntries(1, 5, 1)); err != nil {
			t.Fatal(err)
		}
		if !l.Unsynced(1) || l.Tail.Now.Last != 0 {
			t.Errorf("entries count as durable before their fsync; the tail is at %d", l.Tail.Now.Last)
		}
		deleted := make(chan error)
		go func() { deleted <- l.DeleteRange(3, 5) }()
		synctest.Wait()
		release()
		if err := <-deleted; err != nil {
			t.Fatal(err)
		}
		if durable, err := l.WaitDurable(5); err != nil || durable != 2 || l.Tail.Now.Last != 2 {
			t.Errorf("durable up to %d (%v) and the tail at %d, want 2 for both", durable, err, l.Tail.Now.Last)
		}
	})
}

func TestUnsyncedBytesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, release := heldLog(t)
		const entries, size = 20, maxUnsynced / 4
		stored := make(chan error, entries)
		go func() {
			for i := range uint64(entries) {
				stored <- l.StoreLog(&raft.Log{Index: i + 1, Data: make([]byte, size)})
			}
		}()
		synctest.Wait()
		if n := len(stored); n != 4 {
			t.Errorf("%d appends have returned before the first fsync, want 4", n)
		}
		release()
		for range entries {
			if err := <-stored; err != nil {
				t.Fatal(err)
			}
		}
		if durable, err := l.WaitDurable(entries); err != nil || durable != entries {
			t.Errorf("durable up to %d: %v", durable, err)
		}
	})
}
