package group

import (
	"math"
	"math/rand/v2"
	"time"
)

const (
	// sweepEvery is the pause between two write-backs while the inbox of an ended session is still on disk. Each
	// write-back deletes a part of the inbox. A quiet shard would otherwise take days for ten million messages,
	// and the session may have been ended to free that space.
	sweepEvery = 250 * time.Millisecond
	// sweepTime limits how long one write-back looks for such inboxes. A split leaves tens of thousands of them,
	// and each costs a seek.
	sweepTime = 25 * time.Millisecond
	// afterCut is how long a replica postpones the write-back of a cut. Clients wait until the gateways have the
	// new routes, and deleting the other half's records would compete with that for the CPU.
	afterCut = 2 * time.Second
	// afterCutJitter spreads those write-backs, because a node often has a replica of both halves.
	afterCutJitter = 4 * time.Second
	// afterCutBytes is how much may become dirty in that time.
	afterCutBytes = 64 << 20
)

// sweepTimer is the state.Options.SweepTimer of all replicas.
func sweepTimer() (expired func() bool) {
	began := time.Now()
	return func() bool { return time.Since(began) >= sweepTime }
}

// WriteBack implements raftfsm.Machine. The pause counts from the end of a write-back. Otherwise one that takes
// longer than the pause would be followed by the next at once, and the shard would do little else.
func (m *shardMachine) WriteBack() error {
	err := m.Shard.WriteBack()
	m.swept.Store(time.Now().UnixNano())
	return err
}

// postponeWriteBack is called when the shard has applied a cut.
func (m *shardMachine) postponeWriteBack() {
	m.jitter.Store(int64(rand.N(afterCutJitter)))
	m.cutAt.Store(time.Now().UnixNano())
}

// DirtyBytes implements raftfsm.Machine.
func (m *shardMachine) DirtyBytes() int {
	if at := m.cutAt.Load(); at != 0 {
		delay := afterCut + time.Duration(m.jitter.Load())
		if time.Since(time.Unix(0, at)).Abs() < delay && m.Shard.DirtyBytes() < afterCutBytes {
			return 0
		}
		m.cutAt.Store(0)
	}
	if m.Sweeping() {
		now, last := time.Now().UnixNano(), m.swept.Load()
		if now-last >= int64(sweepEvery) && m.swept.CompareAndSwap(last, now) {
			return math.MaxInt // a write-back is due
		}
	}
	return m.Shard.DirtyBytes()
}
