package gateway

import (
	"cmp"
	"context"
	"math"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/publish"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/origin"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// RouteOrigin implements origin.Node. It routes an originated message through the lanes of incarnation inc.
// No client waits for it, so it has no timeout. done reports whether every target has the message.
func (gw *Gateway) RouteOrigin(ctx context.Context, o *state.Originated, key command.OriginKey, inc uint64, done func(session.Outcome)) {
	gw.routeOrigin(ctx, o, outgoing{origin: key, inc: inc}, done)
}

var _ origin.RelayNode = (*Gateway)(nil)

// HandOver implements origin.RelayNode.
func (gw *Gateway) HandOver(ctx context.Context, o *state.Originated, key command.OriginKey, inc uint64, stored func(session.Outcome), routed func()) {
	handedOver := func(shard uint32, seq uint64) { gw.awaitRelay(ctx, shard, seq, routed) }
	gw.routeOrigin(ctx, o, outgoing{origin: key, inc: inc, handedOver: handedOver}, stored)
}

// awaitRelay calls routed when a shard has routed a message, unless ctx ends first. It does not block.
func (gw *Gateway) awaitRelay(ctx context.Context, shard uint32, seq uint64, routed func()) {
	if seq == 0 {
		routed()
		return
	}
	gw.awaitOrigin(shard, seq, gw.groups.OutcomeLimit(), func(err error) {
		if err == nil {
			routed()
		} else if ctx.Err() == nil && gw.Ctx.Err() == nil {
			gw.awaitRelay(ctx, shard, seq, routed)
		}
	})
}

func (gw *Gateway) routeOrigin(ctx context.Context, o *state.Originated, out outgoing, done func(session.Outcome)) {
	gw.stampWill(o)
	if o.Will && !local.Planted("revocation-forgets-wills") && !gw.mayFire(o) {
		gw.CountDropped("denied", 1)
		if gw.recordDeniedWill(o); out.handedOver != nil {
			out.handedOver(0, 0)
		}
		done(session.Outcome{Code: mqtt.NotAuthorized})
		return
	}
	if o.Message.Body.Size != 0 {
		o.Message.Content = gw.payloads.Content(o.Shard, &o.Message)
	}
	m := &o.Message
	if o.Resent {
		m.LateMS = gw.ageOf(o)
	}
	out.gw, out.subscribers = gw, gw.subscribersOf(o.Tenant, m.Topic, nil)
	gw.completeOrigin(o, out.origin, out.match)
	out.Message = publish.Message{Message: m, Tenant: o.Tenant, Plan: gw.planOrigin(o, out.match)}
	if m.Body.Size != 0 && o.Flags&command.HandOver == 0 && (out.partial || m.QoS == 0 || out.Plan.Targets(out.match).HasNode(gw.NodeID)) {
		// The shard drops the payload once the message is routed, which may be before a connection has sent it.
		if err := gw.payloads.Keep(m); err != nil {
			done(session.Outcome{Err: err})
			return
		}
	}
	if o.Flags&(command.Relay|command.Deferred) == command.Relay {
		out.relayedBy = ownSlots(out.routing, o.Shard)
	}
	gw.start(ctx, &out, 0, gw.recordOrigin(o, gw.watchedOrigin(o, done)))
}

// ageOf returns Message.LateMS for an originated message that an earlier attempt may have delivered.
func (gw *Gateway) ageOf(o *state.Originated) uint16 {
	if r := gw.groups.Replica(o.Shard); r != nil {
		if now, ok := r.MessageNow(); ok {
			return lateMS(max(1, now-o.At))
		}
	}
	return math.MaxUint16
}

// planOrigin plans an originated message, which no limit can refuse.
func (gw *Gateway) planOrigin(o *state.Originated, match publish.Match) publish.Plan {
	m, from, flags := &o.Message, publish.TopicShard, o.Flags
	lim := publish.Limits{NoRetain: router.IsDelayed(m.Topic)}
	if lim.NoRetain && !match.HasStream() { // the tenant was removed, or a recovery has lost the partition
		gw.dropMessage(o.Tenant, m, "no_leader")
	}
	if flags&command.Relay == 0 {
		from, lim.QueueQoS0 = publish.Shard, gw.queuesQoS0(o.Tenant, m, match)
	}
	if !o.Will && m.QoS == 2 || flags&command.Delayed != 0 { // a gateway checked its limits before it was stored
		flags |= command.Admitted
	}
	return publish.NewPlan(from, m, flags, lim)
}

// completeOrigin sets the fields of an originated message that only streams and shared subscriptions need.
func (gw *Gateway) completeOrigin(o *state.Originated, key command.OriginKey, match publish.Match) {
	m := &o.Message
	// A will has no publish time. A delayed message is late after an outage, and a search by time must find it.
	if match.HasStream() && (m.PublishedAt == 0 || o.Flags&command.Delayed != 0) {
		m.PublishedAt = max(m.PublishedAt, gw.Now())
	}
	if o.Will { // a QoS 2 message already contains the name, because its session may belong to another user by now
		m.Username, m.KeepUsername = o.Username, true
	}
	switch {
	case !match.HasShares():
		m.ID, m.KeepUsername = command.MessageID{}, false
	case m.ID.IsZero(): // every leader of the shard must assign the same ID
		at := cmp.Or(m.PublishedAt, gw.Now()) // a will from before the shard assigned IDs has no timestamp
		m.ID = m.DeriveID(at, uint64(key.Shard), key.Seq)
	}
}

// ownSlots returns the slots of a shard that this node leads, to save it a second commit of what it relays. During a
// split the routing snapshot may give that shard other slots. It then gets the message and discards it.
func ownSlots(routing *group.Routing, shard uint32) command.SlotRange {
	if routing.Has(shard) {
		if here, err := routing.Local(shard, func(*group.Replica) error { return nil }); here && err == nil {
			return routing.Slots(shard)
		}
	}
	return command.SlotRange{}
}

// mayFire authorizes a will again, because the ACL may have changed since the CONNECT.
func (gw *Gateway) mayFire(o *state.Originated) bool {
	id := session.Identity{Principal: session.Principal{Tenant: o.Tenant, Username: o.Username}, ClientID: o.Key.ClientID}
	id.Grant, id.Listener, id.Absent = session.GrantOfWill(o.Grant), command.WillListenerOf(o.Encoded), true
	topic := o.Message.Topic
	if _, target, err := router.SplitDelayed(topic); err == nil { // an older version has accepted this will
		topic = target
	}
	return gw.server.MayPublish(&id, topic, o.Message.QoS, o.Message.Retain)
}

// OriginLanes implements origin.Node.
func (gw *Gateway) OriginLanes() uint64 { return gw.groups.LaneIncarnation() }

// ShardOf implements origin.Node.
func (gw *Gateway) ShardOf(tenant, key string) uint32 {
	return gw.LaneOf(tenant, key).Shard
}

// LaneOf implements origin.LaneNode.
func (gw *Gateway) LaneOf(tenant, key string) *lane.Lane {
	r := gw.groups.Routing()
	return r.Lane(r.SlotShard(router.KeySlot(tenant, key)))
}

// SendOrigin implements origin.Node.
func (gw *Gateway) SendOrigin(shard uint32, inc uint64, cmd []byte, done lane.DoneFn) error {
	return gw.groups.Lane(shard).AddKept(inc, func(dst []byte) []byte { return append(dst, cmd...) }, done)
}
