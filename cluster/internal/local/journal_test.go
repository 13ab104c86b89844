package local

import (
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/journal"
)

// fixedDisk always has the same free space.
type fixedDisk struct {
	vfs.FS
	free uint64
}

func (d fixedDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: d.free}, nil
}

func TestJournalLeavesTheDiskToTheData(t *testing.T) {
	for free, records := range map[int64]bool{1250 << 20: false, 1300 << 20: true} {
		synctest.Test(t, func(t *testing.T) {
			cfg := DefaultConfig()
			cfg.DataDir, cfg.FS, cfg.Limits.DiskFreeMin = t.TempDir(), fixedDisk{vfs.Default, uint64(free)}, 1000<<20
			n := New("n1", cfg, zap.NewNop(), nil)
			n.NewJournal()
			n.StartJournal()
			defer n.Journal.Close()
			n.Journal.Append(&journal.Record{Kind: journal.Connected, Client: "c"})
			time.Sleep(2 * time.Second)
			synctest.Wait()
			got, err := n.DiskFree()
			if size := n.Journal.Bytes(); err != nil || size > 0 != records || got != free+size {
				t.Errorf("with %d bytes free, the journal has %d and the node reports %d: %v", free, size, got, err)
			}
			if reported, _, err := n.DiskSpace(); err != nil || reported != free {
				t.Errorf("with %d bytes free, the file system is said to have %d: %v", free, reported, err)
			}
		})
	}
}

func TestStartOnAFullDiskDeletesTheJournal(t *testing.T) {
	cfg := DefaultConfig()
	cfg.DataDir, cfg.FS, cfg.Clock = t.TempDir(), fixedDisk{vfs.Default, 0}, time.Now
	n := New("n1", cfg, zap.NewNop(), nil)
	old := journal.Open(journal.Config{Dir: n.journalDir()})
	old.Append(&journal.Record{Kind: journal.Connected, Client: "c"})
	old.Close()
	n.NewJournal()
	if left, err := filepath.Glob(filepath.Join(n.journalDir(), "*.journal")); err != nil || len(left) > 0 {
		t.Errorf("the files %v are left: %v", left, err)
	}
}

func TestJournalLimitsAreValidated(t *testing.T) {
	for c, valid := range map[JournalConfig]bool{
		{}:               true,
		DefaultJournal(): true,
		{Enabled: true, MaxSize: 1 << 20, MaxAge: time.Minute}: true,
		{Enabled: true, MaxSize: 0, MaxAge: time.Hour}:         false,
		{Enabled: true, MaxSize: 17 << 30, MaxAge: time.Hour}:  false,
		{Enabled: true, MaxSize: 1 << 20, MaxAge: 0}:           false,
	} {
		cfg := DefaultConfig()
		cfg.Journal = c
		if err := cfg.Validate(); errors.Is(err, ErrConfig) == valid {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
