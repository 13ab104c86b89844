package group

import (
	"math"
	"time"
)

// sweepEvery is how often a shard writes back while the inbox of an ended session is still on disk. Each
// write-back deletes a part of the inbox. A quiet shard would otherwise take days for ten million messages,
// and the session may have been ended to free that space.
const sweepEvery = 250 * time.Millisecond

// DirtyBytes implements raftfsm.Machine.
func (m *shardMachine) DirtyBytes() int {
	if m.Sweeping() {
		now, last := time.Now().UnixNano(), m.swept.Load()
		if now-last >= int64(sweepEvery) && m.swept.CompareAndSwap(last, now) {
			return math.MaxInt // a write-back is due
		}
	}
	return m.Shard.DirtyBytes()
}
