package store

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"
	"go.uber.org/zap"
)

// logRig is a shared log on a file system in memory that can lose power.
type logRig struct {
	t     *testing.T
	fs    *vfs.MemFS
	db    *pebble.DB
	stop  *FailStop
	fatal chan error // the cause of the fail-stop
	fence FenceMarks
}

func newLogRig(t *testing.T) *logRig {
	r := &logRig{t: t, fs: vfs.NewCrashableMem()}
	r.open()
	return r
}

func (r *logRig) open() {
	fatal := make(chan error, 1)
	r.fatal, r.stop = fatal, NewFailStop(zap.NewNop(), func(err error) { fatal <- err })
	db, err := OpenLogDB(r.fs, "log", 0, 100, new(LogTables), r.stop, zap.NewNop())
	r.must(err)
	r.db = db
	r.t.Cleanup(func() { _ = db.Close() })
}

// powerCut reopens the database with only what was fsynced.
func (r *logRig) powerCut() {
	r.fs = r.fs.CrashClone(vfs.CrashCloneCfg{})
	r.open()
}

func (r *logRig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// load opens the log of a group. Its cache holds about three entries, so older ones come from the database.
func (r *logRig) load(group uint32) (*Log, error) {
	wd := NewWatchdog(time.Hour, r.stop)
	r.t.Cleanup(wd.Close)
	l := NewLog(group, &SharedLog{DB: r.db, Group: group, Tables: new(LogTables)}, 150, r.stop, wd)
	l.Fence = func() FenceMarks { return r.fence }
	return l, l.Load()
}

func (r *logRig) log(group uint32) *Log {
	r.t.Helper()
	l, err := r.load(group)
	r.must(err)
	return l
}

func logEntries(first, last, term uint64) (logs []*raft.Log) {
	for i := first; i <= last; i++ {
		logs = append(logs, &raft.Log{
			Index: i, Term: term, Type: raft.LogBarrier, Data: fmt.Appendf(nil, "%d in %d", i, term),
			Extensions: []byte{byte(i)}, AppendedAt: time.Unix(int64(i), 7),
		})
	}
	return logs
}

// want checks that a log has exactly these entries.
func (r *logRig) want(l *Log, want []*raft.Log) {
	r.t.Helper()
	first, last, _ := l.Bounds()
	var got []*raft.Log
	for i := first; i != 0 && i <= last; i++ {
		got = append(got, new(raft.Log))
		r.must(l.GetLog(i, got[len(got)-1]))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		r.t.Errorf("log of group %d (-want +got):\n%s", l.Group, diff)
	}
	for _, i := range []uint64{first - 1, last + 1} {
		if err := l.GetLog(i, new(raft.Log)); !errors.Is(err, raft.ErrLogNotFound) {
			r.t.Errorf("entry %d outside the log: %v", i, err)
		}
	}
	if len(r.fatal) > 0 {
		r.t.Errorf("unexpected fail-stop: %v", <-r.fatal)
	}
}

func TestAppendedEntriesSurviveAPowerCut(t *testing.T) {
	r := newLogRig(t)
	one, two := r.log(1), r.log(2)
	r.want(one, nil)
	r.must(one.StoreLogs(logEntries(1, 9, 1)))
	r.must(two.StoreLogs(logEntries(1, 3, 5)))
	r.must(one.StoreLog(logEntries(10, 10, 1)[0]))
	r.want(one, logEntries(1, 10, 1))
	r.powerCut()
	r.want(r.log(1), logEntries(1, 10, 1))
	r.want(r.log(2), logEntries(1, 3, 5))
}

func TestConflictingSuffixStaysDeleted(t *testing.T) {
	r := newLogRig(t)
	l := r.log(1)
	r.must(l.StoreLogs(logEntries(1, 10, 1)))
	r.fence.Applied = 8
	r.must(l.DeleteRange(9, 10))
	r.must(l.StoreLogs(logEntries(9, 10, 2)))
	r.want(l, slices.Concat(logEntries(1, 8, 1), logEntries(9, 10, 2)))
	r.must(l.DeleteRange(10, 10))
	r.powerCut()
	r.want(r.log(1), slices.Concat(logEntries(1, 8, 1), logEntries(9, 9, 2)))
}

func TestSnapshotsShortenOnlyTheirOwnLog(t *testing.T) {
	r := newLogRig(t)
	l := r.log(2)
	for _, each := range []*Log{r.log(1), l, r.log(3)} {
		r.must(each.StoreLogs(logEntries(1, 10, 1)))
	}
	r.fence = FenceMarks{Applied: 10, Snapshot: 6}
	r.must(l.DeleteRange(0, 6))
	r.want(l, logEntries(7, 10, 1))

	r.fence = FenceMarks{Applied: 50, Snapshot: 50} // the leader has installed a snapshot
	r.must(l.StoreLogs(logEntries(51, 52, 3)))
	r.want(l, logEntries(51, 52, 3))
	r.powerCut()
	r.want(r.log(1), logEntries(1, 10, 1))
	r.want(r.log(2), logEntries(51, 52, 3))
	r.want(r.log(3), logEntries(1, 10, 1))
}

func TestUnsafeWritesStopTheNode(t *testing.T) {
	for name, write := range map[string]func(*Log) error{
		"delete an applied suffix":       func(l *Log) error { return l.DeleteRange(7, 10) },
		"delete a prefix past snapshot":  func(l *Log) error { return l.DeleteRange(1, 5) },
		"delete from the middle":         func(l *Log) error { return l.DeleteRange(8, 9) },
		"overwrite an entry":             func(l *Log) error { return l.StoreLogs(logEntries(10, 11, 2)) },
		"overwrite after the snapshot":   func(l *Log) error { return l.StoreLogs(logEntries(5, 5, 2)) },
		"leave a gap without a snapshot": func(l *Log) error { return l.StoreLogs(logEntries(12, 12, 1)) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newLogRig(t)
			l := r.log(1)
			r.must(l.StoreLogs(logEntries(1, 10, 1)))
			r.fence = FenceMarks{Applied: 7, Snapshot: 4}
			if err := write(l); err == nil || len(r.fatal) == 0 {
				t.Fatalf("error %v and %d fail-stops, want both", err, len(r.fatal))
			}
			if l.StoreLogs(logEntries(11, 11, 1)) == nil {
				t.Error("the log accepts an entry after the fail-stop")
			}
			r.powerCut()
			r.want(r.log(1), logEntries(1, 10, 1))
		})
	}
}

func TestDamagedLogIsDetected(t *testing.T) {
	key := (&SharedLog{Group: 1}).Key(2)
	for name, damage := range map[string]func(*pebble.DB) error{
		"missing entry": func(db *pebble.DB) error { return db.Delete(key, pebble.Sync) },
		"other bytes":   func(db *pebble.DB) error { return db.Set(key, make([]byte, 40), pebble.Sync) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newLogRig(t)
			l := r.log(1)
			r.must(l.StoreLogs(logEntries(1, 10, 1)))
			r.must(damage(r.db))
			if err := l.GetLog(2, new(raft.Log)); err == nil || len(r.fatal) == 0 {
				t.Errorf("a running node reads it with error %v and %d fail-stops, want both", err, len(r.fatal))
			}
			r.powerCut()
			if _, err := r.load(1); !errors.Is(err, ErrCorrupt) {
				t.Errorf("a starting node loads it with error %v, want ErrCorrupt", err)
			}
		})
	}
}

func TestChecksumCoversKeyAndValue(t *testing.T) {
	entry := logEntries(3, 3, 1)[0]
	stored := make([]byte, EntrySize(entry))
	key, value := stored[:LogKeyLen], stored[LogKeyLen:]
	PutLogKey(key, 1, entry.Index)
	PutEntry(value, key, entry)
	for bit := range 8 * len(stored) {
		stored[bit/8] ^= 1 << (bit % 8)
		if err := GetEntry(key, value, new(raft.Log)); !errors.Is(err, ErrCorrupt) {
			t.Errorf("bit %d is flipped: %v", bit, err)
		}
		stored[bit/8] ^= 1 << (bit % 8)
	}
	for n := range len(value) + 1 {
		if err := GetEntry(key, value[:n], new(raft.Log)); errors.Is(err, ErrCorrupt) != (n < len(value)) {
			t.Errorf("%d of %d bytes: %v", n, len(value), err)
		}
	}
}
