package store

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
)

// FailStop ends the node at the first fault of its storage (guards G3, G5). From the moment when it is
// dead every write is refused, no byte passes its layers, and proposals stay unanswered: all of them look at
// the same flag, so that nothing leaves between the failure and the end of the last connection.
type FailStop struct {
	lg      *zap.Logger
	onFatal func(error)

	dead   atomic.Bool
	deadCh chan struct{}
	once   sync.Once

	mu    sync.Mutex
	cause error
	cuts  map[link]struct{}
}

// link is what carries a node's bytes to others, and can be ended for good.
type link interface{ Cut() }

// NewFailStop returns the guard of one node; onFatal ends the process.
func NewFailStop(lg *zap.Logger, onFatal func(error)) *FailStop {
	return &FailStop{lg: lg, onFatal: onFatal, deadCh: make(chan struct{}), cuts: map[link]struct{}{}}
}

// Fail cuts the node off and calls Fatal. Only the first cause counts. The node is dead when it returns,
// whoever was first; the first call returns only if Fatal does.
func (f *FailStop) Fail(cause error) {
	f.mu.Lock()
	first := f.cause == nil && !f.dead.Load()
	if first {
		f.cause = cause
		f.dead.Store(true)
	}
	f.mu.Unlock()
	if !first {
		return
	}
	f.Cut()
	err := fmt.Errorf("%w: %w", ErrFailStop, cause)
	f.lg.Error("storage failed: this node must exit", zap.String("event", "storage.failstop"), zap.Error(cause))
	if f.onFatal == nil {
		panic(err)
	}
	f.onFatal(err)
}

// Cut makes the node dead, and ends its connections.
func (f *FailStop) Cut() {
	f.once.Do(func() {
		f.dead.Store(true)
		close(f.deadCh)
	})
	f.mu.Lock()
	layers := make([]link, 0, len(f.cuts))
	for l := range f.cuts {
		layers = append(layers, l)
	}
	f.mu.Unlock()
	for _, l := range layers {
		l.Cut()
	}
}

// IsDead tells whether the node has failed, or was cut off.
func (f *FailStop) IsDead() bool { return f.dead.Load() }

// refusal is what a write to a dead node's stores returns.
func (f *FailStop) refusal() error {
	if err := f.Err(); err != nil {
		return fmt.Errorf("%w: %w", ErrFailStop, err)
	}
	return ErrClosed
}

// Err is the cause of a failure, or nil.
func (f *FailStop) Err() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.cause
}

// Register has a link ended with the node.
func (f *FailStop) Register(l link) {
	f.mu.Lock()
	f.cuts[l] = struct{}{}
	f.mu.Unlock()
	if f.IsDead() {
		l.Cut()
	}
}

// Unregister forgets a link that has ended by itself.
func (f *FailStop) Unregister(l link) {
	f.mu.Lock()
	delete(f.cuts, l)
	f.mu.Unlock()
}

// Watchdog tracks the running store calls, and stops the node when one does not return (guard G3). A write is
// never timed out instead, because it may still succeed later.
//
// Age is counted in looks of the watchdog, not only in time: a process that was stopped (SIGSTOP, a
// suspended or migrated machine) finds its calls old when it wakes, and none of them hangs.
type Watchdog struct {
	Limit time.Duration
	fs    *FailStop

	mu    sync.Mutex
	Calls map[*Call]struct{}
	free  []*Call

	stop chan struct{}
	done chan struct{}
}

// Call is one call that the watchdog looks at.
type Call struct {
	what  string
	group uint32
	Since time.Time
	limit time.Duration
	looks int // how often it has yet to be seen before it may be called hanging
}

// watchdogLooks is how often a call is seen at least within its limit.
const watchdogLooks = 4

const (
	stateWrite = "state write"
	// minStateLimit leaves a state write time to wait for compactions.
	minStateLimit = 30 * time.Second
)

// NewWatchdog begins to look; end it with Close.
func NewWatchdog(limit time.Duration, fs *FailStop) *Watchdog {
	w := &Watchdog{
		Limit: limit, fs: fs, Calls: map[*Call]struct{}{},
		stop: make(chan struct{}), done: make(chan struct{}),
	}
	go w.run()
	return w
}

// Begin notes a call; end it with end. factor stretches the limit for calls that may rightly be slow.
func (w *Watchdog) Begin(what string, group uint32, factor int) *Call {
	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	var c *Call
	if n := len(w.free); n > 0 {
		c, w.free = w.free[n-1], w.free[:n-1]
	} else {
		c = &Call{}
	}
	*c = Call{what: what, group: group, Since: now, limit: w.Limit * time.Duration(factor), looks: watchdogLooks * factor}
	w.Calls[c] = struct{}{}
	return c
}

// end forgets a call and returns how long it took.
func (w *Watchdog) end(c *Call) time.Duration {
	d := time.Since(c.Since)
	w.mu.Lock()
	delete(w.Calls, c)
	w.free = append(w.free, c)
	w.mu.Unlock()
	return d
}

func (w *Watchdog) run() {
	defer close(w.done)
	t := time.NewTicker(min(max(w.Limit/watchdogLooks, time.Millisecond), time.Second))
	defer t.Stop()
	for {
		select {
		case <-w.stop:
			return
		case now := <-t.C:
			if c, ok := w.Look(now); ok {
				w.fs.Fail(fmt.Errorf("%w: %s of group %d has been blocked for %s", ErrStalled, c.what, c.group, now.Sub(c.Since)))
			}
		}
	}
}

// Blocked returns the age of the oldest running call on a log or on votes, or 0. It ignores state writes, which
// can wait for compactions on a healthy disk.
func (w *Watchdog) Blocked() (age time.Duration) {
	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	for c := range w.Calls {
		if c.what != stateWrite {
			age = max(age, now.Sub(c.Since))
		}
	}
	return age
}

// stateFactor stretches a short limit to at least minStateLimit.
func (w *Watchdog) stateFactor() int {
	return int((minStateLimit-1)/max(w.Limit, time.Millisecond)) + 1
}

// Look returns a call that hangs.
func (w *Watchdog) Look(now time.Time) (Call, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var hangs *Call
	for c := range w.Calls {
		if c.looks--; c.looks <= 0 && now.Sub(c.Since) >= c.limit {
			hangs = c
		}
	}
	if hangs == nil {
		return Call{}, false
	}
	return *hangs, true
}

// Close ends the watchdog.
func (w *Watchdog) Close() {
	close(w.stop)
	<-w.done
}
