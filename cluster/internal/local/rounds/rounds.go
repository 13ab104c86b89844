package rounds

import (
	"context"
	"sync"
	"time"
)

// Group has one request in flight for each key. A caller always gets the result of a request that started after
// its call. The request receives the arguments of all its callers.
type Group[K comparable, A, R any] struct {
	// Pause, if it is set before the first Join, follows each request and delays the next one for its key.
	Pause func(args int, took time.Duration)

	start   func(func())
	request func(key K, args []A) (R, error)

	mu sync.Mutex
	// next has an entry for each key whose goroutine runs. It is nil while nobody waits for another round.
	next map[K]*Round[A, R]
}

// Round is one request.
type Round[A, R any] struct {
	args   []A
	done   chan struct{}
	result R
	err    error
}

// New returns a Group. start starts a goroutine that the node joins. request must have its own timeout.
func New[K comparable, A, R any](start func(func()), request func(K, []A) (R, error)) *Group[K, A, R] {
	return &Group[K, A, R]{start: start, request: request, next: map[K]*Round[A, R]{}}
}

// Join adds args to the next request for key. It does not block.
func (g *Group[K, A, R]) Join(key K, args ...A) *Round[A, R] {
	g.mu.Lock()
	r, running := g.next[key]
	if r == nil {
		r = &Round[A, R]{done: make(chan struct{})}
		g.next[key] = r
	}
	r.args = append(r.args, args...)
	g.mu.Unlock()
	if !running {
		g.start(func() { g.run(key) })
	}
	return r
}

// Wait returns the result of the request.
func (r *Round[A, R]) Wait(ctx context.Context) (result R, err error) {
	select {
	case <-r.done:
		return r.result, r.err
	case <-ctx.Done():
		return result, context.Cause(ctx)
	}
}

func (g *Group[K, A, R]) run(key K) {
	for r := g.take(key); r != nil; r = g.take(key) {
		began := time.Now()
		r.result, r.err = g.request(key, r.args)
		close(r.done)
		if g.Pause != nil {
			g.Pause(len(r.args), time.Since(began))
		}
	}
}

func (g *Group[K, A, R]) take(key K) *Round[A, R] {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.next[key]
	if g.next[key] = nil; r == nil {
		delete(g.next, key)
	}
	return r
}
