package gateway

import (
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/peer"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Applied handles the effects of an entry that the local replica of a shard has applied. It runs on the apply
// goroutine and does not block.
func (gw *Gateway) Applied(shard uint32, e *state.Effects) {
	l := gw.groups.Leading(shard)
	if l != nil {
		gw.recordLost(e)
	}
	if l != nil && len(e.Feeds) > 0 && gw.wakeFeeders != nil {
		gw.wakeFeeders(l, e.Feeds)
	}
	for _, ref := range e.Streams {
		gw.streams.Wake(ref)
	}
	for i := range e.Wakes {
		w := &e.Wakes[i]
		if ref := (command.SessionRef{SessionKey: w.Key, Epoch: w.Epoch}); w.Node == gw.NodeID {
			gw.wake(ref, w.Weak, w.Broadcast)
		} else if l != nil && !l.Applies(w.Node) {
			// If the frame is lost, pollQueues on that node wakes the session later.
			_ = gw.peers.Links.Send(w.Node, peer.KindWake, appendWake(nil, ref, w.Weak))
		}
	}
	for i := range e.Kicks {
		k := &e.Kicks[i]
		if k.Node == gw.NodeID {
			gw.applyKick(command.SessionRef{SessionKey: k.Key, Epoch: k.Epoch}, k.Reason)
		} else if l != nil && !l.Applies(k.Node) || l == nil && gw.repeatsKick(k) {
			b := wire.Ref(nil, command.SessionRef{SessionKey: k.Key, Epoch: k.Epoch})
			// Losing the frame is safe, because commands with the old epoch have no effect.
			_ = gw.peers.Links.Send(k.Node, peer.KindKick, append(b, byte(k.Reason)))
		}
	}
}

// SetFeeders names the receiver of state.Effects.Feeds on a leader. The node calls it before it opens its shards.
func (gw *Gateway) SetFeeders(wake func(*group.Lead, []state.QueueRef)) { gw.wakeFeeders = wake }

// repeatsKick reports whether a follower also notifies the node of a replaced connection. That node may have no
// link to the leader or to the successor's node.
func (gw *Gateway) repeatsKick(k *state.Kick) bool {
	if local.Planted("resume-without-owner-check") {
		return false
	}
	rec := gw.groups.View().Nodes[k.Node]
	return k.Reason == state.KickTakeover && rec != nil && rec.Up && rec.Incarnation == k.Incarnation && gw.lease.Held()
}

func kickCode(r state.KickReason) mqtt.ReasonCode {
	switch r {
	case state.KickEnded:
		return mqtt.AdministrativeAction
	case state.KickAckTimeout:
		return mqtt.MaximumConnectTime
	case state.KickOverflow:
		return mqtt.QuotaExceeded
	default:
		return mqtt.SessionTakenOver
	}
}

// wakeSessions wakes the connected sessions of the matching shards. That includes clean sessions, because any
// member of a shared subscription has a session queue (I16).
func (gw *Gateway) wakeSessions(match func(shard uint32) bool) {
	gw.server.EachSession(func(ref command.SessionRef) {
		if match(gw.groups.SessionShard(ref.SessionKey)) {
			gw.server.Wake(ref.SessionKey, ref.Epoch)
		}
	})
}

// deliverLocal delivers a forwarded message to this node's subscribers, and to one member of each shared
// subscription that picked this node.
func (gw *Gateway) deliverLocal(f *forwarded, m *command.Message) {
	if f.plain {
		gw.deliverPlain(f.tenant, m, f.queued)
	}
	for _, p := range f.picks {
		if !gw.server.DeliverShare(f.tenant, p.name, p.filter, m) {
			gw.dropMessage(f.tenant, m, "share_unreached")
		}
	}
}

// deliverPlain delivers a message to this node's non-shared subscribers.
func (gw *Gateway) deliverPlain(tenant string, m *command.Message, queued bool) {
	if queued {
		gw.server.DeliverQueued(tenant, m)
	} else {
		gw.server.Deliver(tenant, m)
	}
}

// HandleKick closes a connection at the request of its shard's leader.
func (gw *Gateway) HandleKick(_ string, payload []byte, _ func([]byte, error)) {
	d := wire.Dec{B: payload}
	ref, reason := d.Ref(), d.Uint()
	if d.Err() == nil {
		gw.applyKick(ref, state.KickReason(reason))
	}
}
