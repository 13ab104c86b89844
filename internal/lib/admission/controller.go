package admission

import (
	"context"
	"math"
	"runtime"
	"sync/atomic"
	"time"
)

// Tick is the interval between two calls of Controller.Adjust.
const Tick = 100 * time.Millisecond

// Class is a kind of work. Lower values have priority. Leases, Raft, health probes, keep-alives, acknowledgements
// and deliveries have no class, because they never wait.
type Class uint8

const (
	// Publish is a publish that has an acknowledgement or needs a commit.
	Publish Class = iota
	// Subscribe is a SUBSCRIBE or an UNSUBSCRIBE.
	Subscribe
	// Connect is a CONNECT, including its login.
	Connect
	// Classes is the number of classes.
	Classes
)

// policy has the sizes of a class's window.
type policy struct {
	name string
	// reserve applies while clients of a higher class wait. The floor is what still fills the batches of a node.
	reserve, floor, initial, ceiling int
}

func (c Class) policy() policy {
	return [Classes]policy{
		Publish:   {"publish", 0, 896, 1024, 64 << 10},
		Subscribe: {"subscribe", 64, 256, 256, 1024},
		Connect:   {"connect", 16, 128, 128, 1024},
	}[c]
}

// TargetDelay is the queueing delay above which a node admits less work.
const TargetDelay = 40 * time.Millisecond

// String returns the label of the class in metrics.
func (c Class) String() string { return c.policy().name }

// Controller is the admission control of one node. A nil Controller admits everything immediately.
type Controller struct {
	windows  [Classes]window
	runnable window // of a fixed size; see Pace
	// impatient and congested count down the ticks since a client gave up, and since the delay exceeded its target.
	impatient, congested atomic.Int32
	// fanOut counts down the ticks since NoteFanOut.
	fanOut atomic.Int32
}

// New returns a Controller. The caller must call Adjust once per Tick.
func New() *Controller {
	c := &Controller{runnable: window{limit: pacedPerCore * runtime.GOMAXPROCS(0)}}
	for class := range Classes {
		c.windows[class] = window{class: class, higher: c.windows[:class], limit: class.policy().initial}
	}
	return c
}

func clampCost(cost int) uint16 { return uint16(min(max(cost, 1), math.MaxUint16)) }

// TryAcquire admits work if it need not wait. A small packet has the cost 1.
func (c *Controller) TryAcquire(class Class, cost int) (Ticket, bool) {
	if c == nil {
		return Ticket{}, true
	}
	return c.windows[class].tryAcquire(clampCost(cost))
}

// Acquire waits until work is admitted. It fails only when ctx is done.
func (c *Controller) Acquire(ctx context.Context, class Class, tenant string, cost int) (Ticket, error) {
	if c == nil {
		return Ticket{}, nil
	}
	return c.Enqueue(class, tenant, Demand{Cost: cost}).Wait(ctx)
}

// Enqueue follows a TryAcquire that has failed, for a client whose backlog is known.
func (c *Controller) Enqueue(class Class, tenant string, d Demand) *Waiter {
	return c.windows[class].enqueue(tenant, d)
}

// BusyPublishers returns how many of the waiting publishers have a large backlog, or are streaming.
func (c *Controller) BusyPublishers() int {
	w := &c.windows[Publish]
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.queue.busy
}

// Split moves a part of a ticket to a new one. It never waits: what the ticket lacks is added to the work in flight.
func (c *Controller) Split(t *Ticket, cost int) Ticket {
	part := *t
	switch part.cost = clampCost(cost); {
	case c == nil:
		return Ticket{}
	case part.cost <= t.cost:
		t.cost -= part.cost
	default:
		part = c.windows[t.class].charge(part.cost)
		c.Release(t)
	}
	return part
}

// Release ends the work of a ticket, and empties it.
func (c *Controller) Release(t *Ticket) {
	if !t.Empty() {
		c.windows[t.class].release(*t)
		t.cost = 0
	}
}

// Adjust adapts the windows to the time that admitted work currently spends in queues. It returns the number of
// waiting clients in each class.
func (c *Controller) Adjust(delay time.Duration) (waiting [Classes]int) {
	countDown(&c.impatient)
	if countDown(&c.congested); delay > TargetDelay {
		c.congested.Store(congestedTicks)
	}
	countDown(&c.fanOut)
	for class := range Classes {
		waiting[class] = c.windows[class].advance(delay, c.Congested(), class == Publish && c.fanOut.Load() > 0)
	}
	return waiting
}

// fanOutTicks is how long NoteFanOut has an effect. It spans the life of a ticket.
const fanOutTicks = ticketTicks * delayedTicks

// NoteFanOut reports a publish with many receivers.
func (c *Controller) NoteFanOut() {
	if c != nil {
		c.fanOut.Store(fanOutTicks)
	}
}

func countDown(ticks *atomic.Int32) {
	if ticks.Load() > 0 {
		ticks.Add(-1)
	}
}

// congestedTicks spans the time in which a window that has shrunk grows back.
const congestedTicks = 20

// Congested reports whether the delay has recently exceeded its target.
func (c *Controller) Congested() bool { return c != nil && c.congested.Load() > 0 }

// pacedPerCore is how many callers of Pace may be in the run queue for each core.
const pacedPerCore = 4

// PaceInterval is about how long a caller of Pace may run before it calls it again.
const PaceInterval = 2 * time.Millisecond

// Pace precedes work that needs only the CPU, and keeps thousands of its callers out of the run queue. Its wait
// depends on no shard and no client.
func (c *Controller) Pace() { c.PaceClient("", 1) }

// PaceClient is Pace for a client with a backlog.
func (c *Controller) PaceClient(tenant string, backlog int) {
	if c == nil {
		return
	}
	t, ok := c.runnable.tryAcquire(1)
	if !ok {
		t, _ = c.runnable.enqueue(tenant, Demand{Cost: 1, Backlog: backlog}).Wait(context.Background())
	}
	runtime.Gosched()
	c.runnable.release(t)
}

// maxYield keeps a pause of background work well below the timeouts of its requests.
const maxYield = 500 * time.Millisecond

// Yield pauses background work after a step that began at the given time, if the node is congested. The work keeps
// at least a quarter of its speed.
func (c *Controller) Yield(ctx context.Context, began time.Time) {
	if !c.Congested() {
		return
	}
	select {
	case <-time.After(min(3*time.Since(began), maxYield)):
	case <-ctx.Done():
	}
}
