package gateway

import (
	"context"
	"errors"
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/cluster/origin"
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
	out.tenant, out.msg = o.Tenant, &o.Message
	out.mayRelay, out.relaying = o.Flags&command.HandOver != 0, o.Flags&command.Relay != 0
	out.outlivesExpiry, out.unstreamed = o.Flags&command.Streamed != 0, o.Flags&command.Unstreamed != 0
	out.admitted = !o.Will && o.Message.QoS == 2 && o.Flags&command.Delayed == 0
	out.routing, out.match, out.partial = gw.lookup(o.Tenant, o.Message.Topic)
	if o.Message.Body.Size != 0 && !out.mayRelay && (out.partial || o.Message.QoS == 0 || slices.ContainsFunc(out.match.Nodes, gw.deliversHere)) {
		// The shard drops the payload once the message is routed, which may be before a connection has sent it.
		if err := gw.payloads.Keep(&o.Message); err != nil {
			done(session.Outcome{Err: err})
			return
		}
	}
	if out.unstored = o.Flags&command.ToRetained == 0; out.relaying {
		out.queued, out.onlyConnected = o.Message.QoS == 0 && o.Flags&command.Direct == 0, o.Flags&command.ToInboxesQoS0 == 0
	} else {
		out.queued = gw.queuesQoS0(o.Tenant, &o.Message, out.match)
	}
	gw.prepareForStreams(&out, o.Flags)
	retained := o.Message.Retain && !out.unstored
	gw.setOriginID(&out)
	gw.setOriginUsername(&out, o)
	done = gw.recordOrigin(o, done)
	buf := gw.encode(&o.Message)
	out.raw = *buf
	switch {
	case out.relaying:
		if o.Flags&command.Deferred == 0 {
			out.skipRelayingShard(o.Shard)
		}
		gw.route(ctx, &out, done)
	case retained, out.mayRelay:
		if err := gw.uploadRetained(ctx, &out); err != nil {
			done(session.Outcome{Err: err})
			break
		}
		gw.order.add(&out, 0, done)
	case !gw.order.addIfBusy(&out, 0, done):
		gw.route(ctx, &out, gw.order.direct.track(&out, done))
	}
	gw.buffers.Put(buf)
}

// deliversHere reports whether a route leads to local subscribers that have no session queue.
func (gw *Gateway) deliversHere(r router.NodeRoute) bool { return r.Transient && r.Node == gw.NodeID }

// mayFire authorizes a will again, because the ACL may have changed since the CONNECT.
func (gw *Gateway) mayFire(o *state.Originated) bool {
	id := session.Identity{Principal: session.Principal{Tenant: o.Tenant, Username: o.Username}, ClientID: o.Key.ClientID}
	id.Grant, id.Absent = session.GrantOfWill(o.Grant), true
	topic := o.Message.Topic
	if _, target, err := router.SplitDelayed(topic); err == nil { // an older version has accepted this will
		topic = target
	}
	return gw.server.MayPublish(&id, topic, o.Message.QoS, o.Message.Retain)
}

// deliveredHere reports whether an originated message has already been delivered on this node.
func (gw *Gateway) deliveredHere(o *outgoing) bool {
	return o.origin.Shard != 0 && gw.sink.seenOrigin(o.origin.Shard, o.origin.Seq, o.origin.Low)
}

// storedOrigin records a shard's result for an originated message whose payload is part of the command.
func (p *pendingPublish) storedOrigin(res command.Result, _ uint64, err error) {
	if errors.Is(err, lane.ErrNoResult) { // it was applied, and every result would count as done
		err = nil
	}
	p.partDone(originResult(res, err))
}

// storedLargeOrigin is storedOrigin for a message whose payload was uploaded. If the result is unavailable, the
// pump sends the message again, because the shard may have lacked the payload.
func (p *pendingPublish) storedLargeOrigin(res command.Result, _ uint64, err error) {
	p.partDone(originResult(res, err))
}

// retainedOrigin is originResult for the shard that retains the message. If the result is unavailable, the
// message is still routed at once, so that later messages do not overtake it.
func (o *outgoing) retainedOrigin(res command.Result, err error) (command.Result, error) {
	switch {
	case !errors.Is(err, lane.ErrNoResult):
		return originResult(res, err)
	case o.relayed: // the next attempt learns what to wait for
		o.unconfirmed, o.handedOver = true, nil
	case o.msg.Body.Size != 0:
		o.unconfirmed = true
	default:
		// If the shard has split, it is unknown which half has queued the message. That half discards a second copy.
		o.stored = command.SlotRange{}
	}
	return originResult(res, nil)
}

// originResult translates a shard's result for the pump that sent an originated message. A rejected message
// counts as done, because it would be rejected again.
func originResult(res command.Result, err error) (command.Result, error) {
	if res.Code == command.BodyGone { // the next attempt uploads the payload again
		return res, origin.ErrPayloadGone
	}
	if storeError(res.Code) != nil {
		res.Code = command.OK
	}
	return res, err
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
