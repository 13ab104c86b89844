package state

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// outlivesExpiry reports whether an expired originated message must still be routed. A shard does not know the queues
// of other shards, so every message with QoS 1 or 2 may be a job.
func (s *Shard) outlivesExpiry(o *originated) bool {
	m, _ := command.DecodeMessage(o.msg.body) // it was checked before it was originated
	return o.flags&command.Streamed != 0 || m.QoS > 0 && s.hasWorkQueues()
}

// deadLetterExpired gives a message that has expired on its way to the queues that keep expired jobs, and reports
// whether there was one. The shard in which it expired has counted it for all other subscribers.
func (s *Shard) deadLetterExpired(t *tenant, m *command.Message, msg *message) bool {
	if m.QoS == 0 || t.shareTrie == nil || !s.hasWorkQueues() {
		return false
	}
	var list []*share
	t.shareTrie.Match(m.Topic, func(_ uint64, sh *share) {
		if sh.options().DeadLetterExpired && sh.feed == nil && sh.part.Takes(m.Topic) { // a consumer group reads its stream
			list = append(list, sh)
		}
	})
	slices.SortFunc(list, byNumber)
	s.witnessMatches(t, len(list), false)
	for _, sh := range list {
		if !sh.isDuplicate(s, m) {
			s.ledger.entered++
			num := sh.add(s, msg, 0, nil)
			sh.witnessPublish(s, FateQueued, num)
			sh.expireWaiting(s, num)
		}
	}
	return len(list) > 0
}
