package cluster

import (
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/admin/event"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/internal/lib/tick"
)

// logEventsEvery is how often events are copied to the log.
const logEventsEvery = time.Second

// lostEvery is the pause between two batches of events for the connections of a lost node.
const lostEvery = 50 * time.Millisecond

// eventLog copies events to the log. Goroutines that apply entries or deliver messages must not wait for the
// log, so they only count and record events.
type eventLog struct {
	n                *Node
	control, clients uint64 // the next position to read in each ring
	says             map[string]string
}

// logEvents copies events to the log until the node stops.
func (n *Node) logEvents() {
	l := &eventLog{n: n, says: event.Types()}
	for local.Sleep(n.Ctx, tick.Until(logEventsEvery)) == nil {
		l.look()
		for n.events.ReportLost() && local.Sleep(n.Ctx, lostEvery) == nil {
			l.look()
		}
	}
}

func (l *eventLog) look() {
	l.clients = l.copy(l.n.events.Clients, l.clients, "session.expired", "session.ended", "inbox.full")
	// Every node sees a registration. Only the control leader logs it, as with node.down.
	if l.n.Control.Leads() {
		l.control = l.copy(l.n.events.Control, l.control, "node.up")
	} else {
		l.control = l.n.events.Control.End()
	}
	l.n.server.LogDrops()
}

// copy logs the events of the given types after pos, and returns the position to continue from.
func (l *eventLog) copy(r *event.Ring, pos uint64, types ...string) uint64 {
	for {
		list, next, _ := r.After(pos, event.PageMax, &event.Filter{Types: types})
		for i := range list {
			e := &list[i]
			fields := []zap.Field{zap.String("event", e.Type)}
			if e.Client != "" {
				fields = append(fields, zap.String("client", e.Client))
			} else {
				fields = append(fields, zap.String("peer", e.Node))
			}
			if e.Group != nil {
				fields = append(fields, zap.Uint32("group", *e.Group))
			}
			for _, k := range slices.Sorted(maps.Keys(e.Data)) {
				fields = append(fields, zap.Any(k, e.Data[k]))
			}
			l.n.Log.Info(l.says[e.Type], fields...)
		}
		pos = next
		if len(list) < event.PageMax {
			return pos
		}
	}
}
