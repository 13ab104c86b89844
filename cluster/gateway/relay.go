package gateway

import (
	"context"
	"hash/maphash"
	"slices"
	"sync"

	"github.com/flotilla-mqtt/flotilla/cluster/group"
	"github.com/flotilla-mqtt/flotilla/cluster/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/cluster/payload"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// A relayed message is routed by the shard of its topic instead of its publisher's gateway. The command that
// retains it also originates it, so its subscribers receive it even if that gateway fails (I14).

// mayRelay reports whether a client's message is relayed: with QoS 1 or 2 if it is retained, and with QoS 0 in any case.
func (gw *Gateway) mayRelay(m *command.Message, unstored bool) bool {
	switch {
	case local.Planted("retained-routed-by-gateway"):
		return false
	case m.QoS > 0:
		return gw.groups.View().FeatureLevel >= local.FeatureGuarantees
	}
	return (m.Retain && !unstored || m.ViaShard && !gw.limits.DiskLow()) && !router.IsDelayed(m.Topic) &&
		gw.groups.View().FeatureLevel >= local.FeatureRelayAll
}

// relayFlags turns the flags for storing a message into those for relaying it.
func (o *outgoing) relayFlags(flags command.PublishFlags) command.PublishFlags {
	if o.outlivesExpiry {
		flags |= command.Streamed
	}
	if o.msg.QoS == 0 {
		flags |= command.ToConnected
	}
	if o.unstreamed {
		flags |= command.Unstreamed
	}
	if o.unstored {
		flags &^= command.ToRetained
	}
	if o.expired {
		flags = flags&^command.ToInboxes | command.OnlyStreams
	}
	if o.stopsAtRefusal() {
		flags |= command.StopAtRefusal
	}
	return flags | command.Relay
}

// stopsAtRefusal reports whether the publisher resends the message if it or an earlier one is refused.
func (o *outgoing) stopsAtRefusal() bool { return o.msg.Refused != nil && o.msg.QoS > 0 }

// followsRefusal reports whether the message would overtake one that a shard has refused (I4).
func (o *outgoing) followsRefusal() bool { return o.stopsAtRefusal() && o.msg.Refused.Load() }

// sendBarrier makes a relayed QoS 0 message wait for the direct ones before it, which have no confirmation. It sends
// an empty message that has one after them.
func (gw *Gateway) sendBarrier(ctx context.Context, o *outgoing) {
	m := &command.Message{Topic: o.msg.Topic, Publisher: o.msg.Publisher, Epoch: o.msg.Epoch}
	barrier := &outgoing{
		tenant: o.tenant, msg: m, raw: m.Append(nil), routing: o.routing, match: o.match, partial: o.partial,
		queued: o.queued, keyOnly: true,
	}
	if ignore := func(session.Outcome) {}; !gw.order.addIfBusy(barrier, 0, ignore) {
		gw.route(ctx, barrier, gw.order.direct.track(barrier, ignore))
	}
}

// routeBarrier sends a barrier through every lane that a QoS 0 message of its topic can take.
func (gw *Gateway) routeBarrier(ctx context.Context, o *outgoing, done func(session.Outcome)) {
	p, nodes, shards := newPending(o, done), map[string]uint64{}, []uint32(nil)
	for _, r := range o.match.Nodes {
		nodes[r.Node] = max(nodes[r.Node], r.Incarnation)
	}
	for _, g := range o.match.Groups {
		for _, r := range g.Nodes {
			nodes[r.Node] = max(nodes[r.Node], r.Incarnation)
		}
	}
	for node, inc := range nodes {
		gw.routeToNode(ctx, router.NodeRoute{Node: node, Incarnation: inc}, o, p)
	}
	if o.queued {
		shards = o.match.Durable
	}
	for _, shard := range slices.Concat(shards, streamsOf(o.match).Shares) {
		gw.routeToShard(ctx, shard, o, 0, p)
	}
	p.partDone(command.Result{}, nil)
}

// afterRelay delays the result of storing a message until its shard has routed it. A pump gets the result at once,
// and waits separately.
func (gw *Gateway) afterRelay(o *outgoing, l *lane.Lane, done lane.DoneFn) lane.DoneFn {
	limit := gw.groups.OutcomeLimit() + payload.TravelTime(o.msg)
	return func(res command.Result, index uint64, err error) {
		o.committed = err == nil
		if o.committed && o.handedOver != nil {
			o.handedOver(l.Answerer(&res).Shard, res.Gate)
		}
		if err != nil || res.Gate == 0 || o.inc != 0 {
			done(res, index, err)
			return
		}
		gw.awaitOrigin(l.Answerer(&res).Shard, res.Gate, limit, func(err error) { done(res, index, err) })
	}
}

// relayOutcome returns the acknowledgement of a message that its shard has relayed or refused.
func (o *outgoing) relayOutcome() session.Outcome {
	transient := func(r router.NodeRoute) bool { return r.Transient }
	switch {
	case o.full && o.atMostOnce():
		return session.Outcome{Code: mqtt.QuotaExceeded, Reason: "no_leader"}
	case o.full:
		return session.Outcome{Code: mqtt.QuotaExceeded}
	case len(o.match.Durable)+len(o.match.Shares) == 0 && !slices.ContainsFunc(o.match.Nodes, transient):
		return session.Outcome{Code: mqtt.NoMatchingSubscribers}
	}
	return session.Outcome{}
}

// skipRelayingShard saves the commit in the shard that relays the message, which has already queued it. During
// a split the routing snapshot may give that shard other slots. It then gets the message and discards it.
func (o *outgoing) skipRelayingShard(shard uint32) {
	if !o.routing.Has(shard) {
		return
	}
	if here, err := o.routing.Local(shard, func(*group.Replica) error { return nil }); here && err == nil {
		o.stored = o.routing.Slots(shard)
	}
}

// directPublishes counts, by publisher and topic, the barriers and QoS 1 and 2 messages that this gateway has sent to
// their targets and that are not confirmed yet. A relayed message travels through the lanes of another node, so it
// must wait for them (I4). Every such publish passes here, so the map is striped and keyed by a hash.
type directPublishes struct {
	seed    maphash.Seed
	stripes [32]directStripe
}

type directStripe struct {
	mu     sync.Mutex
	counts map[uint64]directCount
}

type directCount struct {
	n    int
	idle []func(error)
}

func (d *directPublishes) find(o *outgoing) (*directStripe, uint64) {
	key := maphash.Bytes(d.seed, o.msg.Topic) ^ maphash.String(d.seed, o.msg.Publisher)*3 ^ maphash.String(d.seed, o.tenant)*5
	switch {
	case o.inc != 0: // only wills have an epoch
	case o.msg.QoS == 0:
		key ^= ^o.msg.Epoch
	default:
		key ^= o.msg.Epoch
	}
	return &d.stripes[key%uint64(len(d.stripes))], key
}

// track counts a message until the returned callback is called in place of done.
func (d *directPublishes) track(o *outgoing, done func(session.Outcome)) func(session.Outcome) {
	if o.atMostOnce() && !o.keyOnly || o.relayed {
		return done
	}
	s, key := d.find(o)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.counts == nil {
		s.counts = map[uint64]directCount{}
	}
	c := s.counts[key]
	c.n++
	s.counts[key] = c
	return func(out session.Outcome) {
		done(out)
		for _, idle := range s.finish(key, out.Err != nil) {
			idle(out.Err)
		}
	}
}

// finish removes one message from a count, and returns the callbacks that are due.
func (s *directStripe) finish(key uint64, failed bool) (due []func(error)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.counts[key]
	if c.n--; c.n == 0 {
		delete(s.counts, key)
		return c.idle
	}
	if failed {
		due, c.idle = c.idle, nil
	}
	s.counts[key] = c
	return due
}

// delays reports whether earlier messages of o's connection and topic are unconfirmed. If so, it calls idle
// later, when all are confirmed or one has failed.
func (d *directPublishes) delays(o *outgoing, idle func(error)) bool {
	s, key := d.find(o)
	s.mu.Lock()
	defer s.mu.Unlock()
	c, busy := s.counts[key]
	if busy {
		c.idle = append(c.idle, idle)
		s.counts[key] = c
	}
	return busy
}
