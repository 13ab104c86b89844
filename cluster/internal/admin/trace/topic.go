package trace

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// maxExchanges bounds the unacknowledged packets that a topic trace remembers on one node. Beyond it, the
// trace shows a packet but not its acknowledgements, and counts that as a dropped record.
const maxExchanges = 1 << 16

// exchange is a packet identifier in use on a connection. Each side numbers its own packets.
type exchange struct {
	id       uint16
	byServer bool
}

// exchanges lets a topic trace show acknowledgements, which have no topic. It remembers the packet
// identifiers of the selected packets until their last acknowledgement.
type exchanges struct {
	count atomic.Int64 // written under mu
	mu    sync.Mutex
	open  map[uint64]map[exchange]struct{} // guarded by mu; by connection
}

// selects reports whether e concerns filter. overflow means that its acknowledgements cannot be followed.
func (x *exchanges) selects(filter string, e *session.TapEvent) (selected, overflow bool) {
	overlaps := func(f string) bool { return router.Overlap(filter, plainFilter(f)) }
	var id uint16
	switch e.Type {
	case 0:
		return x.forget(e.Conn), false
	case mqtt.TypePublish:
		id, selected = e.Publish.PacketID, router.Matches(filter, e.Publish.Topic)
	case mqtt.TypePuback, mqtt.TypePubcomp:
		return x.answers(e.Conn, exchange{e.Ack.PacketID, !e.Out}, true), false
	case mqtt.TypePubrec:
		return x.answers(e.Conn, exchange{e.Ack.PacketID, !e.Out}, e.Ack.Code.Failed()), false
	case mqtt.TypePubrel:
		return x.answers(e.Conn, exchange{e.Ack.PacketID, e.Out}, false), false
	}
	switch p := e.Packet.(type) {
	case *mqtt.Connect:
		selected = p.Will != nil && router.Matches(filter, []byte(p.Will.Topic))
	case *mqtt.Subscribe:
		id = p.PacketID
		selected = slices.ContainsFunc(p.Filters, func(f mqtt.SubscribeFilter) bool { return overlaps(f.Filter) })
	case *mqtt.Unsubscribe:
		id, selected = p.PacketID, slices.ContainsFunc(p.Filters, overlaps)
	case *mqtt.Suback:
		selected = x.answers(e.Conn, exchange{id: p.PacketID}, true)
	case *mqtt.Unsuback:
		selected = x.answers(e.Conn, exchange{id: p.PacketID}, true)
	}
	return selected, selected && id != 0 && !x.begin(e.Conn, exchange{id, e.Out})
}

// begin remembers an exchange. It returns false if there are too many.
func (x *exchanges) begin(conn uint64, ex exchange) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if _, known := x.open[conn][ex]; known {
		return true
	}
	if x.count.Load() >= maxExchanges {
		return false
	}
	if x.open == nil {
		x.open = map[uint64]map[exchange]struct{}{}
	}
	if x.open[conn] == nil {
		x.open[conn] = map[exchange]struct{}{}
	}
	x.open[conn][ex] = struct{}{}
	x.count.Add(1)
	return true
}

// answers reports whether an exchange is remembered. The last acknowledgement ends it.
func (x *exchanges) answers(conn uint64, ex exchange, last bool) bool {
	if x.count.Load() == 0 {
		return false
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	_, known := x.open[conn][ex]
	if known && last {
		x.count.Add(-1)
		if delete(x.open[conn], ex); len(x.open[conn]) == 0 {
			delete(x.open, conn)
		}
	}
	return known
}

// forget ends the exchanges of a closed connection, and reports whether it had any.
func (x *exchanges) forget(conn uint64) bool {
	if x.count.Load() == 0 {
		return false
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	n := len(x.open[conn])
	delete(x.open, conn)
	x.count.Add(-int64(n))
	return n > 0
}
