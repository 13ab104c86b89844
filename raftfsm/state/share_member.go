package state

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// A session that is a member of a share gets the share's messages into its inbox.
// Its shard decides what becomes of them (they are done, or go back), the share's
// shard which member they go to. Each event that it tells a share (see tellShare) is a
// fence, too: it names what the session has, and what arrives later under an older
// fence is not taken.

// maxShareRoom bounds how many messages of a share a member has at a time, unless its gateway
// says what does.
const maxShareRoom = 128

// hold lists which entries of an inbox belong to a share. A share that ended and
// began anew has another number. Shares keep holds short, see maxShareRoom.
type hold struct {
	filter string // the key of the share
	share  uint64
	items  []held // sorted

	// The fields below are stored with inbox.watch.
	options  command.QueueOptions
	declared bool   // the queue decides what happens to an entry that is not finished
	passed   uint64 // the newest entry that the client has answered, if there is a timeout
}

// held is an entry that belongs to a share.
type held struct {
	seq   uint64 // in the inbox
	num   uint64 // in the queue of the share
	since int64  // when its acknowledgement timeout began, or 0
	qos   byte
	// received means that the entry has left the inbox, and that the job awaits an explicit answer.
	received bool
}

func (h *hold) find(seq uint64) (int, bool) {
	if len(h.items) > 0 {
		if i := seq - h.items[0].seq; i < uint64(len(h.items)) && h.items[i].seq == seq {
			return int(i), true // the usual case: the entries are consecutive
		}
	}
	return slices.BinarySearchFunc(h.items, seq, func(it held, v uint64) int { return cmp.Compare(it.seq, v) })
}

// held reports whether an entry belongs to a share.
func (b *inbox) held(seq uint64) bool {
	h, at := b.findHeld(seq)
	return h != nil && !h.items[at].received
}

// findHeld returns the hold that lists a sequence and its place there, or nil.
func (b *inbox) findHeld(seq uint64) (*hold, int) {
	for i := range b.holds {
		if at, ok := b.holds[i].find(seq); ok {
			return &b.holds[i], at
		}
	}
	return nil, 0
}

// hold notes that the newest entry belongs to a share.
func (b *inbox) hold(filter string, share uint64, it held) {
	for i := range b.holds {
		if h := &b.holds[i]; h.share == share && h.filter == filter {
			h.items = append(h.items, it)
			return
		}
	}
	b.holds = append(b.holds, hold{filter: strings.Clone(filter), share: share, items: []held{it}})
}

// dropEmpty forgets shares that nothing is held of any more.
func (b *inbox) dropEmpty() {
	b.holds = slices.DeleteFunc(b.holds, func(h hold) bool { return len(h.items) == 0 })
	if len(b.holds) == 0 {
		b.holds = nil
	}
}

// settlement gathers what a command settles with a share for a member.
type settlement struct {
	member command.SessionKey
	filter string
	share  uint64
	done   rangeSet
	// partition means that filter is the key of a partition other than the home.
	partition bool
	window    uint64 // see spareWindow
}

// settle notes that a member is done with a message of a share.
func (s *Shard) settle(ss *session, h *hold, num uint64) {
	member := ss.key
	// A few are looked at: a Tick that settles for many members may make several of one.
	// The partitions of this member do not count, because their messages alternate in its inbox.
	for i, left := len(s.settles)-1, 8; i >= max(0, len(s.settles)-8-router.MaxPartitions) && left > 0; i-- {
		st := s.settles[i]
		if st.share == h.share && st.filter == h.filter && st.member == member {
			st.done.add(num)
			return
		}
		if !st.partition || st.member != member {
			left--
		}
	}
	_, p := router.CutPartition(h.filter)
	st := &settlement{member: member, filter: h.filter, share: h.share, partition: p.Index > 0, window: ss.spareWindow(s, h)}
	st.done, s.spareRanges = s.spareRanges, nil
	st.done.add(num)
	s.settles = append(s.settles, st)
}

// originateSettles tells the shares, at the end of a command or before a session
// leaves them: what is not done by then goes to others.
func (s *Shard) originateSettles() {
	for _, st := range s.settles {
		c := command.ShareSettle{Filter: st.filter, Member: st.member, Share: st.share, Done: st.done}
		s.encoded = command.AppendShareSettle(s.encoded[:0], &c)
		s.originateCommand(st.member.Tenant, st.filter, bytes.Clone(s.encoded), nil)
		if st.window > 0 {
			s.origins.pending(s.lastOrigin).frees = float32(st.done.size()) / float32(st.window)
		}
		if cap(st.done) <= maxReused {
			s.spareRanges = st.done[:0]
		}
	}
	clear(s.settles)
	s.settles = s.settles[:0]
}

// settleHeld settles an entry that is finished or received, if it belongs to a share that needs no explicit answer.
func (ss *session) settleHeld(s *Shard, seq uint64) {
	switch h, at := ss.box.findHeld(seq); {
	case h == nil:
	case h.options.ExplicitAck && h.items[at].movable() && !planted("puback-finishes-job"):
		h.items[at].received = true
		ss.markDirty(s)
	default:
		ss.settleItem(s, h, at)
	}
}

func (ss *session) settleItem(s *Shard, h *hold, at int) {
	s.settle(ss, h, h.items[at].num)
	if at == 0 {
		h.items = h.items[1:] // the usual case: moving the rest would cost its length
	} else {
		h.items = slices.Delete(h.items, at, at+1)
	}
	if len(h.items) == 0 {
		ss.box.dropEmpty()
	}
	ss.markDirty(s)
}

// giveBack takes the held entries that which names out of the inbox. The event that
// follows tells the share what is left; the rest it gives to others.
func (ss *session) giveBack(s *Shard, which func(h *hold, it held) bool) {
	ss.removeHeld(s, returnUndelivered, which)
}

// removeHeld is giveBack with a reason.
func (ss *session) removeHeld(s *Shard, why returnReason, which func(h *hold, it held) bool) {
	b := ss.box
	if b == nil || len(b.holds) == 0 {
		return
	}
	for i := range b.holds {
		h := &b.holds[i]
		keep := h.items[:0]
		var returned rangeSet
		for _, it := range h.items {
			if !which(h, it) {
				keep = append(keep, it)
				continue
			}
			if it.received {
				s.ledger.entered++ // its PUBACK has counted as its completion
			} else {
				ss.discard(s, it.seq)
			}
			returned.add(it.num)
		}
		h.items = keep
		ss.tellReturned(s, h, returned, why)
	}
	b.dropEmpty()
	ss.rewatch(s)
	if ss.full {
		ss.checkFull(s)
	}
	ss.markDirty(s)
}

// giveBackUnsent gives back what a member without a connection has surely not sent.
// At QoS 0 there is nothing to come back to: it all goes back.
func (ss *session) giveBackUnsent(s *Shard) {
	ss.giveBack(s, func(_ *hold, it held) bool { return it.seq > ss.box.sentTo || it.qos == 0 })
	if ss.box != nil {
		ss.box.unclaimed = 0
	}
	if ss.box == nil || len(ss.box.holds) == 0 {
		ss.returnAt = 0
	}
}

// giveBackLeft gives back, of shares that the session has left, what its last connection has not sent, and
// tells them. They hear of no event of a session that is no member any more, and would wait for it for ever
// (I16).
func (ss *session) giveBackLeft(s *Shard) {
	ss.giveBackTelling(s, func(h *hold, it held) bool {
		return !ss.isMemberOf(h.filter) && (it.seq > ss.box.sentTo || it.qos == 0)
	})
}

// applyGiveBack gives back entries that the rules kept from a client. A share of which the session is still
// an active member gets none: it would hand them to the same member again. A watched queue keeps them as dead letters.
func (s *Shard) applyGiveBack(c *command.GiveBack) command.ResultCode {
	ss, code := s.current(&c.Ref)
	if code != command.OK {
		return code
	}
	if c.TooLarge {
		ss.removeHeld(s, returnTooLarge, func(_ *hold, it held) bool { return rangeSet(c.Seqs).contains(it.seq) })
		return command.OK
	}
	ss.giveBackTelling(s, func(h *hold, it held) bool {
		return (!ss.isMemberOf(h.filter) || ss.isSuspendedIn(h.filter)) && slices.ContainsFunc(c.Seqs, func(r command.Range) bool { return r.From <= it.seq && it.seq <= r.To })
	})
	ss.removeHeld(s, returnDenied, func(h *hold, it held) bool { return h.options.Watched() && rangeSet(c.Seqs).contains(it.seq) })
	return command.OK
}

// giveBackOf gives back what surely was not sent of a share that the session leaves.
// The rest is finished by the session.
func (ss *session) giveBackOf(s *Shard, key string) {
	if ss.box == nil {
		return
	}
	sent := ss.box.perhapsSent(ss)
	ss.giveBack(s, func(h *hold, it held) bool { return h.filter == key && it.seq > sent })
}

// settleAll ends all holds of a session that ends, and tells how many there were.
// Nobody else may get a QoS 2 message that was perhaps sent (v5:MQTT-4.8.2-5): that
// is counted as dropped, or becomes a dead letter. The rest goes to others.
func (ss *session) settleAll(s *Shard) uint64 {
	b := ss.box
	if b == nil || len(b.holds) == 0 {
		return 0
	}
	sent := b.perhapsSent(ss)
	n := uint64(0)
	for i := range b.holds {
		h := &b.holds[i]
		var returned, unconfirmed rangeSet
		for _, it := range h.items {
			switch {
			case it.qos == 2 && it.seq <= sent && h.declared:
				unconfirmed.add(it.num)
			case it.qos == 2 && it.seq <= sent:
				ss.countUncertain(s, it.seq)
				s.settle(ss, h, it.num)
			case planted("share-dead-member"):
				s.settle(ss, h, it.num)
			default:
				returned.add(it.num)
			}
			if it.received {
				s.ledger.entered++
			} else {
				n++
			}
		}
		ss.tellReturned(s, h, returned, returnUndelivered)
		ss.tellReturned(s, h, unconfirmed, returnReason{failure: command.FailedUnconfirmed})
	}
	holds := b.holds
	b.holds, s.witness.settled = nil, holds
	s.originateSettles()
	ss.leaveLeft(s, holds)
	return n
}

// countUncertain counts and records a QoS 2 message that is discarded with the session of its member.
func (ss *session) countUncertain(s *Shard, seq uint64) {
	if s.settings.Guarantees && !planted("drop-uncounted") {
		s.dropped.ShareUncertain++
	}
	ss.witnessEntry(s, FateShareUncertain, seq)
}

// leaveLeft tells the shares that a session left before it ended, and whose messages it had perhaps
// sent and did not finish. No subscription is there whose end would tell them.
func (ss *session) leaveLeft(s *Shard, holds []hold) {
	for i := range holds {
		h := &holds[i]
		if ss.isMemberOf(h.filter) {
			continue
		}
		c := command.ShareMember{Filter: h.filter, Member: ss.key, Event: command.ShareLeave, Epoch: ss.epoch, Share: h.share}
		s.originateCommand(ss.key.Tenant, h.filter, command.AppendShareMember(nil, &c), nil)
	}
}

// tellShare tells a share what happened to its member. room bounds what a member that is connected
// gets at a time; 0 leaves it to the default.
func (s *Shard) tellShare(u *sub, event command.ShareEvent, room uint16) {
	s.tellShareTerms(u, event, room, command.ShareTerms{})
}

// tellShareTerms is tellShare with the terms of a member that joins.
func (s *Shard) tellShareTerms(u *sub, event command.ShareEvent, room uint16, terms command.ShareTerms) {
	ss := u.sess
	c := command.ShareMember{Member: ss.key, Event: event, Epoch: ss.epoch}
	if event == command.ShareJoin || event == command.ShareOnline {
		if room == 0 {
			room = maxShareRoom
		}
		c.Room = u.roomEach(room)
		if o := ss.owner; o != nil && !ss.sleeping() && u.suspendedAt() == 0 { // an awake or suspended member stays offline
			c.Node, c.Incarnation = o.key.node, o.key.incarnation
		}
	}
	if event == command.ShareJoin {
		c.Sub = u.command()
		c.Sub.Filter, c.Sub.Terms = "", terms
	}
	s.tellPartitions(u, &c)
}

// heldOf is what an inbox holds of the youngest share of a filter. An older one is
// gone, and nobody asks for it.
func (b *inbox) heldOf(filter string) (share uint64, held rangeSet) {
	for i := range b.holds {
		h := &b.holds[i]
		if h.filter != filter || h.share < share {
			continue
		}
		share, held = h.share, nil
		for _, it := range h.items {
			held.add(it.num)
		}
	}
	return share, held
}

// tellShares tells all shares of a session that it is connected, or not any more.
func (ss *session) tellShares(s *Shard, event command.ShareEvent, room uint16) {
	for _, u := range ss.subs {
		if u.shared {
			s.tellShare(u, event, room)
		}
	}
}

// applyShareDeliver puts a message of a share into the inbox of a member. For a
// member that left, lost its connection or got a new one, it comes too late: the event
// that raised the fence told the share to give it to somebody else.
func (s *Shard) applyShareDeliver(c *command.ShareDeliver) command.ResultCode {
	if c.Partitions != 0 {
		return s.applyPartitions(c)
	}
	if c.Reconfigure {
		return s.applyReconfigure(c)
	}
	if c.Recall {
		return s.applyRecall(c)
	}
	m := &s.cmd.message
	if err := m.Decode(c.Message); err != nil || len(m.Topic) == 0 || bytes.IndexByte(m.Topic, 0) >= 0 {
		return command.Invalid
	}
	raw, large, ok := s.embody(m, c.Message)
	if !ok {
		return command.BodyGone
	}
	if c.Origin.Shard != 0 && !s.takeOrigin(&c.Origin) {
		return command.Duplicate
	}
	if c.Dead.Reason != 0 {
		s.takeDead(c, m, raw, large)
	} else if ss := s.find(c.Key); ss != nil && ss.owner != nil {
		ss.takeShared(s, c, m, raw, large)
	}
	return command.OK
}

// takeShared queues a message for a connected member. m is the decoded form of raw.
func (ss *session) takeShared(s *Shard, c *command.ShareDeliver, m *command.Message, raw []byte, large *body) {
	u, fence := ss.memberOf(c.Filter)
	if u == nil || fence != c.Fence {
		return
	}
	qos := min(m.QoS, u.bits.qos())
	if c.Options.Watched() {
		qos = min(qos, 1)
	}
	bits := qosBits(qos)
	if m.Retain && u.bits&subRAP != 0 {
		bits |= bitRetain
	}
	var ids *[]uint32
	if u.id != 0 {
		ids = s.matcher.ids(&match{id: u.id})
	}
	expiresAt := int64(0)
	if c.ExpiryMS != 0 && !c.Options.DeadLetterExpired { // only the queue can make a dead letter
		expiresAt = s.messageNow() + int64(min(c.ExpiryMS, 1<<52))
	}
	if m.Job = c.Attempt != 0; c.Options.Watched() {
		m.Attempt, m.Explicit = c.Attempt, c.Options.ExplicitAck
	}
	if u.bits&subIdentify != 0 {
		m.TellUsername = u.bits&subUsername != 0
		raw = identified(m, c)
	} else if m.Job {
		raw = m.Append(make([]byte, 0, m.Size()))
	}
	msg := s.msgs.create(raw, expiresAt, large)
	msg.refs++
	seq := ss.appendEntry(s, msg, bits, ids)
	ss.box.hold(c.Filter, c.Share, held{seq: seq, num: c.Seq, qos: qos})
	ss.watchHold(s, c)
	s.ledger.in++
	// Once a QoS 2 message may have been sent, no other member may get it. The connection must therefore commit an
	// Ack before it sends the message, which a failed node cannot do.
	if qos == 2 && ss.box.unclaimed == 0 && s.settings.Guarantees && !planted("share-assigns-to-suspect") {
		ss.box.unclaimed = seq
	}
	s.msgs.release(msg)
	s.wake(ss)
}

// identified encodes the copy for a member that has asked for ids. A message has no id if its gateway did not
// know of ids, or of the share, yet. Its place in the queue names it then, alike for all members.
func identified(m *command.Message, c *command.ShareDeliver) []byte {
	if m.ID.IsZero() {
		m.ID = m.DeriveID(m.PublishedAt, fold(recordHash(keyShare, []byte(c.Filter)), c.Share), c.Seq)
	}
	m.Identify = true
	return m.Append(make([]byte, 0, m.Size()))
}

// heldReceived is added to the stored QoS of an entry for held.received.
const heldReceived = 4

// putHolds writes what belongs to shares: a count; of each share its filter, number,
// count, and of each entry its distance from the one before, the number in the queue
// and the QoS.
func putHolds(dst []byte, holds []hold) []byte {
	dst = putUvarint(dst, uint64(len(holds)))
	for i := range holds {
		h := &holds[i]
		dst = putUvarint(putBlob(dst, h.filter), h.share)
		dst = putUvarint(dst, uint64(len(h.items)))
		last := uint64(0)
		for _, it := range h.items {
			bits := uint64(it.qos)
			if it.received {
				bits |= heldReceived
			}
			dst = putUvarint(putUvarint(putUvarint(dst, it.seq-last), it.num), bits)
			last = it.seq
		}
	}
	return dst
}

func (r *recordReader) holds() (out []hold) {
	for n := r.uint(); n > 0 && len(r.b) > 0; n-- {
		h := hold{filter: r.string(), share: r.uint()}
		last := uint64(0)
		for m := r.uint(); m > 0 && len(r.b) > 0; m-- {
			last += r.uint()
			num, bits := r.uint(), byte(r.uint())
			h.items = append(h.items, held{seq: last, num: num, qos: bits &^ heldReceived, received: bits&heldReceived != 0})
		}
		out = append(out, h)
	}
	return out
}
