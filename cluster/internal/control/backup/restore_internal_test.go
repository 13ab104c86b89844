package backup

import (
	"os"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/grouptest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// TestRestoreWaitsForTheUpgrade_I20: while nodes of an older release are members, a backup of the newer one
// is refused, also by a node that knows it: their replicas would read other records out of the same log.
func TestRestoreWaitsForTheUpgrade_I20(t *testing.T) {
	for level, fit := range map[uint32]bool{local.KnownFeatureLevel - 1: false, local.KnownFeatureLevel: true} {
		v := &state.ControlView{FeatureLevel: level}
		h := &raftfsm.BackupHeader{FeatureLevel: local.KnownFeatureLevel, Slots: router.Slots, SlotHash: slotHash, SlotMap: slotMapSum(v)}
		if err := fits(&raftfsm.Backup{Header: *h}, v); (err == nil) != fit {
			t.Errorf("a backup of level %d in a cluster of level %d: %v", h.FeatureLevel, level, err)
		}
	}
}

// TestSpoolOfTheNextRestoreStays: who gives a restore up and begins the next one at once finds its file
// there. The first attempt, which looks twice a second whether it is over, deletes its own.
func TestSpoolOfTheNextRestoreStays(t *testing.T) {
	bm := &Manager{Node: grouptest.New(t).Node}
	bm.Cfg.DataDir = t.TempDir()
	if err := os.Mkdir(bm.spoolPath(""), 0o700); err != nil {
		t.Fatal(err)
	}
	upload := func() {
		t.Helper()
		if err := os.WriteFile(bm.spoolPath("upload-1"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := bm.keepSpool("upload-1"); err != nil {
			t.Fatal(err)
		}
	}
	upload()
	first := bm.restore.kept.Load()
	upload() // its restore is about to begin
	bm.dropSpoolOf(first)
	if _, err := os.Stat(bm.spoolPath(restoreFile)); err != nil {
		t.Error(err)
	}
}

// TestSpoolOutlivesAPowerLoss: a node that has taken in a backup goes on with it after a power loss, also if
// it is the first one there.
func TestSpoolOutlivesAPowerLoss(t *testing.T) {
	bm, fs := &Manager{Node: grouptest.New(t).Node}, vfs.NewCrashableMem()
	bm.Cfg.FS, bm.Cfg.DataDir = fs, "data"
	if err := fs.MkdirAll("data", 0o700); err != nil {
		t.Fatal(err)
	}
	root, err := fs.OpenDir("")
	if err != nil {
		t.Fatal(err)
	}
	if err := root.Sync(); err != nil {
		t.Fatal(err)
	}
	if err := fs.MkdirAll(bm.spoolPath(""), 0o700); err != nil {
		t.Fatal(err)
	}
	f, err := fs.Create(bm.spoolPath("upload-1"), vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Sync(); err != nil {
		t.Fatal(err)
	}
	if err := bm.keepSpool("upload-1"); err != nil {
		t.Fatal(err)
	}
	bm.Cfg.FS = fs.CrashClone(vfs.CrashCloneCfg{})
	if _, err := bm.Cfg.FS.Stat(bm.spoolPath(restoreFile)); err != nil {
		t.Error(err)
	}
}
