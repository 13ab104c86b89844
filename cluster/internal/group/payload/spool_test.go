package payload

import (
	"bytes"
	"context"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const mib = 1 << 20

// testDisk is a file system with a size, of which disk_free_min is 10 MiB.
type testDisk struct {
	vfs.FS
	size       atomic.Int64
	open, most atomic.Int32
	evictions  atomic.Int32
	readTime   time.Duration
	readOnly   atomic.Bool
}

func (d *testDisk) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	if d.readOnly.Load() {
		return nil, errors.New("permission denied")
	}
	return d.FS.OpenReadWrite(name, c, opts...)
}

func (d *testDisk) used() (total int64) {
	names, _ := d.List(payloadDir)
	for _, name := range names {
		if info, err := d.Stat(d.PathJoin(payloadDir, name)); err == nil {
			total += info.Size()
		}
	}
	return total
}

func (d *testDisk) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	n := d.open.Add(1)
	defer d.open.Add(-1)
	for most := d.most.Load(); n > most && !d.most.CompareAndSwap(most, n); {
		most = d.most.Load()
	}
	time.Sleep(d.readTime)
	return d.FS.Open(name, opts...)
}

// withSpool runs fn in fake time, with a spool whose files may take budget bytes.
func withSpool(t *testing.T, budget int64, fn func(*testing.T, *spool, *testDisk)) {
	synctest.Test(t, func(t *testing.T) {
		d := &testDisk{FS: vfs.NewMem()}
		d.size.Store(10*mib + 2*budget)
		limits := local.LimitsConfig{DiskFreeMin: 10 * mib, DiskFree: func() (int64, error) { return d.size.Load() - d.used(), nil }}
		node := local.New("n1", local.Config{FS: d, Limits: limits}, zap.NewNop(), nil)
		s := newSpool(node, new(atomic.Uint64))
		s.evicted = func() { d.evictions.Add(1) }
		defer func() {
			node.End(context.Canceled)
			node.Wait()
			if left := d.used(); left != 0 {
				t.Errorf("%d bytes of files are left after the stop", left)
			}
		}()
		fn(t, s, d)
	})
}

// receive writes a payload as a publisher's connection does.
func receive(s *spool, size int) *file {
	s.mu.Lock()
	f := s.createLocked()
	s.mu.Unlock()
	f.Reserve(size)
	_, _ = f.Write(bytes.Repeat([]byte{7}, size)) // it never fails
	return f
}

func readable(c command.Content) bool {
	b := make([]byte, 1)
	_, err := c.ReadAt(b, 0)
	return err == nil && b[0] == 7
}

func TestFullSpoolEvictsTheLongestUnused(t *testing.T) {
	withSpool(t, 3*mib, func(t *testing.T, s *spool, d *testDisk) {
		read := receive(s, mib)
		stalled := receive(s, mib)
		time.Sleep(time.Second)
		newer := receive(s, mib)
		if !readable(read) || d.used() != 3*mib {
			t.Fatalf("the spool holds %d bytes of the 3 MiB that fit exactly", d.used())
		}
		next := receive(s, mib)
		if !stalled.Lost() || readable(stalled) || d.evictions.Load() != 1 {
			t.Errorf("the unused file: lost %v, %d evictions", stalled.Lost(), d.evictions.Load())
		}
		if !readable(read) || !readable(newer) || !readable(next) || d.used() != 3*mib {
			t.Errorf("another file was lost, or %d bytes exceed the budget", d.used())
		}
	})
}

func TestPayloadWithoutSpaceIsDiscarded(t *testing.T) {
	withSpool(t, 2*mib, func(t *testing.T, s *spool, d *testDisk) {
		began := time.Now()
		if f := receive(s, 2*mib+1); !f.Lost() || d.used() != 0 || time.Since(began) != 0 {
			t.Errorf("a payload that can never fit: lost %v after %v, %d bytes written", f.Lost(), time.Since(began), d.used())
		}
		uploading := receive(s, 2*mib)
		uploading.sending.Add(1)
		if f := receive(s, mib); !f.Lost() || time.Since(began) != spaceWait || !readable(uploading) {
			t.Errorf("beside a file in use: lost %v after %v; the other is lost: %v", f.Lost(), time.Since(began), uploading.Lost())
		}
	})
}

// A publish that does not wait ends its connection, and its client uploads the payload again.
func TestPayloadWaitsWhileItsFileCannotBeWritten(t *testing.T) {
	withSpool(t, 4*mib, func(t *testing.T, s *spool, d *testDisk) {
		d.readOnly.Store(true)
		pc, m := &Carrier{spool: s}, &command.Message{Content: receive(s, mib), Body: command.Body{Size: mib}}
		if !pc.LacksSpace(m) {
			t.Error("the publish does not wait while writes fail")
		}
		if d.readOnly.Store(false); pc.LacksSpace(m) {
			t.Error("the publish still waits although writes succeed")
		}
		if left := d.used(); left != 0 {
			t.Errorf("the check has left %d bytes", left)
		}
	})
}

func TestFilesYieldToTheDatabases(t *testing.T) {
	withSpool(t, 4*mib, func(t *testing.T, s *spool, d *testDisk) {
		f := receive(s, 4*mib)
		time.Sleep(time.Minute)
		if f.Lost() {
			t.Fatal("a file was evicted although there was space")
		}
		d.size.Add(-mib)
		time.Sleep(2 * sweepEvery)
		if !f.Lost() || d.used() != 0 {
			t.Errorf("%d bytes stay above the budget", d.used())
		}
	})
}

func TestFilesWithoutReadersAreDeleted(t *testing.T) {
	withSpool(t, 1<<30, func(t *testing.T, s *spool, d *testDisk) {
		held := receive(s, mib)
		receive(s, mib)
		time.Sleep(3 * sweepEvery)
		if d.used() != mib || !readable(held) || d.evictions.Load() != 0 {
			t.Errorf("%d bytes are on the disk, want the 1 MiB that has a reader", d.used())
		}
	})
}

func TestReadersShareTheDescriptors(t *testing.T) {
	withSpool(t, 8*mib, func(t *testing.T, s *spool, d *testDisk) {
		d.readTime = time.Millisecond
		var wg sync.WaitGroup
		for range 4 * Descriptors {
			f := receive(s, 100)
			wg.Go(func() {
				if !readable(f) {
					t.Error("a file cannot be read")
				}
			})
		}
		wg.Wait()
		if got := d.most.Load(); got != Descriptors {
			t.Errorf("%d files were open at once, want %d", got, Descriptors)
		}
	})
}

// countedContent is a payload in a shard.
type countedContent struct {
	read atomic.Int64
	err  error
}

func (c *countedContent) ReadAt(p []byte, _ int64) (int, error) {
	time.Sleep(time.Millisecond)
	if c.err != nil {
		return 0, c.err
	}
	c.read.Add(int64(len(p)))
	return copy(p, bytes.Repeat([]byte{7}, len(p))), nil
}

func TestReadersShareOneCopy(t *testing.T) {
	withSpool(t, 2*mib, func(t *testing.T, s *spool, d *testDisk) {
		stored := &countedContent{err: errors.New("no leader")}
		m := &command.Message{Body: command.Body{Size: 2 * mib, ID: 1}, Content: stored}
		if _, err := s.copyOf(source{1, m.Body}, m); !errors.Is(err, stored.err) {
			t.Fatalf("a copy of what cannot be read: %v", err)
		}
		stored.err = nil
		readers := make([]*keptContent, 20)
		var wg sync.WaitGroup
		for i := range readers {
			wg.Go(func() {
				f, err := s.copyOf(source{1, m.Body}, m)
				if readers[i] = (&keptContent{copy: f, stored: stored}); err != nil || !readable(readers[i]) {
					t.Errorf("reader %d: %v", i, err)
				}
			})
		}
		wg.Wait()
		if d.used() != 2*mib || stored.read.Load() != 2*mib {
			t.Fatalf("%d bytes on the disk, %d read from the shard; want 2 MiB", d.used(), stored.read.Load())
		}
		if f := receive(s, mib); f.Lost() || !readers[0].copy.Lost() || !readable(readers[0]) {
			t.Error("the copy must yield to a publisher, and its readers must continue from the shard")
		}
		runtime.KeepAlive(readers)
	})
}

func TestReadersInSequenceLeaveOneCopy(t *testing.T) {
	withSpool(t, 20*mib, func(t *testing.T, s *spool, d *testDisk) {
		m := &command.Message{Body: command.Body{Size: 2 * mib, ID: 1}, Content: &countedContent{}}
		for i := range 4 {
			if _, err := s.copyOf(source{1, m.Body}, m); err != nil || d.used() != 2*mib {
				t.Fatalf("reader %d: %d bytes on the disk, want 2 MiB; error %v", i, d.used(), err)
			}
			runtime.GC()
		}
	})
}
