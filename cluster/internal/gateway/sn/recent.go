package sn

import (
	"sync"
	"time"
)

// recentPeers is the size of one generation of a recent. Both generations together take about 3 MiB.
const recentPeers = 8192

// recent remembers a value for each peer for a limited time. It needs no timer: it keeps two generations, and
// forgets the older one when the newer one is full or has reached the lifetime.
type recent[V any] struct {
	lifetime time.Duration

	mu           sync.Mutex
	newer, older map[peerKey]expiring[V]
	since        time.Duration // when newer began
}

type expiring[V any] struct {
	value V
	until time.Duration
}

func (r *recent[V]) get(key peerKey, now time.Duration) (V, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.getLocked(key, now)
}

func (r *recent[V]) getLocked(key peerKey, now time.Duration) (V, bool) {
	e, ok := r.newer[key]
	if !ok {
		e = r.older[key]
	}
	return e.value, now < e.until
}

// put remembers a value. Under load it forgets the oldest values early.
func (r *recent[V]) put(key peerKey, value V, now time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.putLocked(key, value, now)
}

func (r *recent[V]) putLocked(key peerKey, value V, now time.Duration) {
	if r.newer == nil || now-r.since >= r.lifetime || len(r.newer) >= recentPeers {
		r.older, r.newer, r.since = r.newer, make(map[peerKey]expiring[V]), now
	}
	r.newer[key] = expiring[V]{value: value, until: now + r.lifetime}
}

// add remembers a value and returns true, unless the peer has one, or another would be forgotten early.
func (r *recent[V]) add(key peerKey, value V, now time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, ok := r.getLocked(key, now); ok || len(r.newer) >= recentPeers && now-r.since < r.lifetime {
		return false
	}
	r.putLocked(key, value, now)
	return true
}

func (r *recent[V]) forget(key peerKey) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.newer, key)
	delete(r.older, key)
}
