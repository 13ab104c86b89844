package admission

import (
	"container/list"
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// ticketTicks is the number of ticks for which a ticket counts. Work that takes longer waits for a failed shard, a
// frozen node or a login service, and must not keep other work out.
const ticketTicks = 8

// delayedTicks is how many ticks with a queueing delay count as one for the tickets of publishes. Those are then slow and
// not stuck. If they expired, the window would become a rate, at which the queues could grow without a bound.
const delayedTicks = 8

// The cost of a publish with many receivers is only an estimate, which a slow node may exceed by far. While there are
// such publishes, a long delay shrinks their window down to a part of its floor, and some small publishes bypass it.
const longDelay, floorParts, bypassesPerTick = 3 * TargetDelay, 4, 32

// Ticket stands for admitted work. The zero value stands for none.
type Ticket struct {
	tick  uint32
	cost  uint16
	class Class
}

// Empty reports whether nothing is left of the ticket.
func (t Ticket) Empty() bool { return t.cost == 0 }

// window limits the work in flight of one class. A connection waits at most once, so the number of connections bounds
// the queue.
type window struct {
	class   Class
	higher  []window     // of the classes that have priority
	waiting atomic.Int32 // changed under mu

	mu      sync.Mutex
	limit   int
	used    int
	byTick  [ticketTicks]int // used, by the tick of admission
	tick    uint32
	delayed int // calls of advance since tick changed
	peak    int // of used during this tick
	queue   queue
	// bypasses is how much further work of the cost 1 may pass a full window in this tick.
	bypasses int
}

// Waiter is a client in the queue of a class. Its owner must call Wait.
type Waiter struct {
	window   *window
	admitted chan struct{}

	// Guarded by window.mu.
	cost     uint16
	ticket   Ticket // set before admitted is closed
	tenant   *tenantQueue
	level    int
	promoted bool
	position *list.Element // nil once it has left the queue
}

func (w *window) tryAcquire(cost uint16) (Ticket, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.waiting.Load() > 0 || w.fullLocked() {
		if cost > 1 || w.bypasses == 0 {
			return Ticket{}, false
		}
		w.bypasses--
	}
	return w.chargeLocked(cost), true
}

func (w *window) fullLocked() bool {
	for i := range w.higher {
		if w.higher[i].waiting.Load() > 0 {
			return w.used >= w.class.policy().reserve
		}
	}
	return w.used >= w.limit
}

func (w *window) charge(cost uint16) Ticket {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.chargeLocked(cost)
}

func (w *window) chargeLocked(cost uint16) Ticket {
	w.used += int(cost)
	w.byTick[w.tick%ticketTicks] += int(cost)
	w.peak = max(w.peak, w.used)
	return Ticket{tick: w.tick, cost: cost, class: w.class}
}

func (w *window) enqueue(tenant string, d Demand) *Waiter {
	waiter := &Waiter{window: w, cost: clampCost(d.Cost), admitted: make(chan struct{})}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.queue.push(tenant, waiter, d.level())
	w.waiting.Add(1)
	w.admitLocked()
	return waiter
}

// Update replaces the demand of a client that still waits. Any goroutine may call it.
func (wt *Waiter) Update(d Demand) {
	w := wt.window
	w.mu.Lock()
	defer w.mu.Unlock()
	if wt.position != nil {
		wt.cost = clampCost(d.Cost)
		w.queue.move(wt, d.level())
	}
}

// Wait blocks until the work is admitted. It fails only when ctx is done.
func (wt *Waiter) Wait(ctx context.Context) (Ticket, error) {
	select {
	case <-wt.admitted:
		return wt.ticket, nil
	case <-ctx.Done():
	}
	w := wt.window
	w.mu.Lock()
	defer w.mu.Unlock()
	if wt.position != nil {
		w.queue.remove(wt)
		w.waiting.Add(-1)
	} else {
		w.releaseLocked(wt.ticket)
	}
	return Ticket{}, context.Cause(ctx)
}

func (w *window) release(t Ticket) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.releaseLocked(t)
}

func (w *window) releaseLocked(t Ticket) {
	if w.tick-t.tick < ticketTicks {
		w.used -= int(t.cost)
		w.byTick[t.tick%ticketTicks] -= int(t.cost)
		w.admitLocked()
	}
}

// admitLocked admits waiting clients until the window is full. The last one may exceed the limit, so that work of
// any size can run.
func (w *window) admitLocked() {
	for w.waiting.Load() > 0 && !w.fullLocked() {
		next := w.queue.pop()
		w.waiting.Add(-1)
		next.ticket = w.chargeLocked(next.cost)
		close(next.admitted)
	}
}

// advance ends a tick, and returns the number of clients that still wait.
func (w *window) advance(delay time.Duration, congested, fanOut bool) (waiting int) {
	p, shrink := w.class.policy(), delay > TargetDelay
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.bypasses = 0; fanOut {
		w.bypasses = bypassesPerTick
	}
	switch {
	case fanOut && delay > longDelay:
		w.limit = max(w.limit*3/4, p.floor/floorParts)
	case shrink:
		w.limit = max(w.limit*3/4, min(w.limit*9/8, p.floor))
	case w.peak >= w.limit && w.class == Publish && !congested && w.queue.busy == 0: // its tickets wait for a shard without a leader
		w.limit = min(w.limit*2, p.ceiling)
	case w.peak >= w.limit:
		w.limit = min(w.limit*5/4, p.ceiling)
	default: // a window that is not in use proves nothing about the next burst
		w.limit = max(min(w.limit, 2*w.peak), w.limit*15/16, min(w.limit*5/4, p.initial))
	}
	if w.delayed++; !shrink || w.class != Publish || w.delayed == delayedTicks {
		w.tick, w.delayed = w.tick+1, 0
		w.used -= w.byTick[w.tick%ticketTicks]
		w.byTick[w.tick%ticketTicks] = 0
	}
	w.admitLocked()
	w.peak = w.used
	return int(w.waiting.Load())
}
