package gateway

import (
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/publish"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/payload"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Receive implements session.Publisher. One command records the packet id in the publisher's session, so that
// any node can complete the handshake (I19), and originates the message. The PUBREC waits until the session's
// shard has routed it.
func (gw *Gateway) Receive(ctx context.Context, ref command.SessionRef, pid uint16, m *command.Message, done func(session.Outcome)) {
	done = gw.reportOutcome(ref.Tenant, m, done)
	if _, v := gw.checkLimits(ctx, ref.Tenant, m); v.Refused(done) {
		return
	}
	done = gw.watched(ref.Tenant, m, false, done)
	divided, err := gw.payloads.Divide(m)
	if err != nil {
		done(noSpaceForPayload(m.QoS))
		return
	}
	m = divided
	mayLackStream := gw.mayLackStream(m)
	subs := gw.subscribersOf(ref.Tenant, m.Topic, nil)
	if keys := subs.match.OrderKeys(m); keys != nil {
		if done = gw.awaitTurn(ctx, ref, m, keys, done); done == nil {
			return
		}
		mayLackStream = gw.mayLackStream(m)
		subs = gw.subscribersOf(ref.Tenant, m.Topic, nil)
	}
	// A publish cannot be rejected after PUBREC, and the message uses storage even if it has no subscribers.
	subs, err = gw.keyed.lookUpIfFull(ctx, ref.Tenant, m, subs)
	if err != nil {
		done(session.Outcome{Err: err})
		return
	}
	if gw.limits.Quotas.InboxesFull(ref.Tenant) || gw.refuses(ref.Tenant, m, subs.match) {
		done(session.Outcome{Code: mqtt.QuotaExceeded, Reason: local.DropInboxFull})
		return
	}
	if gw.limits.RefusesID(ref.Tenant, m, subs.match.ShareShards()) {
		done(session.Outcome{Code: mqtt.QuotaExceeded, Reason: local.DropStateFull})
		return
	}
	if refused := gw.admitDelayed(ref.Tenant, m, subs.match); refused != nil {
		done(*refused)
		return
	}
	if m.Body.Size != 0 && !gw.Serves() {
		done(session.Outcome{Err: local.ErrLeaseLost})
		return
	}
	if m.Username != "" { // a shared subscription may be created before it is routed
		named := *m // the caller reuses m
		named.KeepUsername = true
		m = &named
	}
	buf := gw.encode(m)
	defer gw.buffers.Put(buf)
	l := subs.routing.SessionLane(ref.SessionKey)
	raw, err := gw.upload(ctx, subs.routing, m, *buf, publish.Target{Shard: l.Shard})
	if err != nil {
		done(session.Outcome{Err: err})
		return
	}
	cmd := command.Receive{Ref: ref, PacketID: pid, Message: raw, Streamed: mayLackStream || m.HasExpiry && subs.match.HasStream()}
	cmd.Fingerprint, cmd.Follows = m.Fingerprint, m.Follows
	added := gw.handshake(ctx, l, func(dst []byte) []byte { return command.AppendReceive(dst, &cmd) },
		gw.whenRouted(l, payload.TravelTime(m), done))
	if !added {
		payload.DropUnused(l, raw)
	}
}

// mayLackStream reports whether a stream must get a message even after its expiry, but the routes may be outdated.
func (gw *Gateway) mayLackStream(m *command.Message) bool {
	return m.HasExpiry && !gw.MayRoute()
}

// ConfirmReceive implements session.Publisher. The shard takes a Receive without a fingerprint for a
// retransmission if it holds the packet ID, so the command needs no message.
func (gw *Gateway) ConfirmReceive(ctx context.Context, ref command.SessionRef, pid uint16, done func(session.Outcome)) {
	done = gw.sequencer.Confirming(ref, done)
	cmd := command.Receive{Ref: ref, PacketID: pid}
	l := gw.sessionLane(ref.SessionKey)
	gw.handshake(ctx, l, func(dst []byte) []byte { return command.AppendReceive(dst, &cmd) }, gw.whenRouted(l, 0, done))
}

// Release implements session.Publisher. If the session holds a message that was received under the rules of an old
// release, the command originates it, and the PUBCOMP of a retained message waits until that is routed (I13).
func (gw *Gateway) Release(ctx context.Context, ref command.SessionRef, pid uint16, done func(session.Outcome)) {
	cmd := command.Release{Ref: ref, PacketID: pid, Gate: true}
	l := gw.sessionLane(ref.SessionKey)
	gw.handshake(ctx, l, func(dst []byte) []byte { return command.AppendRelease(dst, &cmd) }, gw.whenRouted(l, 0, done))
}

// whenRouted returns the callback for a command of the handshake. If the result names an originated message,
// the outcome waits for it, and is an error if that wait expires. extra is the time for a large payload.
func (gw *Gateway) whenRouted(l *lane.Lane, extra time.Duration, done func(session.Outcome)) lane.DoneFn {
	return func(res command.Result, _ uint64, err error) {
		if err != nil || res.Gate == 0 {
			done(outcomeOf(res, err))
			return
		}
		gw.awaitOrigin(l.Answerer(&res).Shard, res.Gate, gw.groups.OutcomeLimit()+extra,
			func(err error) { done(session.Outcome{Err: err}) })
	}
}

// handshake proposes a command, and reports whether the lane took it. done is called in either case.
func (gw *Gateway) handshake(ctx context.Context, l *lane.Lane, encode func([]byte) []byte, done lane.DoneFn) bool {
	if !gw.Serves() {
		done(command.Result{}, 0, local.ErrLeaseLost)
		return false
	}
	if err := l.Add(ctx, encode, done); err != nil {
		done(command.Result{}, 0, err)
		return false
	}
	return true
}

// outcomeOf maps the result of Receive and Release.
func outcomeOf(res command.Result, err error) session.Outcome {
	if err != nil {
		return session.Outcome{Err: err}
	}
	switch res.Code {
	case command.OK, command.Duplicate:
		return session.Outcome{Code: mqtt.Success}
	case command.NoMatch:
		return session.Outcome{Code: mqtt.NoMatchingSubscribers}
	case command.UnknownPacket:
		return session.Outcome{Code: mqtt.PacketIdentifierNotFound}
	case command.Full:
		return session.Outcome{Code: mqtt.QuotaExceeded}
	case command.StaleEpoch, command.UnknownSession:
		return session.Outcome{Err: session.ErrStale}
	default:
		return session.Outcome{Err: session.ErrUnavailable}
	}
}
