package state

import (
	"bytes"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// publishToShares queues a message in every share that matches, and gives it to a
// member if one has room; false if no share matches.
func (s *Shard) publishToShares(t *tenant, m *command.Message, msg *message, room uint64, keepParked bool) bool {
	list := s.shareHits[:0]
	t.shareTrie.Match(m.Topic, func(_ uint64, ss *session) {
		if ss.share.part.Takes(m.Topic) {
			list = append(list, ss)
		}
	})
	slices.SortFunc(list, compareSID) // the trie visits them in no defined order
	s.shareHits = list
	s.witnessMatches(t, len(list), false)
	for _, ss := range list {
		if s.isDuplicate(ss, m) {
			continue
		}
		s.ledger.entered++
		if ss.shareFull() && (s.shedsEvent(ss, m) || !s.makeShareRoom(ss, room, keepParked)) {
			continue
		}
		s.witnessPublish(FateQueued, ss, s.appendEntry(ss, msg, 0, nil))
		s.assign(ss)
		if s.fatal != nil {
			return true
		}
	}
	return len(list) > 0
}

// makeShareRoom follows the overflow policy for a share whose queue is full; false if the message is not to
// be queued. A share cannot end as a session can: what waits longest goes. Nothing is unparked for that: up
// to maxParked messages would be read, and parked again, with each publish.
func (s *Shard) makeShareRoom(ss *session, room uint64, keepParked bool) bool {
	if s.overflowOf(ss) == command.OverflowRefuse {
		return true // see applyOverflowPolicy
	}
	if !keepParked {
		ss.share.unpark(ss.share.members...)
	}
	for n, was := 0, ss.box.bytes; s.mustDropMore(ss, n, was, room) && s.fatal == nil; n++ {
		num, ok := s.longestWaiting(ss)
		if ss.share.options().DeadLetterOverflow {
			if !ok {
				break // the members' windows bound the excess
			}
			s.deadLetter(ss, num, DeadOverflow)
			continue
		}
		s.dropped.InboxFull++
		if !ok { // all that is queued is with members: the new one goes
			s.witnessPublish(FateInboxFull, ss, 0)
			return false
		}
		s.witnessEntry(FateInboxFull, ss, num)
		s.dropWaiting(ss, num)
	}
	return true
}

// assign gives waiting messages to members that have room.
func (s *Shard) assign(ss *session) {
	most := s.tickItems
	s.assignBehind(ss, &most)
}

// assignLeft goes on in shares that had more expired messages in front than were dropped at once. They do not
// wait until Ticks have come to them: what expired earlier elsewhere may be millions.
func (s *Shard) assignLeft() {
	s.skipWork.unfinished = false
	if !s.settings.FewExpired {
		return
	}
	most := s.tickItems
	for _, chunk := range s.shares.chunks {
		for _, ss := range chunk {
			if sh := ss.share; len(sh.ready) > 0 && ss.box.count > sh.assigned+sh.parked {
				s.assignBehind(ss, &most)
			}
		}
	}
}

// assignBehind is assign, and drops at most that many expired messages for it, if the settings say so: a
// million may have expired while the cluster was down, and Ticks have not come to them when the first member
// is back.
func (s *Shard) assignBehind(ss *session, most *int) {
	sh := ss.share
	if sh.queue != nil {
		defer s.planRest(ss)
	}
	if sh.parked > 0 {
		if s.strategyOf(sh) != command.ShareHashTopic && !sh.hasSizeLimit() {
			sh.unpark(sh.members...)
		}
		s.assignParked(ss)
	}
	for len(sh.ready) > 0 && s.fatal == nil {
		s.offerSkipped(ss)
		num, ok := s.nextAssignable(ss)
		if !ok {
			return
		}
		msg := s.queues.message(ss, num)
		if msg == nil {
			return
		}
		if msg.expiresAt != 0 && msg.expiresAt <= s.clock {
			if *most <= 0 && s.settings.FewExpired {
				s.msgs.release(msg)
				return
			}
			*most -= 1 + s.expireWaiting(ss, num)
			s.msgs.release(msg)
			continue
		}
		m := sh.memberForFailed(num)
		if m == nil {
			m = s.chooseMember(sh, msg)
		}
		if m.tooLarge != 0 {
			m, _ = s.fitMember(sh, m, msg)
			s.queues.markDirty(ss) // the sticky member may have changed, even if the message has to wait
		}
		switch {
		case m.pos > 0:
			s.give(ss, m, num, msg)
		case m.node == "" && s.settings.FeatureLevel >= levelShareSkip:
			ok = s.skip(ss, num, msg)
		case sh.mayPark(m):
			sh.park(m, num)
			s.queues.markDirty(ss)
		default:
			ok = false
		}
		s.msgs.release(msg)
		if !ok {
			return
		}
	}
}

// maxParked bounds the messages that wait for one member while others are served.
const maxParked = 4096

// maxParkedOffline replaces maxParked for a message that fits only a disconnected member, which may stay away for
// days. At the bound the whole queue waits, because parked messages are listed in the share's record and are
// read again when the members change. It applies only below levelShareSkip.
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
func (s *Shard) assignParked(ss *session) {
	sh := ss.share
	if s.strategyOf(sh) != command.ShareHashTopic {
		for from, to := sh.nextBySize(); from != nil && s.fatal == nil; from, to = sh.nextBySize() {
			s.giveParked(ss, from, to)
		}
		return
	}
	for _, m := range sh.online {
		for m.pos > 0 && len(m.parked) > 0 && s.fatal == nil {
			s.giveParked(ss, m, m)
		}
	}
}

// giveParked assigns the oldest message that is parked for a member, unless it has expired.
func (s *Shard) giveParked(ss *session, from, to *member) {
	num := from.parked[0].From
	msg := s.queues.message(ss, num)
	if msg == nil {
		return
	}
	if msg.expiresAt != 0 && msg.expiresAt <= s.clock {
		s.expireWaiting(ss, num)
	} else {
		from.parked.remove(num)
		ss.share.parked--
		s.give(ss, to, num, msg)
	}
	s.msgs.release(msg)
}

// nextAssignable is the number of the message that is to be assigned next.
func (s *Shard) nextAssignable(ss *session) (uint64, bool) {
	sh, b := ss.share, ss.box
	if num, ok := sh.firstReturned(); ok {
		return num, true
	}
	if b.count == sh.assigned+sh.parked {
		return 0, false
	}
	e, ok := s.queues.first(ss, max(sh.cursor, b.dropFrom), noSeq)
	if ok {
		b.dropFrom = e.seq // what was dropped before it is not looked at again
	}
	return e.seq, ok
}

// longestWaiting is the oldest message that no member has, parked or not.
func (s *Shard) longestWaiting(ss *session) (num uint64, ok bool) {
	sh := ss.share
	num, ok = s.nextSkipped(ss, 0)
	if len(sh.back) > 0 && (!ok || sh.back[0].From < num) {
		num, ok = sh.back[0].From, true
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
	return s.nextAssignable(ss)
}

// chooseMember is who gets a message. Somebody is ready; that it is this one holds
// for all strategies but ShareHashTopic.
func (s *Shard) chooseMember(sh *share, msg *message) *member {
	switch s.strategyOf(sh) {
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
func (s *Shard) give(ss *session, m *member, num uint64, msg *message) {
	sh := ss.share
	sh.pass(num)
	sh.turn++
	m.turn = sh.turn
	m.assigned.add(num)
	m.count++
	sh.assigned++
	s.ledger.out++
	sh.ready.update(m, m.ready())
	d := command.ShareDeliver{Key: command.SessionKey{Tenant: ss.key.Tenant, ClientID: m.client}, Filter: ss.key.ClientID, Share: ss.sid, Seq: num, Fence: m.fence}
	if q := sh.queue; q != nil {
		d.Options, d.Suspect = q.QueueOptions, q.suspects.contains(num)
	}
	s.encoded = command.AppendShareDeliver(s.encoded[:0], &d)
	s.originateCommand(ss.key.Tenant, m.client, bytes.Clone(s.encoded), msg)
	s.queues.markDirty(ss)
}

// readyHeap holds the members that have room, the one that was served longest ago
// first. Turns are given once, so that the order is the same everywhere.
type readyHeap = indexedHeap[*member, byTurn]

type byTurn struct{}

func (byTurn) less(a, b *member) bool  { return a.turn < b.turn }
func (byTurn) position(m *member) *int { return &m.pos }
