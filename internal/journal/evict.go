package journal

import (
	"os"
	"time"
)

// startSpace is the free disk space below which a node may fail to open its stores.
const startSpace = 64 << 20

// Evict deletes a journal that is not running if the disk is nearly full and the journal has more space than
// is left. A running journal shrinks by itself, but it only runs once its node has opened the stores. Evict
// records the loss as a gap, and returns the bytes that it freed.
func Evict(dir string, diskFree func() (int64, error), clock func() time.Time) (freed int64) {
	entries, _ := os.ReadDir(dir) // without a directory there is nothing to delete
	var size int64
	for _, e := range entries {
		if info, err := e.Info(); err == nil && parseName(e.Name()) != nil {
			size += info.Size()
		}
	}
	if size == 0 {
		return 0
	}
	if free, err := diskFree(); err != nil || free >= min(size, startSpace) || Remove(dir) == 0 {
		return 0
	}
	at := clock().UnixNano()
	s := state{
		Version: formatVersion, Started: at, Saved: at, Closed: true,
		Gaps: []Gap{{To: at, Cause: GapDiskFull, Kinds: allKinds}},
	}
	_ = s.write(dir) // without the file, the gap says that the node had no journal
	return size
}
