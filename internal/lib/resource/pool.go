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
	// 0 means no limit.
	Limit int64
	// FIFO makes Acquire serve its callers in the order of their arrival. It must not change after the first use.
	FIFO bool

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
func (p *Pool) Full() bool { return p.fullAt(p.Used()) }

// Contended reports whether callers wait for what others hold.
func (p *Pool) Contended() bool { return p.Waiting() > 0 && p.Full() }

func (p *Pool) fullAt(used int64) bool { return p.Limit > 0 && used >= p.Limit }

// Set replaces the bytes in use, for memory that is measured and that nobody waits for.
func (p *Pool) Set(n int64) { p.used.Store(n) }

// Release returns n bytes.
func (p *Pool) Release(n int) { p.Add(-n) }

// Add counts n bytes whatever the limit. A negative n releases bytes.
func (p *Pool) Add(n int) {
	if p.used.Add(int64(n)) < p.Limit && p.Waiting() > 0 {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.grantLocked()
	}
}

// TryAcquire counts n bytes, unless the pool is full or other callers are waiting.
func (p *Pool) TryAcquire(n int) bool { return p.Waiting() == 0 && p.take(n) }

// take counts n bytes unless the pool is full.
func (p *Pool) take(n int) bool {
	for used := p.Used(); !p.fullAt(used); used = p.Used() {
		if p.used.CompareAndSwap(used, used+int64(n)) {
			return true
		}
	}
	return false
}

// Acquire counts n bytes when the pool is no longer full. Without FIFO it serves the oldest and the newest caller in
// turn, so that none starves and a caller who arrives after a crowd need not wait for all of it.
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
	for ; p.waiters.Len() > 0; p.newest = !p.newest && !p.FIFO {
		place := p.waiters.Front()
		if p.newest {
			place = p.waiters.Back()
		}
		w := place.Value.(*waiter)
		if !p.take(w.bytes) {
			return
		}
		p.waiters.Remove(place)
		p.waiting.Add(-1)
		close(w.granted)
	}
}
