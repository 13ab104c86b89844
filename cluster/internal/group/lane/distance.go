package lane

import "time"

const (
	// minDistance is the round-trip time from which windows grow.
	minDistance = 10 * time.Millisecond
	// timelyTrips is how many round trips a reply may take before it indicates a queue. Without one it takes up to
	// three: to the leader, for the AppendEntries that is already in flight, and for its own.
	timelyTrips = 4
	// maxTimely limits that time, because a narrow link also delays the heartbeats that measure the round trip.
	maxTimely = 500 * time.Millisecond
	// maxWindow is the most batches that a lane has in flight. It must stay below the number of results that a
	// shard keeps for each lane (64).
	maxWindow = 62
	// maxLaneGrowth and maxMergeGrowth limit a growth. A merger can then fill two of the largest AppendEntries.
	maxLaneGrowth  = (maxWindow - window) * BatchBytes
	maxMergeGrowth = 8<<20 - heavyBytes
)

// growth is the bytes that a lane or a merger may have in flight beyond its usual window, because nodes are far apart.
// The lock of its owner guards it.
type growth int

// replied adapts the growth to a reply for size bytes. held is what the owner holds, sent or not. A window that is in
// use doubles with each commit time while the distance explains that time, and shrinks otherwise. distance may be nil.
func (g *growth) replied(distance func() time.Duration, latency time.Duration, size, held int, limit growth) {
	if distance != nil && latency >= minDistance && latency <= maxTimely && held >= (heavyBytes+int(*g))/4 {
		if rtt := distance(); rtt >= minDistance && latency <= timelyTrips*rtt {
			*g = min(*g+growth(size), limit)
			return
		}
	}
	*g = max(0, *g-growth(max(size, BatchBytes)))
}
