package group

import (
	"sync"
	"time"
)

// feedLag is a change of routes that some gateway was seen to lack.
type feedLag struct {
	mu    sync.Mutex
	index uint64    // guarded by mu; 0 if no gateway lacked one
	since time.Time // guarded by mu
}

// GatewaysBehind returns how many gateways have not applied the latest routes of the shard.
func (l *Lead) GatewaysBehind() int { return l.feed.Behind() }

// FeedLag returns for how long a change of routes has been on its way to some gateway. The time counts from
// the first call that saw it.
func (l *Lead) FeedLag() time.Duration {
	l.lag.mu.Lock()
	defer l.lag.mu.Unlock()
	lowest, last := l.feed.Reached()
	if lowest >= last {
		l.lag.index = 0
		return 0
	}
	if lowest >= l.lag.index {
		l.lag.index, l.lag.since = last, time.Now()
	}
	return time.Since(l.lag.since)
}
