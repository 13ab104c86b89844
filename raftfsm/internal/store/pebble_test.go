package store

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

type slowSyncFile struct {
	vfs.File
	delay time.Duration
}

func (f slowSyncFile) SyncData() error {
	time.Sleep(f.delay)
	return nil
}

func TestSlowDisksSkipThePauseBetweenFsyncs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := &DeadFS{Dead: func() bool { return false }, Synced: func(string, time.Duration) {}}
		for _, step := range []struct {
			file        string
			fsync, want time.Duration
		}{
			{"1.log", 900 * time.Microsecond, 500 * time.Microsecond},
			{"2.sst", time.Second, 500 * time.Microsecond},
			{"1.log", time.Millisecond, 0},
			{"1.log", 0, 500 * time.Microsecond},
		} {
			f := deadFile{File: slowSyncFile{delay: step.fsync}, fs: fs, name: step.file}
			if err := f.SyncData(); err != nil {
				t.Fatal(err)
			}
			if got := syncPause(fs, 500*time.Microsecond); got != step.want {
				t.Errorf("after an fsync of %s that took %v the pause is %v, want %v", step.file, step.fsync, got, step.want)
			}
		}
	})
}
