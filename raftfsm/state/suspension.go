package state

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// A subscription that the ACL denies is suspended. The shard only stores since when, and keeps queueing its messages. The
// connection withholds them, and decides when the suspension ends, because only a gateway knows the rules. See DESIGN.md.

// levelSuspensions is the feature level from which command.Unsubscribe.Step has an effect.
const levelSuspensions = 26

// suspendedAt returns command.Subscription.SuspendedAt. Few subscriptions have one, so it is no field of sub.
func (u *sub) suspendedAt() int64 { return u.sess.tenant.suspended[u] }

// setSuspendedAt ends the suspension if at is 0. The caller updates the digest.
func (u *sub) setSuspendedAt(at int64) {
	t := u.sess.tenant
	if at == 0 {
		delete(t.suspended, u)
		return
	}
	if t.suspended == nil {
		t.suspended = make(map[*sub]int64)
	}
	t.suspended[u] = at
}

// isSuspendedIn reports whether the session is a suspended member of the share with this key.
func (ss *session) isSuspendedIn(key string) bool {
	u, _ := ss.memberOf(key)
	return u != nil && u.suspendedAt() != 0
}

// applySuspension applies the steps Suspend and Resume. A repeated Suspend keeps the time of the first.
func (ss *session) applySuspension(s *Shard, c *command.Unsubscribe) command.Result {
	r, at := command.Result{Code: command.OK}, int64(0)
	if c.Step == command.Suspend {
		at = max(c.At, 1)
	}
	for _, filter := range c.Filters {
		i, ok := ss.findSub(filter)
		if !ok {
			continue
		}
		u := ss.subs[i]
		if (u.suspendedAt() == 0) != (at == 0) {
			u.changeSuspension(s, at, c.ShareRoom)
		}
		r.Subs = append(r.Subs, u.command())
	}
	ss.limitWithheld()
	ss.markDirty(s)
	return r
}

func (u *sub) changeSuspension(s *Shard, at int64, room uint16) {
	ss := u.sess
	s.sum.sub(u.hash())
	u.setSuspendedAt(at)
	s.sum.add(u.hash())
	u.store |= subDirty
	ss.subsNew = true
	switch {
	case u.shared && at == 0:
		s.tellShare(u, command.ShareOnline, room)
	case u.shared:
		for _, key := range u.shareKeys() {
			ss.giveBackOf(s, key)
		}
		s.tellShare(u, command.ShareOffline, 0)
	case at != 0 && ss.box != nil:
		ss.setWithheldTo(noSeq)
	}
}

// withheldTo returns the last entry that a connection may have passed over for a suspended subscription, or 0. It is noSeq
// during a suspension. Few sessions have one, so it is no field of session.
func (ss *session) withheldTo() uint64 { return ss.tenant.withheld[ss] }

func (ss *session) setWithheldTo(seq uint64) {
	if ss.tenant.withheld == nil {
		ss.tenant.withheld = make(map[*session]uint64)
	}
	ss.tenant.withheld[ss] = seq
}

// limitWithheld follows each change that can end the last suspension of a subscription that fills the inbox.
func (ss *session) limitWithheld() {
	if ss.withheldTo() == noSeq && !slices.ContainsFunc(ss.subs, func(u *sub) bool { return !u.shared && u.suspendedAt() != 0 }) {
		ss.setWithheldTo(max(1, ss.box.perhapsSent(ss)))
	}
}
