package limit

import (
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// MayTurnAway reports whether a full queue, quota, disk or memory could keep a message from a queue in one of
// the shards 1 to shards. It is for a message whose subscribers are not known yet, and counts no refusal.
func (l *Guard) MayTurnAway(shards uint32, tenant string, m *command.Message) bool {
	if l.Overfull() && state.HasPublisherID(m) {
		return true
	}
	if m.QoS == 0 {
		return l.QueuesQoS0() && (l.NoSpaceInQueues(tenant, m.Topic) || l.Quotas.AtInboxQuota(tenant))
	}
	if l.Quotas.AtInboxQuota(tenant) {
		return true
	}
	for shard := uint32(1); shard <= shards; shard++ {
		var full bool
		if r := l.groups.ServingReplica(shard); r != nil {
			_, full = r.State.Refuses(tenant, m.Topic, m.Publisher)
		} else {
			_, full = l.full.refuses(shard, tenant, m.Topic, m.Publisher)
		}
		if full {
			return true
		}
	}
	return false
}
