package state

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// Subscribed reports whether a persistent MQTT session has exactly these subscriptions, none of which is shared or
// has a pending replay. Subscribing again would then only start their replays. epoch is that of the session's
// connection, or 0 while it has none.
func (s *Shard) Subscribed(key command.SessionKey, subs []command.Subscription) (epoch uint64, ok bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	ss := s.find(key)
	if ss == nil || !ss.durable || ss.usesSN() {
		return 0, false
	}
	if ss.owner != nil {
		epoch = ss.epoch
	}
	return epoch, !slices.ContainsFunc(subs, func(c command.Subscription) bool {
		at, exists := ss.findSub(c.Filter)
		_, replaying := ss.findReplay(c.Filter)
		return !exists || replaying || isShared(c.Filter) || ss.subs[at].command() != c
	})
}
