package gateway

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// resubscribe answers a SUBSCRIBE that changes nothing with a linearizable read: the connection still owns the session,
// the session has the same subscriptions, and no retained message is due. Their routes are in effect, because the
// CONNACK or an earlier SUBACK has waited for them. It returns nil if the SUBSCRIBE must be committed.
func (gw *Gateway) resubscribe(ctx context.Context, ref command.SessionRef, subs []command.Subscription) []session.Granted {
	if !gw.Serves() || len(subs) == 0 {
		return nil
	}
	routing := gw.groups.Routing()
	r := gw.groups.ServingReplica(routing.SessionShard(ref.SessionKey))
	if r == nil {
		return nil
	}
	if _, same := r.State.Subscribed(ref.SessionKey, subs); !same { // a stale answer only chooses the path
		return nil
	}
	// A SUBACK confirms the commit of earlier acknowledgements (I8). A lane also drops them with the node lease.
	if len(routing.SessionLane(ref.SessionKey).PendingAcks(ref)) > 0 || !gw.lease.Held() {
		return nil
	}
	var replayed []string
	granted := make([]session.Granted, len(subs))
	for i := range subs {
		sub := &subs[i]
		if router.IsStream(sub.Filter) || isSysFilter(sub.Filter) {
			return nil
		}
		if sub.RetainHandling == 0 {
			replayed = append(replayed, sub.Filter)
		}
		granted[i] = session.Granted{Code: sub.QoS, Inbox: sub.Inbox, Existed: true, NoRetained: sub.RetainHandling == 0}
	}
	ctx, cancel := context.WithTimeout(ctx, ask.Brief)
	defer cancel()
	if !gw.retained.NoneMatch(ctx, routing, ref.Tenant, replayed, r) {
		return nil
	}
	epoch, same := uint64(0), false
	err := r.State.Read(routing.Generation(r.ID), func() { epoch, same = r.State.Subscribed(ref.SessionKey, subs) })
	if err != nil || !same || epoch != ref.Epoch {
		return nil
	}
	return granted
}
