package state

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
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
	ss.markDirty(s)
	return r
}

func (u *sub) changeSuspension(s *Shard, at int64, room uint16) {
	ss := u.sess
	u.noteWithheld()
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
	}
}

// withholding says that a connection may have passed over the entries of a filter, up to a sequence.
type withholding struct {
	filter string
	to     uint64
}

// minWithholdings is how many ended suspensions a session remembers even if it has fewer subscriptions.
const minWithholdings = 64

// withheld returns the suspensions that have ended since an acknowledgement last emptied the inbox. Few sessions have
// one, so it is no field of session.
func (ss *session) withheld() []withholding { return ss.tenant.withheld[ss] }

func (ss *session) setWithheld(list []withholding) {
	if ss.tenant.withheld == nil {
		ss.tenant.withheld = make(map[*session][]withholding)
	}
	ss.tenant.withheld[ss] = list
}

// noteWithheld precedes each change that can end the suspension of a subscription.
func (u *sub) noteWithheld() {
	ss := u.sess
	if u.shared || u.suspendedAt() == 0 || ss.box == nil || ss.box.size().Count == 0 {
		return
	}
	list := slices.DeleteFunc(ss.withheld(), func(w withholding) bool { return w.filter == u.filter })
	if len(list) >= max(len(ss.subs), minWithholdings) {
		list = slices.Delete(list, 0, 1)
	}
	ss.setWithheld(append(list, withholding{u.filter, ss.box.perhapsSent(ss)}))
}

// forgetWithheld follows an acknowledgement.
func (ss *session) forgetWithheld(s *Shard) {
	if len(ss.withheld()) > 0 && ss.box.size().Count == 0 {
		delete(ss.tenant.withheld, ss)
		ss.markDirty(s)
	}
}

// withholdings returns a copy of withheld, and adds the suspended subscriptions that fill the inbox.
func (ss *session) withholdings() []withholding {
	list := slices.Clone(ss.withheld())
	if len(ss.tenant.suspended) == 0 {
		return list
	}
	for _, u := range ss.subs {
		if !u.shared && u.suspendedAt() != 0 {
			list = append(list, withholding{u.filter, noSeq})
		}
	}
	return list
}

// mayBeWithheld reports whether a connection may have passed over an entry for a suspended subscription.
func (f *fetch) mayBeWithheld(d *Delivery) bool {
	covers := func(w withholding) bool { return d.Seq <= w.to && router.Matches(w.filter, d.Msg.Topic) }
	return d.Share == "" && slices.ContainsFunc(f.withheld, covers)
}
