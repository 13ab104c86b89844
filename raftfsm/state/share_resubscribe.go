package state

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// resubscribes reports whether an event is a repeated SUBSCRIBE of a connected member that may still receive messages.
func (sh *share) resubscribes(s *Shard, m *member, c *command.ShareMember) bool {
	return s.keepsResubscribed() && c.Event == command.ShareJoin && !m.owesPubacks() &&
		m.node != "" && m.node == c.Node && m.epoch == c.Epoch && (c.Sub.QoS > 0 || !sh.options().NeedsQoS1())
}

// resend repeats the deliveries that a member rejects because of their old fencing token. Another member must not
// get them, because it may already have later messages (I4).
func (sh *share) resend(s *Shard, m *member, nums []uint64) {
	for _, num := range nums {
		msg := s.queues.message(&sh.queue, num)
		if msg == nil {
			return
		}
		sh.deliver(s, m, num, msg)
		s.msgs.release(msg)
	}
}
