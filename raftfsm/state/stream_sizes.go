package state

import "sort"

// sizeSteps is about how many checkpoints cover a full partition.
const sizeSteps = 64

// sizeIndex estimates the size of a partition's messages from an offset on, without reading them. It is derived, and
// starts empty when the shard is loaded, so no command may depend on it.
type sizeIndex struct {
	appended    int64 // bytes since the load
	checkpoints []sizeCheckpoint
}

// sizeCheckpoint is the value of sizeIndex.appended before an offset.
type sizeCheckpoint struct {
	offset   uint64
	appended int64
}

// add records the newest message of b.
func (x *sizeIndex) add(b *inbox, size uint64) {
	for len(x.checkpoints) > 0 && x.checkpoints[0].offset < b.next-b.count {
		x.checkpoints = x.checkpoints[1:]
	}
	before := x.appended
	x.appended += int64(size)
	if n := len(x.checkpoints); n == 0 || x.appended-x.checkpoints[n-1].appended > int64(b.bytes/sizeSteps) {
		x.checkpoints = append(x.checkpoints, sizeCheckpoint{b.next - 1, before})
	}
}

// bytesFrom interpolates between the checkpoints around an offset.
func (x *sizeIndex) bytesFrom(b *inbox, offset uint64) float64 {
	lo, hi := sizeCheckpoint{b.next - b.count, x.appended - int64(b.bytes)}, sizeCheckpoint{b.next, x.appended}
	if offset = max(offset, lo.offset); offset >= hi.offset {
		return 0
	}
	i := sort.Search(len(x.checkpoints), func(i int) bool { return x.checkpoints[i].offset > offset })
	if i < len(x.checkpoints) {
		hi = x.checkpoints[i]
	}
	if i > 0 && x.checkpoints[i-1].offset > lo.offset {
		lo = x.checkpoints[i-1]
	}
	return float64(x.appended-hi.appended) + float64(hi.appended-lo.appended)*float64(hi.offset-offset)/float64(hi.offset-lo.offset)
}
