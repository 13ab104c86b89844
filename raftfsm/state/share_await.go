package state

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// A member's session can end with a connection that the cluster has closed or lost. Nobody has then asked to delete the
// share's queue, so the share waits for a member. See DESIGN.md.

const (
	// levelAwaitedMembers is the feature level from which a share does so.
	levelAwaitedMembers = 26
	// memberWait is how long it waits, in ms.
	memberWait = 10 * 60 * 1000
)

// clusterCauses are the ends of a connection that the cluster has caused for reasons of its own.
var clusterCauses = []string{"drain", "shutdown", "unavailable"}

// isAwaitedMember reports whether a share would wait if the cluster ended the session's connection.
func (ss *session) isAwaitedMember(s *Shard) bool {
	return s.settings.FeatureLevel >= levelAwaitedMembers && ss.owner != nil && ss.box != nil &&
		slices.ContainsFunc(ss.subs, func(u *sub) bool { return u.shared })
}

// tellInterrupted tells the homes of a session's shares that the cluster ends its connection. It must precede the events
// that follow from that end.
func (ss *session) tellInterrupted(s *Shard) {
	if !ss.isAwaitedMember(s) {
		return
	}
	for _, u := range ss.subs {
		if u.shared {
			c := command.ShareMember{Filter: u.filter, Member: command.SessionKey{Tenant: ss.key.Tenant}, Event: command.ShareInterrupted}
			s.originateCommand(ss.key.Tenant, u.filter, command.AppendShareMember(nil, &c), nil)
		}
	}
}

// awaitMember applies ShareInterrupted. sh is nil if the share does not exist.
func (sh *share) awaitMember(s *Shard) {
	if sh != nil && sh.declared == nil {
		sh.awaitedUntil = s.clock + memberWait
		sh.markDirty(s)
	}
}
