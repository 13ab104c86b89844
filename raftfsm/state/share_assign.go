package state

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// publishToShares queues a message in every share that matches, and gives it to a
// member if one has room; false if no share matches.
func (s *Shard) publishToShares(t *tenant, m *command.Message, msg *message, room uint64, keepParked bool) bool {
	list := s.matcher.shares[:0]
	t.shareTrie.Match(m.Topic, func(_ uint64, sh *share) {
		if sh.feed == nil && sh.part.Takes(m.Topic) {
			list = append(list, sh)
		}
	})
	slices.SortFunc(list, byNumber) // the trie visits them in no defined order
	s.matcher.shares = list
	s.witnessMatches(t, len(list), false)
	for _, sh := range list {
		if sh.isDuplicate(s, m) {
			continue
		}
		s.ledger.entered++
		if sh.anyFull() && (s.shedsEvent(sh.refuses(s), m) || !sh.makeRoom(s, room, keepParked)) {
			continue
		}
		sh.witnessPublish(s, FateQueued, sh.add(s, msg, 0, nil))
		sh.assign(s)
		if s.fatal != nil {
			return true
		}
	}
	return len(list) > 0
}

// makeRoom follows the overflow policy for a share whose queue is full; false if the message is not to
// be queued. A share cannot end as a session can: what waits longest goes. Nothing is unparked for that: up
// to maxParked messages would be read, and parked again, with each publish.
func (sh *share) makeRoom(s *Shard, room uint64, keepParked bool) bool {
	if sh.overflow(s) == command.OverflowRefuse {
		return true // see applyOverflowPolicy
	}
	if !keepParked {
		sh.unpark(sh.members...)
	}
	for n, was := 0, sh.box.bytes; sh.mustDropMore(s, n, was, room) && s.fatal == nil; n++ {
		num, ok := sh.longestWaiting(s)
		if sh.options().DeadLetterOverflow {
			if !ok {
				break // the members' windows bound the excess
			}
			sh.deadLetter(s, num, s.deadNote(DeadOverflow, "", ""))
			continue
		}
		s.dropped.InboxFull++
		if !ok { // all that is queued is with members: the new one goes
			sh.witnessPublish(s, FateInboxFull, 0)
			return false
		}
		sh.witnessEntry(s, FateInboxFull, num)
		sh.dropWaiting(s, num)
	}
	return true
}

// assign gives waiting messages to members that have room.
func (sh *share) assign(s *Shard) {
	sh.wakeFeeder(s)
	most := s.tickItems
	sh.assignBehind(s, &most)
}

// assignLeft goes on in shares that had more expired messages in front than were dropped at once. They do not
// wait until Ticks have come to them: what expired earlier elsewhere may be millions.
func (s *Shard) assignLeft() {
	s.skipWork.unfinished = false
	if !s.settings.FewExpired {
		return
	}
	most := s.tickItems
	for sh := range s.shares.all {
		if sh.mayAssignMore() {
			sh.assignBehind(s, &most)
		}
	}
}

func (sh *share) mayAssignMore() bool {
	return len(sh.ready) > 0 && sh.box.count > sh.assigned+sh.parked || sh.hasJobsToLineUp()
}

// assignBehind is assign, and drops at most that many expired messages for it, if the settings say so: a
// million may have expired while the cluster was down, and Ticks have not come to them when the first member
// is back.
func (sh *share) assignBehind(s *Shard, most *int) {
	switch {
	case sh.declared == nil:
		sh.assignWaiting(s, most)
	case sh.declared.ExplicitAck:
		sh.assignExplicit(s, most)
	case sh.declared.isLegacy(s):
		sh.assignWaiting(s, most)
		sh.planRest(s)
	default:
		sh.assignJobs(s, most)
	}
}

func (sh *share) assignWaiting(s *Shard, most *int) {
	if sh.parked > 0 {
		parksLastAttempts := sh.declared != nil && !sh.declared.isLegacy(s)
		if !parksLastAttempts && sh.strategyInForce(s) != command.ShareHashTopic && !sh.hasSizeLimit() {
			sh.unpark(sh.members...)
		}
		sh.assignParked(s)
	}
	for len(sh.ready) > 0 && s.fatal == nil {
		sh.wakeShelved(s)
		sh.offerSkipped(s)
		num, ok := sh.nextAssignable(s)
		if !ok || s.awaitsConfirmations() {
			return
		}
		msg := s.queues.message(&sh.queue, num)
		if msg == nil {
			return
		}
		if msg.expiresAt != 0 && msg.expiresAt <= s.messageNow() {
			if *most <= 0 && s.settings.FewExpired {
				s.msgs.release(msg)
				return
			}
			*most -= 1 + sh.expireWaiting(s, num)
			s.msgs.release(msg)
			continue
		}
		m := sh.memberForFailed(num)
		if m == nil {
			m = sh.chooseMember(s, msg)
		}
		if !m.proven && sh.declared.isLastRetry(num) {
			m = sh.provenMember()
		}
		if m.tooLarge != 0 {
			m, _ = sh.fitMember(s, m, msg)
			sh.markDirty(s) // the sticky member may have changed, even if the message has to wait
		}
		if sh.declared != nil {
			ok = sh.placeJob(s, m, num, msg)
		} else {
			ok = sh.place(s, m, num, msg)
		}
		s.msgs.release(msg)
		if !ok {
			return
		}
	}
}

// place gives a message to the chosen member, or lets it wait for that one. It returns false if the queue must wait.
func (sh *share) place(s *Shard, m *member, num uint64, msg *message) bool {
	switch {
	case m.pos > 0:
		sh.give(s, m, num, msg)
	case m.node == "" && s.skipsOfflineMembers():
		return sh.skip(s, num, msg)
	case sh.mayPark(m):
		sh.park(m, num)
		sh.markDirty(s)
	default:
		return false
	}
	return true
}

// maxParked bounds the messages that wait for one member while others are served.
const maxParked = 4096

// maxParkedOffline replaces maxParked for a message that fits only a disconnected member, which may stay away for
// days. At the bound the whole queue waits, because parked messages are listed in the share's record and are
// read again when the members change. It applies only without skipsOfflineMembers.
const maxParkedOffline = 1 << 17

// mayPark reports whether another message may wait for a member. Messages that wait for disconnected members do
// not count toward maxParked.
func (sh *share) mayPark(m *member) bool {
	switch {
	case sh.parked < maxParked:
		return true
	case m.node == "":
		return sh.parked < maxParkedOffline
	case !sh.hasSizeLimit():
		return false
	}
	var parked uint64
	for _, o := range sh.online {
		parked += o.parked.size()
	}
	return parked < maxParked
}

// pass moves the front of the queue past a waiting message.
func (sh *share) pass(num uint64) {
	if num >= sh.cursor {
		sh.cursor = num + 1
	} else {
		sh.back.remove(num)
	}
}

// park lets a message wait for a member that has no room.
func (sh *share) park(m *member, num uint64) {
	sh.pass(num)
	m.parked.add(num)
	sh.parked++
}

// unpark lets what is parked wait for anybody again.
func (sh *share) unpark(members ...*member) {
	if sh.parked == 0 {
		return
	}
	for _, m := range members {
		for _, r := range m.parked {
			for num := r.From; num <= r.To; num++ {
				sh.back.add(num)
				sh.parked--
			}
		}
		m.parked = nil
	}
}

// assignParked gives members what waits for them.
func (sh *share) assignParked(s *Shard) {
	if sh.strategyInForce(s) != command.ShareHashTopic {
		for from, to := sh.nextBySize(); from != nil && s.fatal == nil; from, to = sh.nextBySize() {
			sh.giveParked(s, from, to)
		}
		return
	}
	for _, m := range sh.online {
		for m.pos > 0 && len(m.parked) > 0 && s.fatal == nil {
			sh.giveParked(s, m, m)
		}
	}
}

// giveParked assigns the oldest message that is parked for a member, unless it has expired.
func (sh *share) giveParked(s *Shard, from, to *member) {
	num := from.parked[0].From
	msg := s.queues.message(&sh.queue, num)
	if msg == nil {
		return
	}
	if msg.expiresAt != 0 && msg.expiresAt <= s.messageNow() {
		sh.expireWaiting(s, num)
	} else {
		from.parked.remove(num)
		sh.parked--
		sh.give(s, to, num, msg)
	}
	s.msgs.release(msg)
}

// nextAssignable is the number of the message that is to be assigned next.
func (sh *share) nextAssignable(s *Shard) (uint64, bool) {
	b := sh.box
	if num, ok := sh.firstReturned(); ok {
		return num, true
	}
	if b.count == sh.assigned+sh.parked || sh.holdsTooManyJobs(s) {
		return 0, false
	}
	return sh.front(s, sh.cursor)
}

// longestWaiting is the oldest message that no member has, parked or not.
func (sh *share) longestWaiting(s *Shard) (num uint64, ok bool) {
	num, ok = sh.nextSkipped(s, 0)
	if len(sh.back) > 0 && (!ok || sh.back[0].From < num) {
		num, ok = sh.back[0].From, true
	}
	if q := sh.declared; q != nil && len(q.resting) > 0 && (!ok || q.resting[0].From < num) {
		num, ok = q.resting[0].From, true
	}
	if oldest := min(sh.oldestInLine(), sh.oldestShelved(s)); oldest != noSeq && (!ok || oldest < num) {
		num, ok = oldest, true
	}
	if sh.parked > 0 {
		for _, m := range sh.members {
			if len(m.parked) > 0 && (!ok || m.parked[0].From < num) {
				num, ok = m.parked[0].From, true
			}
		}
	}
	if ok {
		return num, true
	}
	return sh.nextAssignable(s)
}

// chooseMember is who gets a message. Somebody is ready; that it is this one holds
// for all strategies but ShareHashTopic.
func (sh *share) chooseMember(s *Shard, msg *message) *member {
	switch sh.strategyInForce(s) {
	case command.ShareSticky:
		if at, ok := findMember(sh.online, sh.sticky); ok && sh.online[at].pos > 0 {
			return sh.online[at]
		}
		sh.sticky = sh.ready[0].client
	case command.ShareHashTopic:
		// Waiting for the one that was chosen keeps the order of a topic.
		var d command.Message
		if err := d.Decode(msg.body); err != nil {
			return sh.ready[0]
		}
		return sh.online[xxhash.Sum64(d.Topic)%uint64(len(sh.online))]
	}
	return firstReady(sh.ready)
}

// give assigns a message to a member.
func (sh *share) give(s *Shard, m *member, num uint64, msg *message) {
	sh.pass(num)
	sh.turn++
	m.turn, m.beforeExplicit = sh.turn, false
	m.assigned.add(num)
	m.count++
	sh.assigned++
	s.ledger.out++
	sh.updateReady(m)
	sh.deliver(s, m, num, msg)
}

// deliver sends an assigned message to the shard of its member.
func (sh *share) deliver(s *Shard, m *member, num uint64, msg *message) {
	d := command.ShareDeliver{Key: command.SessionKey{Tenant: sh.key.Tenant, ClientID: m.client}, Filter: sh.key.ClientID, Share: sh.sid, Seq: num, Fence: m.fence}
	if q := sh.declared; q != nil {
		d.Options, d.Suspect = q.ForMember(), q.alone.contains(num) || q.suspects.contains(num)
		if s.marksJobs(d.Options) {
			d.Attempt = q.failedAttempts(num) + 1
		}
	}
	s.encoded = command.AppendShareDeliver(s.encoded[:0], &d)
	s.originateCommand(sh.key.Tenant, m.client, bytes.Clone(s.encoded), msg)
	sh.markDirty(s)
}

// readyHeap holds the members that have room, the one that was served longest ago
// first. Turns are given once, so that the order is the same everywhere.
type readyHeap = indexedHeap[*member, byTurn]

type byTurn struct{}

func (byTurn) less(a, b *member) bool  { return a.turn < b.turn }
func (byTurn) position(m *member) *int { return &m.pos }

// anyFull reports whether a shared queue or its dead letters are at a limit.
func (sh *share) anyFull() bool {
	return sh.full || sh.declared != nil && sh.declared.dead.full
}

// overflow returns what the queue of a share does when it is full.
func (sh *share) overflow(s *Shard) command.Overflow {
	if q := sh.declared; q != nil && q.dead.full {
		return command.OverflowRefuse
	}
	if sh.options().DeadLetterOverflow {
		return command.OverflowDropOldest
	}
	if sh.keepS != 0 {
		return cmp.Or(s.settings.KeptOverflow, command.OverflowRefuse)
	}
	return cmp.Or(s.settings.InboxOverflow, command.OverflowRefuse)
}

// refuses tells whether the queue of a share turns publishes away now.
func (sh *share) refuses(s *Shard) bool {
	return sh.feed == nil && sh.anyFull() && sh.overflow(s) == command.OverflowRefuse
}

// strategyInForce returns the strategy by which a share chooses its members.
func (sh *share) strategyInForce(s *Shard) command.ShareStrategy {
	if sh.options().ExplicitAck { // equally busy workers take turns
		return command.ShareRoundRobin
	}
	return cmp.Or(sh.strategy, s.settings.ShareStrategy, command.ShareRoundRobin)
}
