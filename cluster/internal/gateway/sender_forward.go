package gateway

import (
	"context"
	"hash/maphash"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/publish"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// toNodes delivers the message to the connected subscribers that no queue serves. Each shared subscription picks a
// node according to share.strategy, weighted by its members there. A node receives the message once, with the list of
// subscriptions that picked it. Only a list above maxHopNames needs several forwards.
func (s *sender) toNodes(targets publish.Targets) {
	var few [8]hop
	hops := few[:0]
	for r := range targets.Nodes {
		hops = append(hops, hop{node: r.Node, inc: r.Incarnation, plain: true})
	}
	for g := range targets.Groups {
		at := pickNode(g.Nodes, s.shareTurn(g))
		if at == nil {
			continue // no member is connected, and QoS 0 is not queued
		}
		if s.gw.mayHavePickedAnother(s.Message.Message) {
			s.drop("uncertain")
			continue
		}
		hops = s.gw.addPick(hops, at, g)
	}
	if s.QoS == 0 && (len(hops) > 1 || s.LateMS > 0) { // a subscriber may move to a node that gets it later
		s.routedAt = s.gw.groups.Stamp()
	}
	for _, h := range hops {
		here := h.node == s.gw.NodeID
		if !here && s.forward(h) {
			continue
		}
		if here && h.plain && !s.seenHere(sharePick{}) {
			s.gw.deliverPlain(s.Tenant, s.Message.Message, s.Plan.QueuesQoS0())
		}
		for _, g := range h.picks {
			if !here || !s.deliverShareHere(g) {
				s.pickAnother(g, h.node)
			}
		}
	}
}

// forward sends the message to another node. It returns false if the members of shared subscriptions there will not
// get it.
func (s *sender) forward(h hop) bool {
	l, err := s.gw.forwardLane(h.node, h.inc)
	if l == nil && err == nil {
		return false // that process is gone, and its subscribers with it
	}
	var raw []byte
	if err == nil {
		raw, err = s.encodedFor(publish.Target{Node: h.node, Incarnation: h.inc})
	}
	n, done := awaited, lane.DoneFn(nil)
	switch {
	case s.Plan.AtMostOnce():
		n, done = optional, s.gw.sequencer.Unconfirmed(&s.Message)
	case s.Plan.YieldsToFailover():
		done = s.gw.unlessSilent(h, len(raw), s.await().confirmed)
	default:
		done = s.await().confirmed
	}
	if err == nil {
		err = s.add(l, n, func(dst []byte) []byte { return appendForward(dst, &s.outgoing, raw, h.plain, h.picks) }, done)
	}
	if err != nil && n == optional {
		if done(command.Result{}, 0, nil); h.plain {
			s.drop("qos0_slow")
		}
		return false
	}
	if err != nil { // its client or pump sends the message again
		done(command.Result{}, 0, err)
	}
	return true
}

// maxUnawaitedBytes limits the forwards that stay in the lanes of silent nodes although no pump waits for them. Each
// counts as its message and unawaitedOverhead. Beyond the limit a pump keeps waiting, which its window bounds.
const maxUnawaitedBytes, unawaitedOverhead = 64 << 20, 512

// unlessSilent returns the callback for a forward of size bytes. It calls done once: with the result, or as soon as the
// control leader has stopped hearing from the node. The forward stays in its lane in that case.
func (gw *Gateway) unlessSilent(to hop, size int, done lane.DoneFn) lane.DoneFn {
	ctx, answered := context.WithCancel(gw.Ctx)
	process, cost := command.Owner{Node: to.node, Incarnation: to.inc}, int64(size+unawaitedOverhead)
	var finished atomic.Bool
	gw.Go(func() {
		if local.Sleep(ctx, closePatience) != nil || gw.awaitLapse(ctx, process, func(l lapse) bool { return l.overdue }) != nil {
			return
		}
		if gw.unawaited.Add(cost) <= maxUnawaitedBytes && finished.CompareAndSwap(false, true) {
			done(command.Result{}, 0, nil)
			context.AfterFunc(ctx, func() { gw.unawaited.Add(-cost) })
		} else {
			gw.unawaited.Add(-cost)
		}
	})
	return func(res command.Result, index uint64, err error) {
		if answered(); finished.CompareAndSwap(false, true) {
			done(res, index, err)
		}
	}
}

// seenHere records one copy of an originated message, and reports whether it is a duplicate or was overtaken.
func (s *sender) seenHere(pick sharePick) bool {
	return s.origin.Shard != 0 && s.gw.sink.skips(s.origin, pick, s.Tenant, s.Message.Message)
}

// deliverShareHere delivers the message to a member on this node, and returns false if there is none.
func (s *sender) deliverShareHere(g *router.ShareRoute) bool {
	return s.seenHere(sharePick{g.Name, g.Filter}) || s.gw.server.DeliverShare(s.Tenant, g.Name, g.Filter, s.Message.Message)
}

// routeSpread allows for the time between two nodes learning of the same route change.
const routeSpread = time.Second

// mayHavePickedAnother reports whether an earlier attempt may have given a message to a member on another node. While
// the members stay the same, every attempt picks the same node, which discards the second copy.
func (gw *Gateway) mayHavePickedAnother(m *command.Message) bool {
	return m.LateMS > 0 && gw.routes.Table.MembersChangedWithin(time.Duration(m.LateMS)*time.Millisecond+routeSpread)
}

// pickAnother offers the message to the other nodes of a shared subscription.
func (s *sender) pickAnother(g *router.ShareRoute, not string) {
	for _, at := range g.Nodes {
		switch {
		case at.Node == not:
		case at.Node == s.gw.NodeID:
			if s.deliverShareHere(g) {
				return
			}
		case s.forward(hop{node: at.Node, inc: at.Incarnation, picks: []*router.ShareRoute{g}}):
			return
		}
	}
	s.drop("share_unreached")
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

// addPick adds a shared subscription to the hop of its node, and starts another hop above maxHopNames.
func (gw *Gateway) addPick(hops []hop, at *router.ShareNode, g *router.ShareRoute) []hop {
	size := len(g.Name) + len(g.Filter) + 8
	if at.Node == gw.NodeID {
		size = 0 // no forward
	}
	k := slices.IndexFunc(hops, func(h hop) bool { return h.node == at.Node && h.names < maxHopNames })
	if k < 0 {
		k = len(hops)
		hops = append(hops, hop{node: at.Node, inc: at.Incarnation})
	}
	hops[k].picks = append(hops[k].picks, g)
	hops[k].names += size
	return hops
}

// shareTurn returns the number from which pickNode selects a node. Every gateway lists the same nodes in the
// same order, so the strategies hash_topic and sticky select the same node everywhere. That node selects a
// member in the same way.
func (s *sender) shareTurn(g *router.ShareRoute) uint32 {
	switch s.gw.server.Limits().ShareStrategy {
	case command.ShareSticky:
		return 0
	case command.ShareHashTopic:
		return uint32(router.SlotBytes(s.Tenant, s.Topic))
	}
	if s.Plan.Source() == publish.TopicShard { // hashed, because topics that take turns in a shard would each stay with one node
		return uint32(rand.NewPCG(s.origin.Seq, s.origin.Seq).Uint64())
	}
	if s.origin.Shard != 0 {
		return uint32(s.origin.Seq) // a resend by another leader picks the same node
	}
	return s.gw.turns.next(s.Tenant, g)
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
