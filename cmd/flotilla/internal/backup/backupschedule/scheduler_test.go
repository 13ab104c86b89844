package backupschedule

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/backup/backupstore"
)

// world is a cluster of schedulers in simulated time, which starts on 2000-01-01 at midnight. Backups are
// hourly and take a minute.
type world struct {
	t *testing.T
	// bootstrap changes only while no node runs.
	bootstrap string
	suffix    string    // of the nodes that start next
	restored  time.Time // changes only while no node runs

	mu     sync.Mutex
	nodes  map[string]*scheduler
	stops  map[string]func()
	faults map[string]func() error // runs in the middle of a node's backup
	silent string                  // a node that is up but does not report
	begun  []string                // NODE@HH:MM of every backup that was started
}

func inWorld(t *testing.T, test func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, bootstrap: "1a", nodes: map[string]*scheduler{}, stops: map[string]func(){}, faults: map[string]func() error{}}
		test(w)
		for id := range w.stops {
			w.stop(id)
		}
	})
}

func (w *world) locked(fn func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	fn()
}

func (w *world) start(dir string, ids ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, id := range ids {
		s := newScheduler(schedule{
			Target: "t", Interval: time.Hour, Offset: 20 * time.Minute, Timeout: 10 * time.Minute, Keep: 2, NameSuffix: w.suffix,
			Open: func() (backupstore.Store, func(), error) { return &backupstore.Dir{Path: dir}, func() {}, nil },
		}, id, fakeNode{w, id}, zap.NewNop())
		ctx, cancel := context.WithCancel(w.t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { s.run(ctx) })
		w.nodes[id], w.stops[id] = s, func() { cancel(); wg.Wait() }
	}
}

func (w *world) stop(ids ...string) {
	for _, id := range ids {
		w.stops[id]()
		w.locked(func() { delete(w.nodes, id) })
	}
}

// expectAt advances the clock to a time of the first day, and checks which backups were started since the
// last check.
func (w *world) expectAt(clock, want string) {
	w.t.Helper()
	at, err := time.Parse(time.DateTime, "2000-01-01 "+clock)
	if err != nil {
		w.t.Fatal(err)
	}
	time.Sleep(time.Until(at))
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	if got := strings.Join(w.begun, " "); got != want {
		w.t.Errorf("until %s: backups %q, want %q", clock, got, want)
	}
	w.begun = nil
}

type fakeNode struct {
	w  *world
	id string
}

func (n fakeNode) owner() owner  { return owner{"c1", n.w.bootstrap} }
func (fakeNode) available() bool { return true }

func (n fakeNode) restoredAt() time.Time { return n.w.restored }

func (n fakeNode) peers(context.Context) (map[string]cluster.BackupReport, bool) {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	reports := map[string]cluster.BackupReport{}
	for id, s := range n.w.nodes {
		if id != n.id {
			reports[id] = s.report()
		}
	}
	return reports, n.w.silent == ""
}

func (n fakeNode) backup(ctx context.Context, create func(bool) (io.Writer, error)) (int64, error) {
	var fault func() error
	n.w.locked(func() {
		n.w.begun, fault = append(n.w.begun, n.id+time.Now().UTC().Format("@15:04")), n.w.faults[n.id]
	})
	file, err := create(false)
	if err == nil {
		_, err = io.WriteString(file, "data")
	}
	if err == nil && fault != nil {
		err = fault()
	}
	if err != nil {
		return 0, err
	}
	select {
	case <-time.After(time.Minute):
		return 4, nil
	case <-ctx.Done():
		return 4, context.Cause(ctx)
	}
}

// hoursIn returns the hours of the files in a directory, with a ? for anything but a complete backup.
func hoursIn(t *testing.T, dir string) (hours string) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if rest, ok := strings.CutPrefix(e.Name(), "scheduled-c1-20000101T"); ok {
			hours += rest[:2] + " "
		} else {
			hours += "? "
		}
	}
	return strings.TrimSpace(hours)
}

func TestRestartsNeitherSkipNorRepeat(t *testing.T) {
	dir := t.TempDir()
	inWorld(t, func(w *world) {
		w.start(dir, "n1", "n2", "n3")
		w.expectAt("01:30:00", "n1@00:00 n1@00:20 n1@01:20")
		w.stop("n1", "n2", "n3")
		w.start(dir, "n1", "n2", "n3")
		w.expectAt("02:10:00", "")
		if r := w.nodes["n3"].report(); r.Last.UTC().Format("15:04") != "01:20" || r.LastBytes != 4 {
			t.Errorf("after a restart n3 reports %+v", r)
		}
		w.stop("n1", "n2", "n3")
		w.expectAt("02:40:00", "")
		w.start(dir, "n2", "n3")
		w.expectAt("03:20:30", "n2@02:40 n2@03:20")
		w.stop("n2") // in the middle of its backup
		w.expectAt("03:30:00", "n3@03:20")
	})
	if got := hoursIn(t, dir); got != "02 03" {
		t.Errorf("the target contains %s", got)
	}
}

func TestRestoreMakesOneBackupDue(t *testing.T) {
	dir := t.TempDir()
	inWorld(t, func(w *world) {
		w.restored = time.Now().Add(40*time.Minute - time.Second)
		w.start(dir, "n1", "n2")
		w.expectAt("00:39:00", "n1@00:00 n1@00:20")
		w.expectAt("01:10:00", "n1@00:40")
	})
}

func TestLocalDirectoriesShareOneSchedule(t *testing.T) {
	one, two := t.TempDir(), t.TempDir()
	inWorld(t, func(w *world) {
		w.start(two, "n2")
		w.expectAt("00:30:00", "n2@00:00 n2@00:20")
		w.stop("n2")
		w.start(two, "n2")
		w.start(one, "n1")
		w.expectAt("01:30:00", "n1@01:20")
	})
}

func TestFailedBackupsDeleteNothing(t *testing.T) {
	dir := t.TempDir()
	inWorld(t, func(w *world) {
		w.start(dir, "n1", "n2")
		w.expectAt("01:30:00", "n1@00:00 n1@00:20 n1@01:20")
		full := func() error { return errors.New("disk full") }
		w.locked(func() { w.faults["n1"] = full })
		w.expectAt("02:30:00", "n1@02:20 n2@02:20")
		w.stop("n2")
		w.expectAt("03:36:00", "n1@03:20 n1@03:21 n1@03:23 n1@03:27 n1@03:35")
		warnings := strings.Join(w.nodes["n1"].report().Warnings, "\n")
		if !strings.Contains(warnings, "disk full") || !strings.Contains(warnings, "overdue") || hoursIn(t, dir) != "01 02" {
			t.Errorf("warnings %q, files %s", warnings, hoursIn(t, dir))
		}
		w.locked(func() { w.faults["n1"] = nil })
		w.expectAt("04:00:00", "n1@03:51")
		if r := w.nodes["n1"].report(); len(r.Warnings) > 0 || w.nodes["n1"].failures != 6 {
			t.Errorf("after a success: %+v, %d failures", r, w.nodes["n1"].failures)
		}
	})
}

func TestBackupInTheSecondOfAFailureClearsIt(t *testing.T) {
	second := time.Now().Add(-time.Minute).Truncate(time.Second)
	for began, cleared := range map[time.Time]bool{second.Add(-time.Second): false, second: true} {
		s := &scheduler{failure: errors.New("disk full"), failedAt: second.Add(time.Millisecond), delay: firstRetry}
		s.learn(began, 4)
		if got := s.failure == nil && s.delay == 0; got != cleared {
			t.Errorf("a backup that began %v after the failure: cleared = %v", began.Sub(s.failedAt), got)
		}
	}
}

func TestStuckAndSilentNodesDelayButDoNotPrevent(t *testing.T) {
	dir := t.TempDir()
	inWorld(t, func(w *world) {
		mounted := make(chan struct{})
		w.faults["n1"] = func() error { <-mounted; return nil }
		w.start(dir, "n1", "n2")
		w.expectAt("00:30:00", "n1@00:00 n2@00:10 n2@00:20")
		w.locked(func() { w.silent = "n0" })
		w.expectAt("01:30:00", "n2@01:21")
		close(mounted)
		if got := hoursIn(t, dir); got != "00 01" {
			t.Errorf("the target contains %s", got)
		}
	})
}

func TestBackupFromTheFutureIsIgnored(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "scheduled-c1-20300101T000000Z-1a.backup"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	inWorld(t, func(w *world) {
		w.start(dir, "n1")
		w.expectAt("00:10:00", "n1@00:00")
	})
}

func TestRetentionSparesOtherBootstraps(t *testing.T) {
	for name, tc := range map[string]struct{ before, after string }{
		"rebuilt": {"1a", "1b"}, "upgraded": {"", "0b"}, "upgraded node under an older leader": {"", ""},
	} {
		dir := t.TempDir()
		inWorld(t, func(w *world) {
			for _, w.bootstrap = range []string{tc.before, tc.after} {
				w.start(dir, "n1")
				time.Sleep(5 * time.Hour)
				w.stop("n1")
			}
		})
		if got := hoursIn(t, dir); got != "03 04 08 09" {
			t.Errorf("%s: the target contains %s, want the last two backups of each", name, got)
		}
	}
}

func TestCleanupSparesUploadsOfOtherBootstraps(t *testing.T) {
	dir := &backupstore.Dir{Path: t.TempDir()}
	inWorld(t, func(w *world) {
		spared := map[string]bool{
			"scheduled-c1-19991231T235900Z-1a.backup.age": false,
			"scheduled-c1-19991231T235900Z-1b.backup.age": true,
			"scheduled-c1-19991231T235900Z.backup":        true,
			"scheduled-c1-19991229T000000Z-1b.backup":     false,
			"scheduled-c1-b-19991229T000000Z-1a.backup":   true,
		}
		uploads := map[string]backupstore.Upload{}
		for name := range spared {
			var err error
			if uploads[name], err = dir.Create(w.t.Context(), name); err != nil {
				w.t.Fatal(err)
			}
		}
		w.start(dir.Path, "n1")
		w.expectAt("00:10:00", "n1@00:00")
		for name, want := range spared {
			if err := uploads[name].Commit(); (err == nil) != want {
				w.t.Errorf("%s: spared should be %v, but its commit returns %v", name, want, err)
			}
		}
	})
}

func TestNodeWithoutEncryptionYields(t *testing.T) {
	dir := t.TempDir()
	inWorld(t, func(w *world) {
		w.suffix = backupstore.EncryptedSuffix
		w.start(dir, "n2")
		w.suffix = ""
		w.start(dir, "n1")
		w.expectAt("00:30:00", "n2@00:00 n2@00:20")
		w.locked(func() { w.faults["n2"] = func() error { return errors.New("disk full") } })
		w.expectAt("01:22:00", "n2@01:20 n2@01:21")
		w.stop("n2")
		w.start(dir, "n2") // the operator turns encryption off
		time.Sleep(5 * time.Minute)
	})
	if got := hoursIn(t, dir); got != "00 01" {
		t.Errorf("the target contains %s", got)
	}
}

func TestRetention(t *testing.T) {
	day := func(d int) time.Time { return time.Date(2026, 1, d, 0, 0, 0, 0, time.UTC) }
	c1 := owner{"c1", "1a"}
	var files []backupstore.File
	for _, name := range []string{
		"monday.backup", "20260101T000000Z.backup", "flotilla-20260101T000000Z.backup", fileName(owner{"c2", "1a"}, day(1), false),
		fileName(owner{"c1-b", "1a"}, day(1), false), "scheduled-c1-20260101T000000Z-copy.backup", fileName(c1, day(31), false),
		fileName(c1, day(1), true), fileName(c1, day(2), false) + backupstore.EncryptedSuffix, fileName(c1, day(3), false),
		fileName(c1, day(4), true), fileName(c1, day(5), false),
	} {
		files = append(files, backupstore.File{Name: name})
	}
	for _, tc := range []struct {
		keep  int
		empty bool
		want  string // days
	}{{0, false, ""}, {1, false, "54321"}, {3, false, "21"}, {5, false, ""}, {1, true, "41"}, {2, true, "1"}} {
		got := ""
		for _, b := range expired(ownBackups(files, c1, day(6)), backup{began: day(6), empty: tc.empty}, tc.keep) {
			got += b.began.Format("2")
		}
		if got != tc.want {
			t.Errorf("%+v: deletes the days %q", tc, got)
		}
	}
}
