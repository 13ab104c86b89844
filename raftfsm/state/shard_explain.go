package state

import (
	"cmp"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// Matching says which durable sessions of a shard a publish to a topic reaches. It is for
// people: publishes do not go through it.
type Matching struct {
	// Sessions match, Connected of them have a connection, and Full have no room.
	Sessions, Connected, Full int
	// First are some of them, by client id.
	First []command.SessionKey
}

// Matching counts the durable sessions that match a topic with QoS 1 or 2, and names up
// to limit of them.
func (s *Shard) Matching(tenant string, topic []byte, limit int) Matching {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var out Matching
	t := s.tenants[tenant]
	if t == nil {
		return out
	}
	seen := map[*session]bool{}
	t.match(topic, func(_ uint64, u *sub) {
		if !u.bits.queues() || seen[u.sess] {
			return
		}
		seen[u.sess] = true
		out.Sessions++
		if u.sess.owner != nil {
			out.Connected++
		}
		if u.sess.full {
			out.Full++
		}
		out.First = append(out.First, u.sess.key)
	})
	slices.SortFunc(out.First, func(a, b command.SessionKey) int { return cmp.Compare(a.ClientID, b.ClientID) })
	out.First = slices.Clone(out.First[:min(limit, len(out.First))])
	return out
}

// Replays lists the filters of a session whose replay of retained messages is not at its
// end, sorted.
func (s *Shard) Replays(key command.SessionKey) []string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	ss := s.find(key)
	if ss == nil {
		return nil
	}
	var out []string
	for p := range ss.allReplays {
		out = append(out, p.filter)
	}
	return out
}

// Away counts the durable sessions without a connection that a publish to a topic would wait for. Gateways
// ask it for what they do not let wait.
func (s *Shard) Away(tenant string, topic []byte) int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	t := s.tenants[tenant]
	if t == nil {
		return 0
	}
	attached, logs := 0, map[*broadcastLog]bool{}
	t.matchLogged(topic, func(_ uint64, u *logSub) {
		if !logs[u.log] {
			attached, logs[u.log] = attached+len(u.log.attached), true
		}
	})
	var sids []uint64
	t.matchOwn(topic, func(_ uint64, u *sub) {
		if u.sess.owner == nil && !logs[u.sess.attachedTo()] && (u.bits.qos() > 0 || u.bits.queues() && u.sess.sleeping()) {
			sids = append(sids, u.sess.sid)
		}
	})
	slices.Sort(sids) // a session may match by several filters
	return attached + len(slices.Compact(sids))
}

// CountMatches counts the subscriptions that match a topic, and those of offline sessions among them. It never
// waits: ok is false while the shard applies an entry.
func (s *Shard) CountMatches(tenant string, topic []byte) (all, offline int, ok bool) {
	if !s.mu.TryRLock() {
		return 0, 0, false
	}
	defer s.mu.RUnlock()
	if t := s.tenants[tenant]; t != nil {
		t.matchLogged(topic, func(_ uint64, u *logSub) { offline += len(u.log.attached) })
		all = offline
		t.matchOwn(topic, func(_ uint64, u *sub) {
			if all++; u.sess.owner == nil {
				offline++
			}
		})
	}
	return all, offline, true
}
