package peer

import (
	"slices"
	"time"
)

// roundTrips holds the round-trip times of a link's latest heartbeats, newest first.
type roundTrips [3]time.Duration

func (k *link) noteRoundTrip(rtt time.Duration) {
	k.count.rtt.Store(int64(rtt))
	k.mu.Lock()
	defer k.mu.Unlock()
	copy(k.trips[1:], k.trips[:])
	k.trips[0] = rtt
}

// Distance returns the round-trip time to the farthest connected node, for senders that size their windows by it.
// Each link counts with the fastest of its latest heartbeats. The result is 0 while a quarter of a link's queue is in
// use, because larger windows would overflow it.
func (l *Links) Distance() (farthest time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, k := range l.links {
		rtt := k.roundTrip()
		if rtt > 0 && k.out.size() > l.o.QueueBytes/4 {
			return 0
		}
		farthest = max(farthest, rtt)
	}
	return farthest
}

// roundTrip returns 0 for a link that is down or new.
func (k *link) roundTrip() time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.phase != phaseUp {
		return 0
	}
	return slices.Min(k.trips[:])
}
