package state

import (
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state/internal/msglog"
	"github.com/flotilla-mqtt/flotilla/router"
)

// The bounds of broadcast logs. Beyond each, sessions get entries of their own. All replicas must use the same values.
const (
	maxLogFilters     = 32  // of one log
	maxLogFilterBytes = 256 // of one filter
	maxSpans          = 64  // a session with this many is not attached
)

// Below the feature level levelLogsOnDisk, the logs of a shard take no more than legacyLogEntries entries, because a
// replica may run a version that keeps them all in memory.
const (
	levelLogsOnDisk  = 26
	legacyLogEntries = 1 << 20
)

// broadcastLog queues messages once for all offline sessions that have the same popular subscriptions. While a
// session is attached, the log's subscriptions take the place of its own in the tenant's tries.
type broadcastLog struct {
	*msglog.Log
	tenant *tenant
	key    string   // subs, encoded
	subs   []logSub // sorted by filter
	// attached are the sessions that get new entries, in no defined order. A log that has lost the last one never
	// gets another.
	attached []*session
	// holders has the first sequences of the closed spans of each session, in order.
	holders map[*session][]uint64
	// room is at most what can be appended before an attached queue is half full or full. It is not logical state.
	room msglog.Size

	digest         sum
	loadedSum      uint64 // the checksum in its record, during a load
	dirty, inStore bool

	// Scratch of the publish that is being applied.
	matched  uint64
	match    match
	hits     []string   // the filters that match
	skipping []*session // attached, but excluded from the entry
}

// logSub is a subscription of a log.
type logSub struct {
	log    *broadcastLog
	filter string
	bits   subBits
	id     uint32
}

// broadcasts are all broadcast logs of a shard.
type broadcasts struct {
	set    *msglog.Set
	byID   map[uint64]*broadcastLog
	dirty  []*broadcastLog
	expiry int64 // at or below the earliest expiry of an entry, or 0
	cache  messageCache
	key    []byte        // scratch
	record msglog.Record // scratch of a load
}

func newBroadcasts(store Store) broadcasts {
	return broadcasts{set: msglog.NewSet(segmentSource(store)), byID: make(map[uint64]*broadcastLog)}
}

// attachedTo returns the log to which a session is attached, or nil.
func (q *queue) attachedTo() *broadcastLog {
	if q.box == nil || q.box.logged == nil {
		return nil
	}
	return q.box.logged.log
}

// has reports whether the log subscribes to a filter. l may be nil.
func (l *broadcastLog) has(filter string) bool {
	if l == nil {
		return false
	}
	_, ok := slices.BinarySearchFunc(l.subs, filter, func(u logSub, f string) int { return strings.Compare(u.filter, f) })
	return ok
}

// subOf returns a subscription that the session is known to have.
func (ss *session) subOf(filter string) *sub {
	i, _ := ss.findSub(filter)
	return ss.subs[i]
}

// popular reports whether a subscription belongs in a log while its session is offline.
func (s *Shard) popular(u *sub) bool {
	threshold := s.settings.BroadcastThreshold
	return threshold != 0 && u.bits.qos() > 0 && !u.shared && uint32(u.queueing) >= threshold &&
		len(u.filter) <= maxLogFilterBytes && (!u.sess.separate || s.settings.FeatureLevel >= levelLoggedCopies)
}

// sessionsPerLog is the number of sessions from which a log is worth its cost.
func (s *Shard) sessionsPerLog() int { return int(s.settings.BroadcastThreshold / 4) }

// attach attaches an offline session to the log of its popular subscriptions, if it can.
func (ss *session) attach(s *Shard) {
	if s.settings.BroadcastThreshold == 0 || !s.settings.CountDrops || !ss.durable || ss.full || ss.ended {
		return
	}
	if ss.trimSpans(s); ss.box.logged != nil && len(ss.box.logged.spans) >= maxSpans-1 {
		return
	}
	subs := make([]*sub, 0, maxLogFilters)
	for _, u := range ss.subs {
		if s.popular(u) && len(subs) < maxLogFilters && !u.needsOwnCopy(subs) {
			subs = append(subs, u)
		}
	}
	if len(subs) == 0 {
		return
	}
	l := s.logFor(ss.tenant, subs, s.sessionsPerLog())
	if l == nil && ss.attachedTo() == nil { // its combination is rare, so only the most popular filter gets a log
		subs[0] = slices.MaxFunc(subs, func(a, b *sub) int { return int(a.queueing - b.queueing) })
		l = s.logFor(ss.tenant, subs[:1], s.sessionsPerLog()/2)
	}
	if l == nil || l == ss.attachedTo() {
		return
	}
	ss.detach(s)
	if ss.box.logged == nil {
		ss.box.logged = new(logged)
	}
	q := ss.box.logged
	q.log, q.pos, q.size = l, l.Next(), q.size.Minus(l.Appended())
	l.add(ss)
	for i := range l.subs {
		ss.tenant.stopMatching(ss.subOf(l.subs[i].filter))
	}
	ss.narrowRoom(s)
	ss.markDirty(s)
}

// logFor finds or creates the log of some subscriptions. It returns nil if one of the filters already has a log for
// every perLog of its subscribers.
func (s *Shard) logFor(t *tenant, subs []*sub, perLog int) *broadcastLog {
	key := s.logs.key[:0]
	for _, u := range subs {
		key = putUvarint(putUvarint(putBlob(key, u.filter), uint64(u.bits&(subQoSMask|subRAP))), uint64(u.id))
	}
	s.logs.key = key
	if l := t.logs[string(key)]; l != nil {
		return l
	}
	crowded := func(u *sub) bool { return t.logTrie.Count(u.filter)*perLog >= int(u.queueing) }
	if t.logTrie != nil && slices.ContainsFunc(subs, crowded) {
		return nil
	}
	s.lastSID++
	l := s.openLog(t, s.lastSID, 0, key)
	l.resetRoom()
	s.touchLog(l)
	return l
}

func (s *Shard) openLog(t *tenant, id, next uint64, key []byte) *broadcastLog {
	l := &broadcastLog{Log: s.logs.set.Open(id, next), tenant: t, key: string(key), holders: make(map[*session][]uint64)}
	for r := (recordReader{b: key}); len(r.b) > 0; {
		l.subs = append(l.subs, logSub{log: l, filter: r.string(), bits: subBits(r.uint()), id: r.u32()})
	}
	if s.logs.byID[id] = l; len(s.logs.byID) == 1 {
		s.limitSegmentCache()
	}
	return l
}

// add adds a session to those that are attached. With the first one, the log begins to match publishes.
func (l *broadcastLog) add(ss *session) {
	ss.box.logged.index = len(l.attached)
	if l.attached = append(l.attached, ss); len(l.attached) > 1 {
		return
	}
	t := l.tenant
	if t.logTrie == nil {
		t.logs, t.logTrie = make(map[string]*broadcastLog), router.NewTrie[*logSub]()
	}
	t.logs[l.key] = l
	for i := range l.subs {
		t.logTrie.Set(l.subs[i].filter, l.ID(), &l.subs[i])
	}
}

// remove is the opposite of add.
func (l *broadcastLog) remove(ss *session) {
	i, last := ss.box.logged.index, len(l.attached)-1
	l.attached[i] = l.attached[last]
	l.attached[i].box.logged.index = i
	if l.attached = slices.Delete(l.attached, last, last+1); last > 0 {
		return
	}
	l.attached = nil
	delete(l.tenant.logs, l.key)
	for i := range l.subs {
		l.tenant.logTrie.Delete(l.subs[i].filter, l.ID())
	}
}

// detach makes a session match publishes by itself again. It keeps the messages that it has in the log. A session
// must be detached before it connects, ends or changes its subscriptions, so detach also unpacks it.
func (ss *session) detach(s *Shard) {
	ss.unpack()
	l := ss.attachedTo()
	if l == nil {
		return
	}
	ss.closeSpan(s)
	l.remove(ss)
	q := ss.box.logged
	q.log, q.pos, q.size = nil, 0, q.size.Plus(l.Appended())
	for i := 0; i < len(l.subs) && !ss.moved; i++ {
		u := ss.subOf(l.subs[i].filter)
		ss.tenant.startMatching(u)
	}
	ss.markDirty(s)
	s.deleteIfUnused(l)
	if planted("broadcast-span-short") {
		ss.removeSpans(s, ss.box.next-1, noSeq)
	}
	ss.trimSpans(s)
}

// touchLog updates the digest of a log that has changed, and marks it for the next write-back.
func (s *Shard) touchLog(l *broadcastLog) {
	s.rehashLog(l)
	if !l.dirty {
		l.dirty = true
		s.dirtyBytes += entryCost + int64(len(l.key))
		s.logs.dirty = append(s.logs.dirty, l)
	}
}

func (s *Shard) rehashLog(l *broadcastLog) {
	s.sum.subSum(l.digest)
	l.digest = sum{}
	l.digest.add(fold(fold(fold(stringHash(keyLog, l.key), l.ID()), l.Next()), l.Sum()))
	s.sum.addSum(l.digest)
}

func (s *Shard) deleteIfUnused(l *broadcastLog) {
	if len(l.attached)+len(l.holders) > 0 {
		return
	}
	s.sum.subSum(l.digest)
	delete(s.logs.byID, l.ID())
	if l.dirty = false; l.inStore {
		s.ops.delete(keyU64(nil, keyLog, l.ID()))
	}
}
