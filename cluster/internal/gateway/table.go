package gateway

import (
	"cmp"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/publish"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/route"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/peer"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// matchSample is the sampling interval for timing lookups: those in one of every matchSample milliseconds are
// timed. The message's timestamp decides, so the hot path needs no shared counter.
const matchSample = 32

// subscribers is the result of matching a topic.
type subscribers struct {
	routing *group.Routing // the snapshot to which the shard numbers refer
	match   publish.Match
	// partial means that this node does not hold all routes of the topic, so match is complete only for shared
	// subscriptions. See keyedRoutes.
	partial bool
}

// match looks up the subscribers of a client's message.
func (gw *Gateway) match(tenant string, m *command.Message) subscribers {
	if m.PublishedAt%matchSample == 0 {
		defer func(began time.Time) { gw.met.matching.Observe(time.Since(began).Seconds()) }(time.Now())
	}
	return gw.subscribersOf(tenant, m.Topic, nil)
}

// subscribersOf matches a topic, together with the result of a lookup unless that is nil.
func (gw *Gateway) subscribersOf(tenant string, topic []byte, found publish.Routes) subscribers {
	routing, own, partial := gw.lookup(tenant, topic)
	if found != nil {
		all := found(own, routing.Shards())
		own, partial = cmp.Or(all, own), all == nil
	}
	return subscribers{routing, publish.MatchOf(own), partial}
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
