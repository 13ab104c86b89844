package webhook

import (
	"context"
	"encoding/json"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/admin/event"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
)

// collectEvery is far below the time in which a storm of clients fills their ring. A wake for each event
// would cost every CONNECT something.
const collectEvery = 50 * time.Millisecond

// collector copies the events that a receiver wants into its queue.
type collector struct {
	log     *event.Log
	node    string
	queue   *queue
	control *atomic.Pointer[uint64]
	query   event.Query
}

func (c *collector) run(ctx context.Context) {
	defer close(c.queue.closed)
	c.query.Pos.Start = c.log.Page(ctx, &event.Query{Now: true}).Pos.Start
	for last := false; !last; {
		last = local.Sleep(ctx, collectEvery) != nil
		for c.page(ctx) >= event.PageMax {
		}
	}
}

// page copies one page, and returns the number of its events.
func (c *collector) page(ctx context.Context) int {
	if c.query.Control == nil {
		c.query.Control = c.control.Load()
	}
	p := c.log.Page(ctx, &c.query)
	*c.query.Pos = p.Pos
	if c.query.Control != nil {
		c.query.Control = new(p.Control)
	}
	if p.ControlGap != nil {
		p.Gaps = append(p.Gaps, *p.ControlGap)
	}
	for _, gap := range p.Gaps {
		c.queue.lose(gap.Missed)
	}
	for i, e := range p.Events {
		e.ID = p.At[i].Name(c.node, p.Pos.Start)
		if text, err := json.Marshal(e); err == nil {
			c.queue.add(text)
		} else {
			c.queue.lose(1)
		}
	}
	return len(p.Events)
}
