package state

import (
	"cmp"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// levelLoggedCopies is the feature level from which sessions with command.Connect.SeparateCopies use broadcast logs.
const levelLoggedCopies = 26

// needsOwnCopy reports whether a message can match both u and one of some other subscriptions of its session, and then
// needs two entries. A broadcast log has only one entry for each message, so it cannot take both.
func (u *sub) needsOwnCopy(others []*sub) bool {
	return u.sess.separate && slices.ContainsFunc(others, func(o *sub) bool { return o.id != u.id && router.Overlap(o.filter, u.filter) })
}

// noteOverlap notes a further match of a session with separate copies. Sessions that match once thus cost no sorting.
func (mt *matcher) noteOverlap(u *sub) {
	if m := &mt.list[u.sess.matchPos]; m.only != nil {
		mt.separate, m.only = append(mt.separate, m.only), nil
	}
	mt.separate = append(mt.separate, u)
}

// separateCopies replaces the match of each session with command.Connect.SeparateCopies by one for each Subscription
// Identifier, in ascending order. If one subscription uses the inbox, all copies do, because the gateway then sends none.
func (mt *matcher) separateCopies() {
	slices.SortFunc(mt.separate, func(a, b *sub) int { return cmp.Or(compareSID(a.sess, b.sess), cmp.Compare(a.id, b.id)) })
	at, copies := 0, 0
	for i, u := range mt.separate {
		empty := match{ss: u.sess, queues: mt.list[u.sess.matchPos].queues}
		switch {
		case i == 0 || u.sess != mt.separate[i-1].sess:
			at, copies = int(u.sess.matchPos), 1
			mt.list[at] = empty
		case u.id != mt.separate[i-1].id && copies < command.MaxCopies:
			at, copies = len(mt.list), copies+1
			mt.list = append(mt.list, empty)
		}
		mt.list[at].add(u.bits, u.id)
	}
	mt.separate = slices.Delete(mt.separate, 0, len(mt.separate))
}
