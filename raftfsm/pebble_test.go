package raftfsm_test

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
)

// TestLogSpaceLevelsOff writes 300 MiB to a log that is kept short: what it takes on disk does not grow with
// what was written.
func TestLogSpaceLevelsOff(t *testing.T) {
	t.Parallel()
	h, err := raftfsm.OpenTestHost(vfs.NewMem())
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	log, err := h.SharedLog(1, 1)
	if err != nil {
		t.Fatal(err)
	}
	const size, count, most = 256 << 10, 1200, 150 << 20
	for i := uint64(1); i <= count; i++ {
		if err := log.StoreLogs(entries(i, i, 1, size)); err != nil {
			t.Fatal(err)
		}
		if i%20 == 0 {
			log.SetFence(i, i)
			if err := log.DeleteRange(1, i-4); err != nil {
				t.Fatal(err)
			}
		}
		if n := h.LogDB.Metrics().DiskSpaceUsage(); n > most {
			t.Fatalf("%d MiB on disk after %d MiB were written", n>>20, i*size>>20)
		}
	}
}
