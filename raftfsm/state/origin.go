package state

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// originated is a message that this shard originated (a will, a client event, an inbound QoS 2
// message or a relayed one), or a command for another shard (see originCommand).
// It stays until every target has confirmed it.
type originated struct {
	seq      uint64
	key      command.SessionKey
	username string
	msg      *message           // nil for a command without one
	cmd      []byte             // encoded, without message and origin key; nil for a message
	source   *command.OriginKey // of a relayed message that a shard has handed over
	at       int64              // see Originated.At and unconfirmedBytes
	hashed   uint64             // the hash that the digest contains
	flags    command.PublishFlags
	will     bool
	inStore  bool
	done     bool
	frees    float32 // see Originated.Frees
}

// originList holds them by sequence. Entries that are done become nil until they
// reach the front.
type originList struct {
	list []*originated
	live int
	// bytes is about the memory of the messages among them. Commands do not count.
	bytes int64
	// unconfirmed is the size of the messages in commands; see share_pace.go.
	unconfirmed int64
	// partBytes is the size of their payloads in parts, which are only on disk.
	partBytes uint64
	// largeDelayed counts the delayed messages among them that have a payload in parts. For transferCosts, see
	// minTransferCost.
	largeDelayed, transferCosts int64
	// awaited and awaitedLarge count the delayed messages after the sequence overdueTo, without and with such a
	// payload. All three only schedule Ticks, and replicas may differ.
	awaited, awaitedLarge int64
	overdueTo             uint64
	// expiry is at or below the earliest expiry of any of them, 0 for none.
	expiry int64
	// wills has the wills of each client among them.
	wills map[command.SessionKey]pendingWills
	// released are the messages among them that each client has released, and that are to be retained.
	released  map[command.SessionKey][]uint64
	handOvers handOvers
	relays    map[command.SessionKey]pendingRelays // by topic
}

// retains tells whether it is a message that a client has released to be retained.
func (o *originated) retains() bool {
	return !o.will && o.flags&(command.ToRetained|command.Delayed) == command.ToRetained
}

// pendingWills are those of one client: how many, and the last.
type pendingWills struct {
	count int
	last  uint64
}

// originate makes a message of a session one of the shard.
func (s *Shard) originate(ss *session, m *message, isWill bool) {
	s.lastOrigin++
	o := &originated{seq: s.lastOrigin, key: ss.key, username: ss.username, msg: m, flags: command.ToInboxes, will: isWill}
	if decoded, err := command.DecodeMessage(m.body); err == nil {
		o.flags |= s.originFlags(ss.key, &decoded)
	}
	s.addOrigin(o)
}

func (s *Shard) addOrigin(o *originated) {
	if !o.inStore && (o.cmd == nil || o.msg != nil && s.settings.FeatureLevel >= levelPacedShares) {
		o.at = s.messageTime
	}
	if o.msg != nil {
		o.msg.refs++
		s.msgs.holdBody(o.msg.large)
	}
	s.origins.add(o)
	o.hashed = o.hash()
	s.sum.add(o.hashed)
	s.fx.origins = true
}

// flagOrigin adds a flag to a pending message.
func (s *Shard) flagOrigin(o *originated, flag command.PublishFlags) {
	o.flags |= flag
	s.rewriteOrigin(o)
}

// rewriteOrigin updates the digest and the record of an entry that has changed.
func (s *Shard) rewriteOrigin(o *originated) {
	s.sum.sub(o.hashed)
	o.hashed = o.hash()
	s.sum.add(o.hashed)
	if o.inStore {
		s.ops.add(storeOp{key: keyU64(nil, keyOrigin, o.seq), value: o.append(nil)})
	}
}

// fireWill publishes a session's will, once.
func (s *Shard) fireWill(ss *session) {
	w := ss.will
	ss.will = nil
	ss.markDirty(s)
	m, err := command.DecodeMessage(w.body)
	if err != nil || len(m.Topic) == 0 {
		return // the gateway checked it; one that is broken reaches nobody
	}
	body := w.body
	if s.settings.Guarantees && ss.sn != nil { // see stampWill
		body = s.appendWillStamp(slices.Clip(body), &m, ss.epoch)
	}
	if s.settings.WillIDs { // only the shard knows a time on which all leaders that route the will agree
		id := m.DeriveID(s.clock+w.lag, uint64(s.actingID()), s.lastOrigin+1).Append(nil)
		body = slices.Concat(body, id)
	}
	msg := s.msgs.create(body, s.expiryOf(&m), nil)
	msg.settled = s.settings.WillIDs // a write-back would otherwise copy all wills of an outage at once
	msg.refs++
	s.originate(ss, msg, true)
	if planted("will-twice") {
		s.originate(ss, msg, true)
	}
	s.msgs.release(msg)
}

func (l *originList) add(o *originated) {
	l.list = append(l.list, o)
	l.live++
	l.handOvers.add(o)
	l.countRelay(o, 1)
	l.bytes += o.backlogCost()
	l.unconfirmed += o.unconfirmedBytes()
	l.partBytes += o.partBytes()
	l.countDelayed(o, 1)
	if o.will {
		if l.wills == nil {
			l.wills = make(map[command.SessionKey]pendingWills)
		}
		l.wills[o.key] = pendingWills{l.wills[o.key].count + 1, o.seq}
	}
	if o.retains() {
		if l.released == nil {
			l.released = make(map[command.SessionKey][]uint64)
		}
		l.released[o.key] = append(l.released[o.key], o.seq)
	}
	if e := o.expiresAt(); e != 0 && (l.expiry == 0 || e < l.expiry) {
		l.expiry = e
	}
}

// expiresAt is when it is dropped, 0 for never. A command never is: what it carries
// expires where it goes.
func (o *originated) expiresAt() int64 {
	if o.done || o.cmd != nil || o.flags&command.OnlyStreams != 0 {
		return 0
	}
	return o.msg.expiresAt
}

// find is the place of the first entry at or above a sequence. Places hold rising
// sequences, with holes where something is done.
func (l *originList) find(seq uint64) int {
	if len(l.list) == 0 {
		return 0
	}
	if i := seq - l.list[0].seq; i < uint64(len(l.list)) && l.list[i].seq == seq {
		return int(i) // the usual case: no hole precedes it
	}
	i, _ := slices.BinarySearchFunc(l.list, seq, func(o *originated, v uint64) int { return cmp.Compare(o.seq, v) })
	return i
}

// applyOriginDone forgets messages that all targets have confirmed.
func (s *Shard) applyOriginDone(c *command.OriginDone) command.ResultCode {
	waited := s.awaitsConfirmations()
	for _, r := range c.Seqs {
		for i := s.origins.find(r.From); i < len(s.origins.list) && s.origins.list[i].seq <= r.To; i++ {
			s.dropOrigin(s.origins.list[i])
		}
	}
	if s.origins.compact(); waited {
		s.resumeShares()
	}
	return command.OK
}

// dropOrigin takes an entry out; the caller compacts the list.
func (s *Shard) dropOrigin(o *originated) {
	if o.done {
		return
	}
	s.sum.sub(o.hashed)
	s.origins.handOvers.remove(o)
	s.origins.countRelay(o, -1)
	s.origins.bytes -= o.backlogCost()
	s.origins.unconfirmed -= o.unconfirmedBytes()
	s.origins.partBytes -= o.partBytes()
	s.origins.countDelayed(o, -1)
	if o.inStore {
		s.ops.delete(keyU64(s.ops.keySpace(9), keyOrigin, o.seq))
	}
	if o.msg != nil {
		s.msgs.letBody(o.msg.large)
		s.msgs.release(o.msg)
	}
	o.msg, o.cmd, o.done = nil, nil, true
	s.origins.live--
	if o.will {
		s.origins.dropWill(o)
	}
	if o.retains() {
		s.origins.dropReleased(o)
	}
}

func (l *originList) dropReleased(o *originated) {
	if rest := slices.DeleteFunc(l.released[o.key], func(seq uint64) bool { return seq == o.seq }); len(rest) > 0 {
		l.released[o.key] = rest
	} else {
		delete(l.released, o.key)
	}
}

// dropWill forgets a will that is done. Its client has another one on its way only if it was lost twice in a
// moment.
func (l *originList) dropWill(o *originated) {
	w := l.wills[o.key]
	if w.count--; w.count == 0 {
		delete(l.wills, o.key)
		return
	}
	for i := len(l.list) - 1; w.last == o.seq && i >= 0; i-- {
		if p := l.list[i]; p.will && !p.done && p.key == o.key {
			w.last = p.seq
		}
	}
	l.wills[o.key] = w
}

// compact removes what is done from the front, and from the middle when it is
// worth it.
func (l *originList) compact() {
	i := 0
	for i < len(l.list) && l.list[i].done {
		i++
	}
	if i > 0 {
		l.list = dropFront(l.list, i)
	}
	if len(l.list) > 2*l.live+32 {
		l.list = slices.DeleteFunc(l.list, func(o *originated) bool { return o.done })
	}
	if l.live == 0 {
		l.expiry = 0
	}
}

// expireOrigins drops what nobody may get any more.
func (s *Shard) expireOrigins(limit int) {
	l := &s.origins
	if l.expiry == 0 || l.expiry > s.messageNow() {
		return
	}
	l.expiry = 0
	n := 0
	for _, o := range l.list {
		switch at := o.expiresAt(); {
		case at == 0:
		case at <= s.messageNow() && n < limit:
			n++
			s.dropped.OriginExpired++
			s.witnessOrigin(o)
			if s.outlivesExpiry(o) {
				s.flagOrigin(o, command.OnlyStreams)
			} else {
				s.dropOrigin(o)
			}
		case l.expiry == 0 || at < l.expiry:
			l.expiry = at
		}
	}
	l.compact()
}

func (o *originated) hash() uint64 {
	h := fold(keyOrigin, o.seq)
	if o.msg != nil {
		h = fold(h, o.msg.hash)
	}
	if o.cmd != nil {
		h = fold(h, recordHash(keyOrigin, o.cmd))
	}
	if o.unconfirmedBytes() > 0 {
		h = fold(h, uint64(o.at))
	}
	if o.source != nil {
		h = fold(fold(h, uint64(o.source.Shard)), o.source.Seq)
	}
	h = fold(h, uint64(o.flags))
	if o.will {
		h = fold(h, 1)
	}
	h = fold(h, stringHash(keySession, o.username))
	h = fold(h, stringHash(keySession, o.key.Tenant))
	return fold(h, stringHash(keySession, o.key.ClientID))
}

// Bits in the record of an originated entry, beside those of PublishFlags.
const (
	originCommand = 1 << 16 // the command follows the user name
	originMessage = 1 << 17 // it carries a message
	originSource  = 1 << 18 // the shard and sequence number of the source follow the user name
	originAt      = 1 << 22 // the message time of its creation follows the source; from format 17
)

// append writes the record: flags, will, expiry, tenant, client id (or filter), user
// name, the source, the time and the command if it has them, and the message up to the end.
func (o *originated) append(dst []byte) []byte {
	flags := uint64(o.flags)
	var expiresAt int64
	if o.source != nil {
		flags |= originSource
	}
	if o.at != 0 {
		flags |= originAt
	}
	if o.cmd != nil {
		flags |= originCommand
	}
	if o.msg != nil {
		expiresAt = o.msg.expiresAt
		if o.cmd != nil {
			flags |= originMessage
		}
	}
	dst = putFlag(putUvarint(dst, flags), o.will)
	dst = putUvarint(dst, uint64(expiresAt))
	dst = putBlob(putBlob(putBlob(dst, o.key.Tenant), o.key.ClientID), o.username)
	if o.source != nil {
		dst = putUvarint(putUvarint(dst, uint64(o.source.Shard)), o.source.Seq)
	}
	if o.at != 0 {
		dst = putUvarint(dst, uint64(o.at))
	}
	if o.cmd != nil {
		dst = putBlob(dst, o.cmd)
	}
	if o.msg != nil {
		dst = append(dst, o.msg.body...)
	}
	return dst
}

func (s *Shard) loadOrigin(k, v []byte) error {
	if len(k) != 9 {
		return fmt.Errorf("key of %d bytes: %w", len(k), ErrCorrupt)
	}
	r := recordReader{b: v}
	flags := r.uint()
	o := &originated{seq: beUint64(k[1:]), flags: command.PublishFlags(flags &^ (originCommand | originMessage | originSource | originAt))}
	o.will, o.inStore = r.flag(), true
	expiresAt := r.int()
	o.key = command.SessionKey{Tenant: r.string(), ClientID: r.string()}
	o.username = r.string()
	if flags&originSource != 0 {
		o.source = &command.OriginKey{Shard: r.u32(), Seq: r.uint()}
	}
	if flags&originAt != 0 {
		o.at = r.int()
	}
	if flags&originCommand != 0 {
		o.cmd = slices.Clone(r.blob())
	}
	if flags&originCommand == 0 || flags&originMessage != 0 {
		o.msg = s.msgs.load(slices.Clone(r.rest()), expiresAt)
		if o.msg.large = s.msgs.bodyOf(o.msg.body); o.msg.large != nil {
			o.msg.large.refs-- // it is counted in the store
		}
	}
	s.addOrigin(o)
	return r.err("originated message")
}

// source remembers which originated messages of another shard (or this one) were
// applied here: all below low, and those in applied.
type source struct {
	shard   uint32
	low     uint64
	applied rangeSet
	dirty   bool
}

// takeOrigin claims an origin key; false if it was applied before (I2, I15).
func (s *Shard) takeOrigin(k *command.OriginKey) bool {
	src := s.sources[k.Shard]
	if src == nil {
		src = &source{shard: k.Shard}
		s.sources[k.Shard] = src
	}
	if k.Low > src.low {
		src.low = k.Low
		src.applied.dropBelow(k.Low)
		src.dirty = true
	}
	if !planted("origin-key-forgotten") && (k.Seq < src.low || !src.applied.add(k.Seq)) {
		return false
	}
	src.dirty = true
	return true
}

func (src *source) append(dst []byte) []byte {
	return putRanges(putUvarint(dst, src.low), src.applied)
}

func (src *source) read(v []byte) error {
	r := recordReader{b: v}
	src.low, src.applied = r.uint(), r.ranges()
	return r.err("source")
}
