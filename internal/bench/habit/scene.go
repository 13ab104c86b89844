package habit

import (
	"context"
	"crypto/rand"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	connecting  = 90  // clients of a habit that connect at the same time
	payloadSize = 200 // a delivery's number, and then random bytes that identify the scene
	numberSize  = 4
)

// scene is one habit within a run.
type scene struct {
	ledger
	habit   Habit
	cfg     *Config
	ctx     context.Context // the lifetime of the clients
	abort   context.CancelCauseFunc
	prefix  string
	payload [payloadSize]byte
	tasks   sync.WaitGroup

	steps      atomic.Int64 // grows with every response and delivery
	unanswered atomic.Int64 // requests for which no goroutine waits
	workDone   atomic.Bool
	drops      failures
	refusals   failures

	// The habit may retain messages on retainedTopic(0) to retainedTopic(retained-1).
	retained      int
	retainedTopic func(int) string

	mu       sync.Mutex
	clients  map[*client]struct{}
	sessions map[string]struct{} // names of the clients that may have a persistent session
}

// failures counts errors and keeps the first as an example.
type failures struct {
	count atomic.Int64
	first atomic.Pointer[string]
}

func (f *failures) add(name string, err error) {
	if f.count.Add(1) == 1 {
		text := fmt.Sprintf("%s: %v", name, err)
		f.first.Store(&text)
	}
}

func (f *failures) example() string {
	if text := f.first.Load(); text != nil {
		return *text
	}
	return ""
}

func newScene(ctx context.Context, abort context.CancelCauseFunc, cfg *Config, prefix string) *scene {
	s := &scene{
		cfg: cfg, ctx: ctx, abort: abort, prefix: prefix,
		clients: map[*client]struct{}{}, sessions: map[string]struct{}{},
	}
	_, _ = rand.Read(s.payload[:]) // It never fails.
	return s
}

// parallel calls do with each number below n in up to width goroutines, and stops early with the scene.
func (s *scene) parallel(n, width int, do func(int)) {
	var taken atomic.Int64
	var workers sync.WaitGroup
	for worker := range min(n, width) {
		if worker%connecting == 0 {
			runtime.Gosched() // a long run queue would count as the wait of the bystanders
		}
		workers.Go(func() {
			for s.ctx.Err() == nil {
				i := int(taken.Add(1) - 1)
				if i >= n {
					return
				}
				if do(i); width >= n {
					return
				}
			}
		})
	}
	workers.Wait()
}

// sleep reports whether the scene is still running after d.
func (s *scene) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-s.ctx.Done():
		return false
	}
}

// fleet connects n devices. If it is not nil, receive gets the device and the number of each message.
func (s *scene) fleet(n int, kind sessionKind, receive func(device, number int)) []*client {
	devices := make([]*client, n)
	s.parallel(n, connecting, func(i int) {
		devices[i] = s.connect(deviceName(i), kind, func(number int) {
			if receive != nil {
				receive(i, number)
			}
		})
	})
	return devices
}

// backend connects the client that receives the habit's results.
func (s *scene) backend(kind sessionKind, filter string, qos byte) *client {
	c := s.connect("backend", kind, func(number int) { s.arrive(number) })
	c.require(c.subscribe(qos, filter))
	return c
}

// answered reports whether the clients have sent everything and the broker has responded to it.
func (s *scene) answered() bool { return s.workDone.Load() && s.unanswered.Load() == 0 }

func (s *scene) complete() bool {
	return s.answered() && (s.habit.results == sessions || int(s.received.Load()) == s.expected)
}

// close joins the clients and tasks of a scene whose context is cancelled.
func (s *scene) close() {
	s.mu.Lock()
	clients := s.clients
	s.clients = nil
	s.mu.Unlock()
	for c := range clients {
		_ = c.conn.Close() // It never fails.
	}
	s.tasks.Wait()
}

// load makes n requests that must succeed, on a few connections of their own.
func (s *scene) load(n int, request func(c *client, i int) bool) {
	const inFlight = 20
	loaders := make([]*client, min(n, 50))
	s.parallel(len(loaders), connecting, func(i int) { loaders[i] = s.connect(fmt.Sprint("loader", i), clean, nil) })
	s.parallel(n, inFlight*len(loaders), func(i int) {
		c := loaders[i%len(loaders)]
		c.require(request(c, i))
	})
	s.parallel(len(loaders), connecting, func(i int) { loaders[i].leave() })
}
