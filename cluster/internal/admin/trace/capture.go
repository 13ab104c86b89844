package trace

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/session"
)

const (
	// captureBytes bounds the records of one trace that wait on a node: about 7,000 small packets.
	captureBytes = 4 << 20
	// replyBytes bounds one reply. Even if JSON escapes every byte, it fits into a frame between nodes.
	replyBytes = 384 << 10
)

// capture is the part of a trace that runs on one node.
type capture struct {
	id        string
	sel       selector
	node      string
	clock     func() time.Time
	expiry    *time.Timer // removes the capture when its lease expires; guarded by Service.mu
	exchanges exchanges
	sampler   *sampler    // of a topic watch: the messages that are not yet records
	ended     atomic.Bool // it records nothing more

	mu      sync.Mutex
	records []view.TraceRecord // guarded by mu, as are the fields below
	first   uint64             // the number of records that were acknowledged and removed
	bytes   int
	full    bool          // it drops everything until half of its space is free, which keeps the gaps few
	dropped uint64        // records that were dropped after the last one in records
	changed chan struct{} // closed by the next change; nil while no poll waits
}

// observe records e if the trace selects it.
func (c *capture) observe(e *session.TapEvent) {
	if !c.sel.selectsConn(e) || c.ended.Load() {
		return
	}
	overflow := false
	if c.sel.Topic != "" {
		var selected bool
		if selected, overflow = c.exchanges.selects(c.sel.Topic, e); !selected {
			return
		}
	}
	if c.dropIfFull() {
		return
	}
	r := decode(e, c.sel.PayloadBytes)
	if r.At = e.At; r.At.IsZero() {
		r.At = c.clock()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reportDroppedLocked()
	c.addLocked(&r)
	if overflow {
		c.dropped++
	}
}

// dropIfFull counts a record for which there is no space, before it costs anything to decode.
func (c *capture) dropIfFull() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.full {
		c.dropped++
	}
	return c.full
}

func (c *capture) addLocked(r *view.TraceRecord) {
	r.At, r.Node = r.At.UTC(), c.node
	c.records = append(c.records, *r)
	c.bytes += sizeOf(r)
	c.full = c.full || c.bytes >= captureBytes
	if c.changed != nil {
		close(c.changed)
		c.changed = nil
	}
}

func (c *capture) reportDroppedLocked() {
	if c.dropped == 0 {
		return
	}
	c.addLocked(&view.TraceRecord{
		Type: view.TraceDropped, At: c.clock(), Dropped: c.dropped,
		Message: "the trace selects packets faster than they are read; clients are not affected",
	})
	c.dropped = 0
}

// take removes the records up to the number after, and returns the next ones, with the number of the last.
// If there are none, changed is ready when one may have arrived.
func (c *capture) take(after uint64) (records []view.TraceRecord, last uint64, changed <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if after > c.first {
		n := min(after-c.first, uint64(len(c.records)))
		for i := range n {
			c.bytes -= sizeOf(&c.records[i])
		}
		clear(c.records[:n])
		c.records, c.first = c.records[n:], c.first+n
	}
	if c.full = c.full && c.bytes > captureBytes/2; !c.full {
		c.reportDroppedLocked()
	}
	if c.sampler != nil && len(c.records) == 0 {
		if c.refillLocked(); len(c.records) == 0 {
			return nil, c.first, c.sampler.wake
		}
	}
	n := 0
	for size := 0; n < len(c.records) && size < replyBytes; n++ {
		size += sizeOf(&c.records[n])
	}
	if n == 0 && c.changed == nil {
		c.changed = make(chan struct{})
	}
	return slices.Clone(c.records[:n]), c.first + uint64(n), c.changed
}
