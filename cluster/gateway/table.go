package gateway

import (
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/group"
	"github.com/flotilla-mqtt/flotilla/cluster/peer"
	"github.com/flotilla-mqtt/flotilla/cluster/route"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// matchSample is the sampling interval for timing lookups: those in one of every matchSample milliseconds are
// timed. The message's timestamp decides, so the hot path needs no shared counter.
const matchSample = 32

// match looks up the subscribers of a client's message.
func (gw *Gateway) match(tenant string, m *command.Message) (*group.Routing, *router.Match, bool) {
	if m.PublishedAt%matchSample != 0 {
		return gw.lookup(tenant, m.Topic)
	}
	began := time.Now()
	r, found, partial := gw.lookup(tenant, m.Topic)
	gw.met.matching.Observe(time.Since(began).Seconds())
	return r, found, partial
}

// lookup returns the subscribers of a topic, and the snapshot to which their shard numbers refer. It repeats
// the match if the node has switched meanwhile, because the table may then have lost the parent's old routes.
// partial means that this node does not hold all routes of the topic; see keyedRoutes.
func (gw *Gateway) lookup(tenant string, topic []byte) (_ *group.Routing, _ *router.Match, partial bool) {
	for {
		r, overlaps := gw.groups.Routing(), gw.routes.Overlaps()
		found, complete := gw.routes.Match(tenant, topic)
		if overlaps || gw.routes.Overlaps() {
			found = route.Trim(found, r.Shards(), r.Parent)
		}
		if r == gw.groups.Routing() {
			return r, found, !complete
		}
	}
}

// SendRoutes implements route.Sender.
func (gw *Gateway) SendRoutes(node string, f route.Frame, done func(error)) {
	if node == gw.NodeID {
		gw.routes.Receive(&f, done)
		return
	}
	buf := gw.buffer()
	*buf = route.AppendFrame((*buf)[:0], &f)
	gw.peers.Links.Call(node, peer.KindRouteChanges, *buf, func(_ []byte, err error) { done(err) })
	gw.buffers.Put(buf)
}

// HandleRoutes applies a frame of route changes from a shard's leader, and confirms it.
func (gw *Gateway) HandleRoutes(_ string, payload []byte, reply func([]byte, error)) {
	done := func(err error) {
		if reply != nil {
			reply(nil, err)
		}
	}
	if f, err := route.DecodeFrame(payload); err != nil {
		done(err)
	} else {
		gw.routes.Receive(&f, done)
	}
}
