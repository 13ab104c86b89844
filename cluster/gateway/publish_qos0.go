package gateway

import (
	"context"
	"hash/maphash"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// publishQoS0 routes a message without Raft. It sends one frame to each node that has a matching connected
// subscriber or was picked for a shared subscription.
func (gw *Gateway) publishQoS0(ctx context.Context, o *outgoing, done func(session.Outcome)) {
	if o.keyOnly {
		gw.routeBarrier(ctx, o, done)
		return
	}
	if o.relaying {
		o.forwards = newPending(o, done)
		gw.fenceNewTargets(ctx, o, o.forwards)
		done = o.forwards.finishWith
	}
	if len(o.match.Groups) > 0 {
		gw.publishToShares(ctx, o)
	} else {
		for i := range o.match.Nodes {
			if r := &o.match.Nodes[i]; o.forwardsTo(r) && gw.forwardQoS0(ctx, r.Node, r.Incarnation, o, true, nil) == forwardFull {
				gw.dropMessage(o.tenant, o.msg, "qos0_slow")
			}
		}
	}
	gw.queueQoS0(ctx, o, done)
}

// finishWith completes the caller's part with the outcome of a QoS 0 message.
func (p *pendingPublish) finishWith(out session.Outcome) {
	p.targets, p.noTargets = out.Targets, out.NoTargets
	p.partDone(command.Result{}, out.Err)
}

// forwardsTo reports whether a QoS 0 message is forwarded to a node's non-shared subscribers. A relay waits for its
// forwards, so it skips a node whose subscribers all get the message from their queues.
func (o *outgoing) forwardsTo(r *router.NodeRoute) bool {
	return r.Any && (r.Transient || !o.relaying || !o.queued)
}

// queueShards returns the shards whose session queues get a QoS 0 message.
func (o *outgoing) queueShards() []uint32 {
	if !o.queued || o.onlyConnected && len(o.match.Nodes) == 0 {
		return nil
	}
	return o.match.Durable
}

// queueQoS0 also proposes a message to its streams, and to the session queues if outgoing.queued is set.
func (gw *Gateway) queueQoS0(ctx context.Context, o *outgoing, done func(session.Outcome)) {
	targets, streams := o.qos0Targets(), gw.offerToStreams(ctx, o)
	durable, toInboxes := o.queueShards(), command.ToInboxesQoS0
	if o.onlyConnected {
		toInboxes = command.ToConnected
	}
	if len(durable)+len(streams) == 0 {
		out := session.Outcome{Routed: true, Targets: targets}
		if o.match.Empty() {
			out.NoTargets = gw.whyNoTargets(o)
		} else if targets == 0 && o.matchesStream() {
			out.NoTargets = session.OnlyStreams
		} else if targets == 0 {
			out.NoTargets = session.SubscribersOffline
		}
		done(out)
		return
	}
	p := newPending(o, done)
	if p.targets = targets; targets == 0 {
		p.noTargets = session.OnlyStreams
	}
	if o.atMostOnce() {
		p.done = func(out session.Outcome) {
			if out.Err != nil {
				gw.CountDropped("no_leader", 1)
			}
			done(out)
		}
	}
	for len(durable)+len(streams) > 0 { // one command for each shard, which applies an origin key only once
		var shard uint32
		var flags command.PublishFlags
		if shard, flags, durable, streams = nextShard(durable, streams); flags&command.ToInboxes != 0 {
			flags |= toInboxes
		}
		if !o.storedIn(shard) {
			gw.routeToShard(ctx, shard, o, flags, p)
		}
	}
	p.partDone(command.Result{}, nil)
}

// qos0Targets counts the nodes, shared subscriptions and shards to which a QoS 0 message is sent.
func (o *outgoing) qos0Targets() (n uint32) {
	for i := range o.match.Nodes {
		if o.forwardsTo(&o.match.Nodes[i]) {
			n++
		}
	}
	for i := range o.match.Groups {
		if len(o.match.Groups[i].Nodes) > 0 {
			n++
		}
	}
	return n + uint32(len(o.queueShards()))
}

// forwardResult is the result of forwardQoS0.
type forwardResult byte

const (
	forwardOK   forwardResult = iota
	forwardGone               // that process is gone, and its subscribers with it
	forwardFull               // the forward lane cannot accept the message now
)

// forwardQoS0 sends a message to one node: to its non-shared subscribers if plain is set, and to one member
// of each shared subscription in picks.
func (gw *Gateway) forwardQoS0(ctx context.Context, node string, inc uint64, o *outgoing, plain bool, picks []*router.ShareRoute) forwardResult {
	if node == gw.NodeID {
		if plain && !gw.deliveredHere(o) {
			gw.deliverPlain(o.tenant, o.msg, o.queued)
		}
		for _, g := range picks {
			if !gw.deliverShareHere(o, g) {
				gw.pickAnother(ctx, o, g, node)
			}
		}
		return forwardOK
	}
	l, err := gw.forwardLane(node, inc)
	if l == nil && err == nil {
		return forwardGone
	}
	var raw []byte
	if err == nil {
		raw, err = gw.forTarget(ctx, o, target{node: node})
	}
	encode := func(dst []byte) []byte { return appendForward(dst, o, raw, plain, picks) }
	switch p := o.forwards; {
	case p != nil: // after an error, the pump sends the message again
		if p.left.Add(1); err == nil {
			err = l.AddKept(o.inc, encode, p.confirmed)
		}
		if err != nil {
			p.confirmed(command.Result{}, 0, err)
		}
	case err != nil:
		return forwardFull
	case o.origin.Shard != 0 || o.ordered: // the origin pump and lane callbacks must not block
		if !l.TryAdd(encode) {
			return forwardFull
		}
	case !l.Offer(ctx, encode):
		return forwardFull
	}
	return forwardOK
}

// deliverShareHere delivers a message to a member on this node, and returns false if there is none. It skips an
// originated message that an earlier attempt has handled.
func (gw *Gateway) deliverShareHere(o *outgoing, g *router.ShareRoute) bool {
	return o.origin.Shard != 0 && gw.sink.seenBy(o.origin, sharePick{g.Name, g.Filter}) ||
		gw.server.DeliverShare(o.tenant, g.Name, g.Filter, o.msg)
}

// hop lists the recipients of a message on one node.
type hop struct {
	node  string
	inc   uint64
	plain bool
	picks []*router.ShareRoute
	names int // encoded size of picks
}

// maxHopNames limits the size of the shared subscription names in one forward. The names of 4,500 shared
// subscriptions can exceed a frame. Such a forward could never be sent, and would block its lane.
const maxHopNames = 512 << 10

// addPick adds a shared subscription to the hop of its node, and starts another hop above maxHopNames. If
// once is set it returns false instead, because a node below feature level 14 ignores a second forward of an
// originated message.
func (gw *Gateway) addPick(hops []hop, at *router.ShareNode, g *router.ShareRoute, once bool) ([]hop, bool) {
	size := len(g.Name) + len(g.Filter) + 8
	if at.Node == gw.NodeID {
		size = 0 // no forward
	}
	k := slices.IndexFunc(hops, func(h hop) bool { return h.node == at.Node && (once || h.names < maxHopNames) })
	switch {
	case k < 0:
		k = len(hops)
		hops = append(hops, hop{node: at.Node, inc: at.Incarnation})
	case hops[k].names >= maxHopNames:
		return hops, false
	}
	hops[k].picks = append(hops[k].picks, g)
	hops[k].names += size
	return hops, true
}

// publishToShares is publishQoS0 for a topic with shared subscriptions. Each of them picks a node according
// to share.strategy, weighted by its members there. A node receives the message once, with the list of
// subscriptions that picked it. Only a list above maxHopNames needs several forwards.
func (gw *Gateway) publishToShares(ctx context.Context, o *outgoing) {
	hops := make([]hop, 0, 8)
	for _, r := range o.match.Nodes {
		if o.forwardsTo(&r) {
			hops = append(hops, hop{node: r.Node, inc: r.Incarnation, plain: true})
		}
	}
	for i := range o.match.Groups {
		g := &o.match.Groups[i]
		if router.IsStream(g.Name) {
			continue
		}
		at := pickNode(g.Nodes, gw.shareTurn(o, g))
		if at == nil {
			continue // no member is connected, and QoS 0 is not queued
		}
		if gw.mayHavePickedAnother(o.msg) {
			gw.dropMessage(o.tenant, o.msg, "uncertain")
			continue
		}
		var ok bool
		if hops, ok = gw.addPick(hops, at, g, o.origin.Shard != 0); !ok {
			gw.dropMessage(o.tenant, o.msg, "share_unreached")
		}
	}
	for i := range hops {
		h := &hops[i]
		got := gw.forwardQoS0(ctx, h.node, h.inc, o, h.plain, h.picks)
		if got == forwardOK {
			continue
		}
		if h.plain && got == forwardFull {
			gw.dropMessage(o.tenant, o.msg, "qos0_slow")
		}
		for _, g := range h.picks {
			gw.pickAnother(ctx, o, g, h.node)
		}
	}
}

// routeSpread allows for the time between two nodes learning of the same route change.
const routeSpread = time.Second

// mayHavePickedAnother reports whether an earlier attempt may have given a message to a member on another node. While
// the members stay the same, every attempt picks the same node, which discards the second copy.
func (gw *Gateway) mayHavePickedAnother(m *command.Message) bool {
	return m.Resent && gw.routes.Table.MembersChangedWithin(time.Duration(max(gw.Now()-m.PublishedAt, 0))*time.Millisecond+routeSpread)
}

// pickAnother offers a message to the other nodes of a shared subscription.
func (gw *Gateway) pickAnother(ctx context.Context, o *outgoing, g *router.ShareRoute, not string) {
	for i := range g.Nodes {
		at := &g.Nodes[i]
		switch {
		case at.Node == not:
		case at.Node == gw.NodeID:
			if gw.deliverShareHere(o, g) {
				return
			}
		case gw.forwardQoS0(ctx, at.Node, at.Incarnation, o, false, []*router.ShareRoute{g}) == forwardOK:
			return
		}
	}
	gw.dropMessage(o.tenant, o.msg, "share_unreached")
}

// shareTurn returns the number from which pickNode selects a node. Every gateway lists the same nodes in the
// same order, so the strategies hash_topic and sticky select the same node everywhere. That node selects a
// member in the same way.
func (gw *Gateway) shareTurn(o *outgoing, g *router.ShareRoute) uint32 {
	switch gw.server.Limits().ShareStrategy {
	case command.ShareSticky:
		return 0
	case command.ShareHashTopic:
		return uint32(router.SlotBytes(o.tenant, o.msg.Topic))
	}
	if o.relaying { // hashed, because topics that take turns in a shard would each stay with one node
		return uint32(rand.NewPCG(o.origin.Seq, o.origin.Seq).Uint64())
	}
	if o.origin.Shard != 0 {
		return uint32(o.origin.Seq) // a resend by another leader picks the same node
	}
	return gw.turns.next(o.tenant, g)
}

// pickNode maps a turn to a node, weighted by the number of members on each.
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

// shareTurns holds the round-robin counters of shared subscriptions. Two subscriptions that hash to the same
// counter both advance it, which only makes their distribution less even.
type shareTurns struct {
	seed   maphash.Seed
	counts [256]atomic.Uint32
}

func newShareTurns() *shareTurns { return &shareTurns{seed: maphash.MakeSeed()} }

func (t *shareTurns) next(tenant string, g *router.ShareRoute) uint32 {
	h := maphash.String(t.seed, g.Filter) ^ maphash.String(t.seed, g.Name)*3 ^ maphash.String(t.seed, tenant)*5
	return t.counts[h%uint64(len(t.counts))].Add(1)
}
