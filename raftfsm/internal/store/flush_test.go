package store

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// The first caller flushes at once. Of the others, some arrive during that slow flush and some after it.
func TestPacedCallersShareOnlyALaterFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const groups = 8
		fs := vfs.NewCrashableMem()
		r := openBlobRig(t, errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, ".sst") {
				time.Sleep(35 * time.Millisecond)
			}
			return nil
		})))
		var images [groups]vfs.FS
		done := make(chan error, groups)
		for group := range uint32(groups) {
			go func() {
				err := errors.Join(r.SaveMeta(group, StateMeta{Generation: 1}), r.FlushPaced(time.Second, nil))
				images[group] = fs.CrashClone(vfs.CrashCloneCfg{})
				done <- err
			}()
			time.Sleep(10 * time.Millisecond)
		}
		for range groups {
			noError(t, <-done)
		}
		if n := r.DB.Metrics().Flush.Count; n != 2 {
			t.Errorf("%d flushes, want 2", n)
		}
		for group, image := range images {
			if _, found, err := openBlobRig(t, image).LoadMeta(uint32(group)); !found {
				t.Errorf("the write of group %d was not durable: %v", group, err)
			}
		}
	})
}
