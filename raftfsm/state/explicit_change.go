package state

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// levelAckChange is the feature level from which a declared queue can change to explicit answers.
const levelAckChange = 26

// changesToExplicit reports whether new options turn on explicit answers, and change no other rule.
func (s *Shard) changesToExplicit(from, to command.QueueOptions) bool {
	return s.settings.FeatureLevel >= levelAckChange && !from.ExplicitAck && to.ExplicitAck && from.OrderKey == to.OrderKey
}

// beginExplicit precedes the options that turn on explicit answers in a declared partition. Jobs keep their attempts and
// delays, but stop waiting for a certain member, for their topic, or to run alone.
func (sh *share) beginExplicit(s *Shard) {
	q := sh.declared
	s.touchRoute(sh.tenant, sh.route)
	sh.upgradeFailures(s)
	sh.unpark(sh.members...)
	for len(q.blocked) > 0 {
		sh.wakeJob(s, q.blocked[0].From)
	}
	q.alone, q.index = nil, nil
	for _, m := range sh.members {
		m.beforeExplicit = true
	}
}

// owesPubacks reports whether a member has jobs from before its queue changed to explicit answers. A hold has one set of
// options, so the member gets neither new options nor another job until those have left it.
func (m *member) owesPubacks() bool { return m.beforeExplicit && m.count > 0 }
