package event

import (
	"context"
	"time"
)

// from is the position in the rings of this process for a reader that stands at
// pos. If pos is of an earlier process, it notes a gap.
func (ev *Log) from(pos *Position, p *Page) Position {
	switch pos.Start {
	case ev.start:
		return *pos
	case 0:
		at := time.UnixMilli(int64(pos.Node))
		return Position{Node: ev.local.since(at), Clients: ev.Clients.since(at)}
	default:
		p.Gaps = append(p.Gaps, Gap{Missed: -1, Reason: "the node restarted, and its undelivered events are lost"})
		return Position{}
	}
}

// look collects the events that are there now.
func (ev *Log) look(q *Query) *Page {
	p := &Page{Pos: Position{Start: ev.start}}
	var parts [][]entry
	if q.Control != nil {
		var part []entry
		part, p.Control, p.ControlGap = ev.Control.After(*q.Control, PageMax, &q.Filter)
		parts = append(parts, part)
	}
	if q.Pos != nil {
		from := ev.from(q.Pos, p)
		for _, r := range []*Ring{ev.local, ev.Clients} {
			pos, to := from.Node, &p.Pos.Node
			if r == ev.Clients {
				pos, to = from.Clients, &p.Pos.Clients
			}
			part, next, gap := r.After(pos, PageMax, &q.Filter)
			*to = next
			parts = append(parts, part)
			if gap != nil {
				p.Gaps = append(p.Gaps, *gap)
			}
		}
	}
	for e := range byTime(parts) {
		p.At = append(p.At, RingPosition{e.ring, e.pos})
		p.Events = append(p.Events, e.readable())
	}
	return p
}

// Page answers a question as soon as there are events, or with an empty page
// when the time of the question is over.
func (ev *Log) Page(ctx context.Context, q *Query) *Page {
	wait := time.NewTimer(min(time.Duration(q.WaitMS)*time.Millisecond, pageWait))
	defer wait.Stop()
	if q.Now {
		return &Page{Pos: Position{Start: ev.start, Node: ev.local.End(), Clients: ev.Clients.End()}, Control: ev.Control.End()}
	}
	at := *q // events that the filter leaves out move the position, too
	for {
		local, clients := ev.local.changed(), ev.Clients.changed()
		var control <-chan struct{}
		if q.Control != nil {
			control = ev.Control.changed()
		}
		p := ev.look(&at)
		if len(p.Events) > 0 || len(p.Gaps) > 0 || p.ControlGap != nil || q.WaitMS == 0 {
			return p
		}
		if q.Pos != nil {
			at.Pos = &p.Pos
		}
		if q.Control != nil {
			at.Control = &p.Control
		}
		select {
		case <-local:
		case <-clients:
		case <-control:
		case <-wait.C:
			return p
		case <-ctx.Done():
			return p
		}
	}
}
