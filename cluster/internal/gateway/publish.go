package gateway

import (
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/publish"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/payload"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/terms"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Publish implements session.Publisher. It checks the limits, waits for the routing lease, and starts the message on
// the path that publish.NewPlan selects. done may be nil for QoS 0. Every path ends in publishReport.
func (gw *Gateway) Publish(ctx context.Context, tenant string, m *command.Message, done func(session.Outcome)) {
	gw.publishOnce(ctx, nil, tenant, m, done)
}

// publishOnce is Publish for a message that may have an idempotency key.
func (gw *Gateway) publishOnce(ctx context.Context, once *Once, tenant string, m *command.Message, done func(session.Outcome)) {
	if (m.QoS > 0 || once != nil) && gw.lacksSpace(ctx, tenant, m) { // only a connection can wait for space
		gw.reportOutcome(tenant, m, done)(session.Outcome{Code: mqtt.QuotaExceeded, Reason: local.DropDiskLow})
		return
	}
	gw.publish(ctx, nil, once, tenant, m, done)
}

// publish is Publish for a message that may belong to the flow of a connection.
func (gw *Gateway) publish(ctx context.Context, flow *publish.Flow, once *Once, tenant string, m *command.Message, caller func(session.Outcome)) {
	report := gw.reportOutcome(tenant, m, caller)
	m, v := gw.checkLimits(ctx, tenant, m) // this may wait, so the lease is checked after it
	if v.Refused(report) {
		return
	}
	done := gw.watched(tenant, m, v.Unstored, report)
	divided, err := gw.payloads.Divide(m)
	if err != nil {
		done(noSpaceForPayload(m.QoS))
		return
	}
	m = divided
	if !local.Planted("lease-unchecked-after-pause") {
		err = gw.awaitRouting(ctx)
	}
	o := outgoing{gw: gw, once: once}
	if err == nil {
		o.subscribers, err = gw.keyed.admit(ctx, tenant, m)
	}
	if err != nil {
		done(unavailable(err))
		return
	}
	// A member that requests IDs may join while the message is queued, so any stream or shared subscription needs one.
	if needed := o.match.HasShares(); needed || !m.ID.IsZero() {
		named := *m // the caller reuses m
		if !needed {
			named.ID = command.MessageID{}
		} else if named.KeepUsername = true; m.ID.IsZero() {
			named.ID = gw.NewID(m.PublishedAt)
		}
		m = &named
	}
	if v.Unstored {
		gw.recordUnstored(tenant, m, v.Reason())
	}
	lim := publish.Limits{
		NoRetain: v.Unstored || router.IsDelayed(m.Topic), DiskLow: gw.limits.DiskLow(),
		QueueQoS0: gw.queuesQoS0(tenant, m, o.match), NoStreams: gw.skipsStreams(tenant, m, o.match), Keyed: once != nil,
	}
	if refused := gw.admitDelayed(tenant, m, o.match); refused != nil {
		done(*refused)
		return
	}
	if m.QoS > 0 && gw.refuses(tenant, m, o.match) {
		done(session.Outcome{Code: mqtt.QuotaExceeded, Reason: local.DropInboxFull})
		return
	}
	if m.QoS > 0 && gw.limits.RefusesID(tenant, m, o.match.ShareShards()) {
		done(session.Outcome{Code: mqtt.QuotaExceeded, Reason: local.DropStateFull})
		return
	}
	var flags command.PublishFlags
	if m.HasExpiry && o.match.HasStream() {
		flags = command.Streamed
	}
	if v.Returning {
		flags |= command.Admitted
	}
	var limit time.Duration
	if caller != nil {
		limit = gw.groups.OutcomeLimit() + payload.TravelTime(m)
	}
	plan := publish.NewPlan(publish.Client, m, flags, lim)
	o.Message = publish.Message{Message: m, Tenant: tenant, Plan: plan, Flow: flow, Keys: o.match.OrderKeys(m)}
	gw.start(ctx, &o, limit, done)
}

// FanOut implements session.Publisher.
func (gw *Gateway) FanOut(tenant string, m *command.Message) uint64 {
	if m.QoS == 0 && !m.ViaShard && !gw.limits.QueuesQoS0() {
		return 0
	}
	return gw.routes.Table.FanOut(tenant, m.Topic)
}

// NewID returns an ID for a message with a publish time. A caller of Publish that must know the ID sets it itself.
func (gw *Gateway) NewID(publishedAt int64) command.MessageID {
	return terms.NthID(publishedAt, gw.ids.Add(1))
}

// refuses reports whether the overflow policy rejects a publish because a matching session queue or shared
// queue is full. It is checked before any proposal, so that a rejected publish reaches no subscriber.
func (gw *Gateway) refuses(tenant string, m *command.Message, match publish.Match) bool {
	return match.AnyShard(func(shard uint32) bool { return gw.limits.Refuses(shard, tenant, m) })
}

// queuesQoS0 reports whether a QoS 0 message goes to session queues. It does not while a disk is low on space
// or the tenant is at its quota. Connected clients then still receive it, and the copies for offline clients
// are counted as dropped.
func (gw *Gateway) queuesQoS0(tenant string, m *command.Message, match publish.Match) bool {
	if m.QoS > 0 || !gw.limits.QueuesQoS0() {
		return false
	}
	reason := local.DropDiskLow
	if len(match.SessionShards()) > 0 && gw.limits.Quotas.InboxesFull(tenant) {
		reason = "inbox_full"
	} else if !gw.limits.NoSpaceInQueues(tenant, m.Topic) {
		return true
	}
	missed := 0
	for _, shard := range match.SessionShards() {
		if r := gw.groups.ServingReplica(shard); r != nil {
			missed += r.State.Away(tenant, m.Topic)
		} else {
			missed++ // an estimate: only a replica knows which clients are offline
		}
	}
	if missed > 0 {
		gw.CountDropped(reason, missed)
	}
	return false
}

// skipsStreams reports whether a client's QoS 0 message does not fit into its streams, and counts that. It still goes
// to its subscribers.
func (gw *Gateway) skipsStreams(tenant string, m *command.Message, match publish.Match) bool {
	switch {
	case m.QoS > 0 || !match.HasStream() || router.IsDelayed(m.Topic):
		return false
	case gw.limits.NoSpaceInStreams(tenant, m.Topic):
		gw.dropMessage(tenant, m, local.DropDiskLow)
	case gw.limits.Quotas.InboxesFull(tenant):
		gw.dropMessage(tenant, m, local.DropInboxFull)
	case gw.limits.RefusesID(tenant, m, match.ShareShards()):
		gw.dropMessage(tenant, m, local.DropStateFull)
	default:
		return false
	}
	return true
}

// encode puts a message into a pooled buffer. Lanes copy from it.
func (gw *Gateway) encode(m *command.Message) *[]byte {
	buf := gw.buffer()
	*buf = m.Append((*buf)[:0])
	return buf
}

// buffer takes a buffer from the pool.
func (gw *Gateway) buffer() *[]byte {
	if buf, ok := gw.buffers.Get().(*[]byte); ok {
		return buf
	}
	return new([]byte)
}
