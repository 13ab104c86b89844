package resource

import (
	"container/list"
	"context"
	"sync"
	"sync/atomic"
)

// Pool counts the bytes that are in use against a limit. All methods are safe for concurrent use.
type Pool struct {
	// Limit must not change after the first use. The last request may exceed it, so a request of any size succeeds.
	Limit int64

	used    atomic.Int64
	waiting atomic.Int64 // the length of waiters

	mu      sync.Mutex
	waiters list.List // of *waiter
	newest  bool      // the next grant goes to the newest waiter
}

type waiter struct {
	bytes   int
	granted chan struct{}
}

// Used returns the bytes in use.
func (p *Pool) Used() int64 { return p.used.Load() }

// Waiting returns the number of blocked calls of Acquire.
func (p *Pool) Waiting() int64 { return p.waiting.Load() }

// Full reports whether the limit is reached.
func (p *Pool) Full() bool { return p.Used() >= p.Limit }

// Add counts n bytes whatever the limit. A negative n releases bytes.
func (p *Pool) Add(n int) {
	if p.used.Add(int64(n)) < p.Limit && p.Waiting() > 0 {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.grantLocked()
	}
}

// TryAcquire counts n bytes, unless the pool is full or other callers are waiting.
func (p *Pool) TryAcquire(n int) bool {
	if p.Full() || p.Waiting() > 0 {
		return false
	}
	p.Add(n)
	return true
}

// Acquire counts n bytes when the pool is no longer full. It serves the oldest and the newest caller in turn, so
// that none starves and a caller who arrives after a crowd need not wait for all of it.
func (p *Pool) Acquire(ctx context.Context, n int) error {
	w := &waiter{bytes: n, granted: make(chan struct{})}
	p.mu.Lock()
	place := p.waiters.PushBack(w)
	p.waiting.Add(1)
	p.grantLocked()
	p.mu.Unlock()
	select {
	case <-w.granted:
		return nil
	case <-ctx.Done():
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-w.granted:
		return nil
	default:
		p.waiters.Remove(place)
		p.waiting.Add(-1)
		return ctx.Err()
	}
}

func (p *Pool) grantLocked() {
	for ; p.waiters.Len() > 0 && !p.Full(); p.newest = !p.newest {
		place := p.waiters.Front()
		if p.newest {
			place = p.waiters.Back()
		}
		w := p.waiters.Remove(place).(*waiter)
		p.used.Add(int64(w.bytes))
		p.waiting.Add(-1)
		close(w.granted)
	}
}
