package gateway

import (
	"context"
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/cluster/payload"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// A stream's route is a group without members, so QoS 1 and 2 reach it as they reach a shared queue. This file has
// the differences.

func (o *outgoing) matchesStream() bool {
	return slices.ContainsFunc(o.match.Groups, func(g router.ShareRoute) bool { return router.IsStream(g.Name) })
}

// streamsOf returns a match without its subscribers.
func streamsOf(match *router.Match) *router.Match {
	var streams router.Match
	for _, g := range match.Groups {
		if router.IsStream(g.Name) {
			streams.Groups, streams.Shares = append(streams.Groups, g), append(streams.Shares, g.Shard)
		}
	}
	streams.Shares = slices.Compact(streams.Shares)
	return &streams
}

// matchAfterExpiry returns the targets of an expired message. Only the shard of a queue knows whether the queue keeps it.
func (o *outgoing) matchAfterExpiry() *router.Match {
	if o.msg.QoS == 0 {
		return streamsOf(o.match)
	}
	return &router.Match{Groups: o.match.Groups, Shares: o.match.Shares}
}

// streamOnlyShards counts the shards of the match whose groups are all streams. The journal does not follow a
// message into a stream, so it must not expect a record from them.
func (o *outgoing) streamOnlyShards() (n uint32) {
	groups, only := o.match.Groups, true
	for i := range groups {
		only = only && router.IsStream(groups[i].Name)
		if i+1 < len(groups) && groups[i+1].Shard == groups[i].Shard {
			continue
		}
		if only {
			n++
		}
		only = true
	}
	return n
}

// admitToStreams checks the limits that are special to streams. It returns the outcome of a client's publish that
// must go nowhere, or nil. A QoS 0 message that does not fit into its streams still goes to its subscribers.
func (gw *Gateway) admitToStreams(o *outgoing) *session.Outcome {
	if router.IsDelayed(o.msg.Topic) {
		return gw.admitDelayed(o)
	}
	if o.msg.QoS > 0 || !o.matchesStream() {
		return nil
	}
	switch o.unstreamed = true; {
	case gw.limits.NoSpaceInStreams(o.tenant, o.msg.Topic):
		gw.dropMessage(o.tenant, o.msg, local.DropDiskLow)
	case gw.limits.Quotas.InboxesFull(o.tenant):
		gw.dropMessage(o.tenant, o.msg, local.DropInboxFull)
	default:
		o.unstreamed = false
	}
	return nil
}

// prepareForStreams is admitToStreams for an originated message, which cannot be refused.
func (gw *Gateway) prepareForStreams(o *outgoing, flags command.PublishFlags) {
	streamed := o.matchesStream()
	// A will has no publish time. A delayed message is late after an outage, and a search by time must find it.
	if streamed && (o.msg.PublishedAt == 0 || flags&command.Delayed != 0) {
		o.msg.PublishedAt = max(o.msg.PublishedAt, gw.Now())
	}
	if flags&command.OnlyStreams != 0 {
		o.expired, o.unstored = true, true
	}
	if router.IsDelayed(o.msg.Topic) && gw.hasStreams() {
		if o.unstored = true; !streamed { // the tenant was removed, or a recovery has lost the partition
			gw.dropMessage(o.tenant, o.msg, "no_leader")
		}
	}
}

// offerToStreams sends a client's QoS 0 message to its streams without waiting for them, so that a shard without a
// leader does not hold up the subscribers. For an originated or delayed message it instead returns the shards, in
// ascending order, and the caller waits for them.
func (gw *Gateway) offerToStreams(ctx context.Context, o *outgoing) (awaited []uint32) {
	last := uint32(0)
	for i := range o.match.Groups {
		g := &o.match.Groups[i]
		if g.Shard == last || o.unstreamed || !router.IsStream(g.Name) || o.storedIn(g.Shard) {
			continue
		}
		if last = g.Shard; o.inc != 0 || router.IsDelayed(o.msg.Topic) {
			awaited = append(awaited, g.Shard)
		} else if !gw.offerToShard(ctx, o, g.Shard) {
			gw.dropMessage(o.tenant, o.msg, "no_leader")
		}
	}
	return awaited
}

func (gw *Gateway) offerToShard(ctx context.Context, o *outgoing, shard uint32) bool {
	raw, err := gw.forTarget(ctx, o, target{shard: shard})
	if err != nil {
		return false
	}
	l, cmd := o.routing.Lane(shard), command.Publish{Tenant: o.tenant, Message: raw, Flags: gw.withFeatureFlags(command.ToShares)}
	added := l.OfferWith(ctx, func(dst []byte) []byte { return command.AppendPublish(dst, &cmd) }, func(res command.Result, _ uint64, err error) {
		if err != nil || storeError(res.Code) != nil {
			gw.CountDropped("no_leader", 1)
		}
	}, !o.ordered)
	if !added {
		payload.DropUnused(l, raw)
	}
	return added
}
