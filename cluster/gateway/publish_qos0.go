package gateway

import (
	"context"
	"hash/maphash"
	"slices"
	"sync/atomic"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// publishQoS0 takes the path without Raft: one frame per node that has a
// matching connected subscriber, or the member of a share whose turn it is.
func (gw *Gateway) publishQoS0(ctx context.Context, o *outgoing, done func(session.Outcome)) {
	if len(o.match.Groups) > 0 {
		gw.publishToShares(ctx, o)
	} else {
		for i := range o.match.Nodes {
			if r := &o.match.Nodes[i]; r.Any && gw.handQoS0(ctx, r.Node, r.Incarnation, o, true, nil) == handFull {
				gw.CountDropped("qos0_slow", 1)
			}
		}
	}
	gw.queueQoS0(ctx, o, done)
}

// queueQoS0 hands a message to the inboxes that take QoS 0, too: see outgoing.queued.
func (gw *Gateway) queueQoS0(ctx context.Context, o *outgoing, done func(session.Outcome)) {
	if !o.queued || len(o.match.Durable) == 0 {
		done(session.Outcome{})
		return
	}
	p := &pendingPublish{done: done}
	if o.once() {
		p.done = func(out session.Outcome) {
			if out.Err != nil {
				gw.CountDropped("no_leader", 1)
			}
			done(out)
		}
	}
	p.left.Store(1) // held by this function until all parts are started
	for _, shard := range o.match.Durable {
		if shard != o.stored {
			gw.routeToShard(ctx, shard, o, command.ToInboxes|command.ToInboxesQoS0, p)
		}
	}
	p.part(command.Result{}, nil)
}

// handed is the result of handQoS0.
type handed byte

const (
	handOK   handed = iota
	handGone        // that process is gone, and its subscribers with it
	handFull        // the stream to the node takes nothing now
)

// handQoS0 gives a message to one node: to its plain subscribers, and to one
// member of each share that was picked for it.
func (gw *Gateway) handQoS0(ctx context.Context, node string, inc uint64, o *outgoing, plain bool, picks []*router.ShareRoute) handed {
	if node == gw.NodeID {
		if gw.knownHere(o) {
			return handOK
		}
		if plain {
			gw.deliverPlain(o.tenant, o.msg, o.queued)
		}
		for _, g := range picks {
			if !gw.server.DeliverShare(o.tenant, g.Name, g.Filter, o.msg) {
				gw.pickAnother(ctx, o, g, node)
			}
		}
		return handOK
	}
	l, err := gw.forwardLane(node, inc)
	switch {
	case err != nil:
		return handFull
	case l == nil:
		return handGone
	}
	raw, err := gw.forTarget(ctx, o, target{node: node})
	if err != nil {
		return handFull
	}
	encode := func(dst []byte) []byte { return appendForward(dst, o, raw, plain, picks) }
	if o.origin.Shard != 0 || o.ordered { // the pump of a shard and the callback of a lane must not wait
		if !l.TryAdd(encode) {
			return handFull
		}
	} else if !l.Offer(ctx, encode) {
		return handFull
	}
	return handOK
}

// hop is what one node gets of a message.
type hop struct {
	node  string
	inc   uint64
	plain bool
	picks []*router.ShareRoute
	names int // bytes that the picks take in a forward
}

// hopNames bounds the bytes of share names in one forward. The names of 4,500 shares can outgrow a frame.
// Such a forward could never be sent, and would block its stream.
const hopNames = 512 << 10

// addPick adds a share to the hop of its node. Shares beyond hopNames get a hop of their own. If once is set
// they are refused instead, because a node skips a second forward of an originated message.
func (gw *Gateway) addPick(hops []hop, at *router.ShareNode, g *router.ShareRoute, once bool) ([]hop, bool) {
	size := len(g.Name) + len(g.Filter) + 8
	if at.Node == gw.NodeID {
		size = 0 // no forward
	}
	k := slices.IndexFunc(hops, func(h hop) bool { return h.node == at.Node && (once || h.names < hopNames) })
	switch {
	case k < 0:
		k = len(hops)
		hops = append(hops, hop{node: at.Node, inc: at.Incarnation})
	case hops[k].names >= hopNames:
		return hops, false
	}
	hops[k].picks = append(hops[k].picks, g)
	hops[k].names += size
	return hops, true
}

// publishToShares is publishQoS0 for a topic with shares. Each share picks a node, by share.strategy and by
// the number of its members there. A node gets the message once, with the list of shares that picked it. Only
// a list beyond hopNames takes several forwards.
func (gw *Gateway) publishToShares(ctx context.Context, o *outgoing) {
	hops := make([]hop, 0, 8)
	for _, r := range o.match.Nodes {
		if r.Any {
			hops = append(hops, hop{node: r.Node, inc: r.Incarnation, plain: true})
		}
	}
	for i := range o.match.Groups {
		g := &o.match.Groups[i]
		at := pickNode(g.Nodes, gw.shareTurn(o, g))
		if at == nil {
			continue // nobody is connected: QoS 0 does not wait
		}
		var ok bool
		if hops, ok = gw.addPick(hops, at, g, o.origin.Shard != 0); !ok {
			gw.CountDropped("share_unreached", 1)
		}
	}
	for i := range hops {
		h := &hops[i]
		got := gw.handQoS0(ctx, h.node, h.inc, o, h.plain, h.picks)
		if got == handOK {
			continue
		}
		if h.plain && got == handFull {
			gw.CountDropped("qos0_slow", 1)
		}
		for _, g := range h.picks {
			gw.pickAnother(ctx, o, g, h.node)
		}
	}
}

// pickAnother offers a message to the other nodes of a share.
func (gw *Gateway) pickAnother(ctx context.Context, o *outgoing, g *router.ShareRoute, not string) {
	for i := range g.Nodes {
		at := &g.Nodes[i]
		switch {
		case at.Node == not:
		case at.Node == gw.NodeID:
			if gw.server.DeliverShare(o.tenant, g.Name, g.Filter, o.msg) {
				return
			}
		case gw.handQoS0(ctx, at.Node, at.Incarnation, o, false, []*router.ShareRoute{g}) == handOK:
			return
		}
	}
	gw.CountDropped("share_unreached", 1)
}

// shareTurn returns the turn by which pickNode chooses. Every gateway lists the same nodes in the same order.
// So a hashed topic or a sticky share leads to the same node from everywhere. That node chooses among its
// members in the same way.
func (gw *Gateway) shareTurn(o *outgoing, g *router.ShareRoute) uint32 {
	switch gw.server.Limits().ShareStrategy {
	case command.ShareSticky:
		return 0
	case command.ShareHashTopic:
		return uint32(router.SlotBytes(o.tenant, o.msg.Topic))
	}
	if o.origin.Shard != 0 {
		return uint32(o.origin.Seq) // a leader that repeats picks the same node
	}
	return gw.turns.next(o.tenant, g)
}

// pickNode returns the node of a turn: a node has as many turns as members.
func pickNode(nodes []router.ShareNode, turn uint32) *router.ShareNode {
	total := uint32(0)
	for i := range nodes {
		total += nodes[i].Members
	}
	if total == 0 {
		return nil
	}
	turn %= total
	for i := range nodes {
		if turn < nodes[i].Members {
			return &nodes[i]
		}
		turn -= nodes[i].Members
	}
	return nil
}

// shareTurns count the messages of shares. Two shares that fall on one counter
// both move it, which only makes their turns less even.
type shareTurns struct {
	seed   maphash.Seed
	counts [256]atomic.Uint32
}

func newShareTurns() *shareTurns { return &shareTurns{seed: maphash.MakeSeed()} }

func (t *shareTurns) next(tenant string, g *router.ShareRoute) uint32 {
	h := maphash.String(t.seed, g.Filter) ^ maphash.String(t.seed, g.Name)*3 ^ maphash.String(t.seed, tenant)*5
	return t.counts[h%uint64(len(t.counts))].Add(1)
}
