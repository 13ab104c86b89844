package group

import (
	"math"
	"time"
)

// sweepEvery is how often a shard writes back while the inbox of a session that ended is still on disk. Each
// time deletes a part of it. By its other work alone a quiet shard would take days for ten million messages,
// and who ends a session may want its room.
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
