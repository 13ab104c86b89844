package session

import (
	"errors"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session/internal/qos"
)

// The messages of a suspended subscription stay in the inbox, in their order. The pump passes over them without an
// acknowledgement, so the client's other messages go on. See DESIGN.md.

// suspensions has the suspended subscriptions of a connection, which are not among Conn.filters. Conn.mu guards it.
type suspensions struct {
	subs    map[string]*command.Subscription
	filters *router.Trie[struct{}] // of those that fill the inbox
	timer   *time.Timer            // see scheduleLapseLocked
	kept    keptEntries
}

// keptEntries describes the entries that the pump has passed over.
type keptEntries struct {
	first, last uint64 // 0 if there are none
	floor       uint64 // all other entries below it are finished
	qos2        bool   // one of them has QoS 2
	overtaken   bool   // a later entry was sent or dropped
	revisit     bool   // a suspension has ended since, or a new subscription may match them
}

// has may be called on nil, like the next three methods.
func (s *suspensions) has(filter string) bool { return s != nil && s.subs[filter] != nil }

func (s *suspensions) stopTimer() {
	if s != nil && s.timer != nil {
		s.timer.Stop()
	}
}

// overtake follows each entry that is not passed over.
func (s *suspensions) overtake() {
	if s != nil && s.kept.first != 0 {
		s.kept.overtaken = true
	}
}

// floorAbove returns the floor from which packet IDs are counted, given that of the inbox.
func (s *suspensions) floorAbove(floor uint64) uint64 {
	if s == nil {
		return floor
	}
	return max(floor, s.kept.floor)
}

func (sc *scheduler) beginSuspension(sub *command.Subscription) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if sc.suspensions == nil {
		sc.suspensions = &suspensions{subs: map[string]*command.Subscription{}, filters: router.NewTrie[struct{}]()}
	}
	if sc.suspensions.subs[sub.Filter] = new(*sub); fillsInbox(sub.Filter) {
		sc.suspensions.filters.Set(sub.Filter, 0, struct{}{})
	}
}

// endSuspension forgets a filter, if it is suspended, and makes the pump judge the kept entries again.
func (sc *scheduler) endSuspension(filter string) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	s := sc.suspensions
	if !s.has(filter) {
		return
	}
	delete(s.subs, filter)
	if _, queues := s.filters.Delete(filter, 0); queues && s.kept.first != 0 {
		s.kept.revisit = true
		sc.wakeLocked()
	}
}

// keptAfterSubscribeLocked makes the pump judge the kept entries again if a new subscription may deliver some of them, because
// they precede its own messages (I4). The pump starts after the SUBACK.
func (sc *scheduler) keptAfterSubscribeLocked(subs []command.Subscription, granted []Granted) {
	s := sc.suspensions
	if s == nil || s.kept.first == 0 {
		return
	}
	sc.inbox.due = true // an entry may have waited for the outcome
	for i := range subs {
		if granted[i].Code > 2 || granted[i].Existed || !fillsInbox(subs[i].Filter) {
			continue
		}
		for filter := range s.subs {
			s.kept.revisit = s.kept.revisit || fillsInbox(filter) && router.Overlap(filter, subs[i].Filter)
		}
	}
}

func fillsInbox(filter string) bool { return !isShare(filter) && !router.IsStream(filter) }

// revisitLocked returns to the first kept entry if that is due, and reports whether the page that the pump has fetched is
// obsolete. A connection sends its entries in ascending order, so it closes if it has already sent a later one.
func (sc *scheduler) revisitLocked() bool {
	s := sc.suspensions
	if s == nil || !s.kept.revisit {
		return false
	}
	if s.kept.overtaken {
		sc.life.closeLocked(causeOf(closeBackend, "the messages of a suspended subscription need a new connection"))
	}
	sc.inbox.cursor, sc.inbox.due, s.kept = s.kept.first, true, keptEntries{}
	return true
}

// matchesSuspendedLocked reports whether a suspended subscription may have queued an entry.
func (sc *scheduler) matchesSuspendedLocked(d *Delivery) (matches bool) {
	if s := sc.suspensions; s != nil && d.State == Queued && !d.Shared && d.Share == "" && !d.Msg.Job && !d.Msg.Command {
		s.filters.Match(d.Msg.Topic, func(uint64, struct{}) { matches = true })
	}
	return matches
}

// isSuspendedLocked reports whether an entry matches a suspended subscription, and no other one can deliver it.
func (sc *scheduler) isSuspendedLocked(d *Delivery, r *enforced) bool {
	return sc.matchesSuspendedLocked(d) && (sc.withheld(r, d.Msg.Topic) || sc.reviewer.matchingFilters(d.Msg.Topic) == 0)
}

// passOverLocked keeps an entry of a suspended subscription in the inbox. It reports whether it has, or else whether the
// entry must wait because of the kept ones. floor is that of the inbox.
func (sc *scheduler) passOverLocked(d *Delivery, floor uint64) (kept, waits bool) {
	if sc.suspensions == nil {
		return false, false
	}
	k, rights := &sc.suspensions.kept, sc.rights.Load()
	switch {
	case d.QoS > 0 && sc.isSuspendedLocked(d, rights):
		if k.last, k.qos2 = d.Seq, k.qos2 || d.QoS == 2; k.first == 0 {
			k.first = d.Seq
		}
		return true, false
	case k.first == 0:
		return false, false
	case d.QoS == 2 && k.qos2 && k.first <= floor && floor <= k.last && d.Seq >= floor+qos.InboxIDs:
		// A kept entry may have this packet ID. A client that still held it would discard that entry as a duplicate (I17).
		return false, true
	}
	// A new subscription or new rights may deliver the kept entries too, which are older.
	return false, sc.matchesSuspendedLocked(d) && (sc.subscribing || !sc.reviewedLocked(rights, false))
}

// mayHoldPacketID reports whether the client may have received an entry and wait for its PUBREL. A job, and an oversized
// entry of a shared subscription, return to their queue instead.
func mayHoldPacketID(d *Delivery, why dropReason) bool {
	return d.QoS == 2 && (d.Withheld || d.Dup && !d.Msg.Job && (!d.Shared || why != dropTooLarge))
}

// releaseDroppedLocked drops a QoS 2 entry whose packet ID the client may hold, as if its PUBREC had come. The PUBREL
// follows the commit, because a later connection must not send the entry again. It returns false if the entry must wait.
func (sc *scheduler) releaseDroppedLocked(o *outgoing, why dropReason, ack *pageAck) bool {
	s := sc.sender
	if s.win.Free() == 0 {
		return false
	}
	pid, err := s.win.Resume(o.entry.Seq)
	if s.packetIDsExhausted = errors.Is(err, qos.ErrSpan); err != nil {
		return false
	}
	ack.Received, ack.releases = append(ack.Received, o.entry.Seq), append(ack.releases, s.rels.Add(release{pid: pid}))
	sc.report.enteredLocked()
	sc.report.finishedLocked(o, why)
	return true
}

// raiseFloor runs on the pump when it has no packet ID for the next entry. Kept entries hold the floor of the inbox down
// although they use no ID, so it reads where the first other entry is. It reports whether the floor has risen.
func (sc *scheduler) raiseFloor() bool {
	sc.mu.Lock()
	s, from := sc.suspensions, uint64(0)
	if s != nil && s.kept.first != 0 {
		from = max(s.kept.floor, 1)
	}
	sc.mu.Unlock()
	if from == 0 {
		return false
	}
	page, memory, err := sc.fetch(pull{cursor: from, msgs: pullMessages, bytes: sc.pageLimit()})
	defer memory.release()
	if err != nil || page.Unanswered {
		return false // the pump tries again after its pause
	}
	sc.mu.Lock()
	defer sc.mu.Unlock()
	floor, rights := min(page.Next, sc.inbox.cursor), sc.rights.Load()
	if oldest, ok := sc.sender.win.Oldest(); ok {
		floor = min(floor, oldest)
	}
	for i := range page.Deliveries {
		if d := &page.Deliveries[i]; !sc.isSuspendedLocked(d, rights) {
			floor = min(floor, d.Seq)
			break
		}
	}
	s.kept.floor = max(from, floor)
	return floor > from
}
