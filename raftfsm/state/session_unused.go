package state

import (
	"cmp"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// levelSafeDefaults is the feature level from which queues and sessions have no default limits.
const levelSafeDefaults = 26

// OldMaxSessionExpiryS is the default of the longest session expiry interval below levelSafeDefaults.
const OldMaxSessionExpiryS = 30 * 24 * 60 * 60

// liftOldExpiry ends the expiry of a session that has the old default limit, if that limit has ended with the feature
// level. The shard does not know what the client has asked for, and learns it again from the next CONNECT.
func (s *Shard) liftOldExpiry(ss *session, was *command.ShardSettings) {
	if was.FeatureLevel >= levelSafeDefaults || s.settings.FeatureLevel < levelSafeDefaults || ss.expiryS != OldMaxSessionExpiryS ||
		was.MaxSessionExpiryS != OldMaxSessionExpiryS || s.settings.MaxSessionExpiryS != command.NeverExpires {
		return
	}
	ss.offlineAt = ss.offlineSince()
	ss.expiryS, ss.expiresAt = command.NeverExpires, 0
	ss.schedule(s)
	ss.markDirty(s)
}

// offlineSince is SessionInfo.OfflineSince.
func (ss *session) offlineSince() int64 {
	in := ss.info()
	return in.OfflineSince()
}

// unused reports whether a session is offline, and its end would lose no message. A subscription to a stream has
// a position, and a shared subscription could end with its member.
func (ss *session) unused() bool {
	return ss.durable && ss.owner == nil && !ss.sleeping() && ss.will == nil && len(ss.inbound) == 0 && ss.box.size().Count == 0 &&
		!slices.ContainsFunc(ss.subs, func(u *sub) bool { return u.shared || u.cursor() != "" })
}

// UnusedSessions returns up to limit sessions that hold no messages and went offline before a time of the group's
// clock, oldest first. Commands are applied while it visits the sessions.
func (s *Shard) UnusedSessions(before int64, limit int) []command.SessionRef {
	var found []unusedSession
	for after, more := (command.SessionKey{}), true; more; {
		found, after, more = s.appendUnused(found, after, before)
		if len(found) > 2*limit || !more {
			slices.SortStableFunc(found, func(a, b unusedSession) int { return cmp.Compare(a.since, b.since) })
			found = found[:min(len(found), limit)]
		}
	}
	refs := make([]command.SessionRef, len(found))
	for i := range found {
		refs[i] = found[i].ref
	}
	return refs
}

type unusedSession struct {
	ref   command.SessionRef
	since int64
}

// appendUnused visits one page of sessions.
func (s *Shard) appendUnused(found []unusedSession, after command.SessionKey, before int64) (_ []unusedSession, last command.SessionKey, more bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	visited := 0
	s.sessions.ascend(afterKey[*session](after), func(ss *session) bool {
		if since := ss.offlineSince(); since != 0 && since < before && ss.unused() {
			found = append(found, unusedSession{command.SessionRef{SessionKey: ss.key, Epoch: ss.epoch}, since})
		}
		visited++
		last, more = ss.key, visited >= footprintPage
		return !more
	})
	return found, last, more
}
