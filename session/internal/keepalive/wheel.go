package keepalive

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"
)

// A timeout is noticed at most one tick late. An entry whose deadline is more than one turn of the wheel away is
// checked once per turn.
const tick, slots = int64(250 * time.Millisecond), 512

// Entry is the keep-alive state of one connection. Times are in ns of the wheel's clock.
type Entry struct {
	waitingSince atomic.Int64 // 0 while the reader is busy, and cannot notice the client's packets

	// Wheel.mu guards the rest.
	timeout int64
	owner   Owner
	next    *Entry
	link    **Entry // the pointer to this entry; nil outside the wheel
}

// Owner is the connection of an Entry.
type Owner interface {
	// KeepAliveExpired is called once, without a lock. It must not block.
	KeepAliveExpired()
}

// BeginWait notes that the reader waits for the client. A wait that has not ended continues.
func (e *Entry) BeginWait(now int64) { e.waitingSince.CompareAndSwap(0, now+1) }

// EndWait notes that the reader is busy.
func (e *Entry) EndWait() { e.waitingSince.Store(0) }

// Waiting reports whether the reader waits for the client.
func (e *Entry) Waiting() bool { return e.waitingSince.Load() != 0 }

// Touch restarts the current wait, if there is one.
func (e *Entry) Touch(now int64) {
	if since := e.waitingSince.Load(); since != 0 {
		e.waitingSince.CompareAndSwap(since, now+1)
	}
}

// Wheel checks each entry at its earliest possible deadline, so a packet needs no timer update.
type Wheel struct {
	now  func() int64
	wg   *sync.WaitGroup
	quit chan struct{} // closed by Stop

	mu               sync.Mutex // a leaf; it guards the rest
	slots            [slots]*Entry
	cursor           int64 // the last tick that was checked
	count            int
	running, stopped bool
}

// NewWheel returns a wheel with a monotonic clock in ns. wg counts its goroutine.
func NewWheel(now func() int64, wg *sync.WaitGroup) *Wheel {
	return &Wheel{now: now, wg: wg, quit: make(chan struct{})}
}

// Add tells owner when a wait of e has lasted for timeout. It ignores an entry that is in the wheel.
func (w *Wheel) Add(e *Entry, timeout time.Duration, owner Owner) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopped || e.link != nil {
		return
	}
	if !w.running {
		w.running, w.cursor = true, w.now()/tick
		w.wg.Go(w.run)
	}
	e.timeout, e.owner = int64(timeout), owner
	w.addLocked(e, w.now()+e.timeout)
}

func (w *Wheel) addLocked(e *Entry, due int64) {
	head := &w.slots[min(max((due+tick-1)/tick, w.cursor+1), w.cursor+slots-1)%slots]
	if e.link, e.next, *head = head, *head, e; e.next != nil {
		e.next.link = &e.next
	}
	w.count++
}

// Remove removes e if it is in the wheel.
func (w *Wheel) Remove(e *Entry) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if e.link != nil {
		w.removeLocked(e)
	}
}

func (w *Wheel) removeLocked(e *Entry) {
	if *e.link = e.next; e.next != nil {
		e.next.link = e.link
	}
	e.link, e.next = nil, nil
	w.count--
}

func (w *Wheel) run() {
	t := time.NewTicker(time.Duration(tick))
	defer t.Stop()
	for running := true; running; {
		select {
		case <-w.quit:
			return
		case <-t.C:
		}
		var expired []Owner
		expired, running = w.advance(w.now())
		for _, owner := range expired {
			owner.KeepAliveExpired()
		}
	}
}

// advance removes the entries that have timed out, and reschedules the others that are due.
func (w *Wheel) advance(now int64) (expired []Owner, running bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.cursor < now/tick {
		w.cursor++
		for head := &w.slots[w.cursor%slots]; *head != nil; {
			e := *head
			w.removeLocked(e)
			if due := cmp.Or(e.waitingSince.Load(), now) + e.timeout; due > now {
				w.addLocked(e, due)
			} else {
				expired = append(expired, e.owner)
			}
		}
	}
	w.running = w.count > 0
	return expired, w.running
}

// Stop ends the goroutine.
func (w *Wheel) Stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.stopped {
		w.stopped = true
		close(w.quit)
	}
}
