package cluster

import (
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/event"
	"github.com/flotilla-mqtt/flotilla/cluster/local"
)

// logEventsEvery is how often the log is told of what happened where nobody may wait for it.
const logEventsEvery = time.Second

// eventLog writes down what happens on goroutines that apply entries or deliver messages. They count and note; this
// one looks at their notes and writes the lines.
type eventLog struct {
	n                *Node
	control, clients uint64 // how far it is in the rings
	says             map[string]string
}

// logEvents runs for as long as the node.
func (n *Node) logEvents() {
	l := &eventLog{n: n, says: event.Types()}
	for local.Sleep(n.Ctx, logEventsEvery) == nil {
		l.look()
	}
}

func (l *eventLog) look() {
	l.clients = l.copy(l.n.events.Clients, l.clients, "session.expired", "session.ended", "inbox.full")
	// Every node knows who has registered; its line is the control leader's, as that of node.down.
	if l.n.Control.Leads() {
		l.control = l.copy(l.n.events.Control, l.control, "node.up")
	} else {
		l.control = l.n.events.Control.End()
	}
	l.n.server.LogDrops()
}

// copy writes the events of some types behind pos to the log, and returns where the next ones begin.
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
