package state

import (
	"math"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/internal/msglog"
)

// tombstoneCost is the size of a place in the ring of an inbox, in bytes.
const tombstoneCost = 24

// matchLogs runs after the sessions' own subscriptions were matched. It leaves the logs that get the message in
// matcher.logs, and returns how many sessions they queue it for. An attached session for which the log's entry could
// be wrong becomes an ordinary match: one that has another matching subscription, and the publisher (No Local).
func (s *Shard) matchLogs(t *tenant, m *command.Message) (sessions int) {
	mt := &s.matcher
	t.logTrie.Match(m.Topic, func(_ uint64, u *logSub) {
		l := u.log
		if l.matched != mt.round {
			l.matched, l.match, l.hits = mt.round, match{}, l.hits[:0]
			mt.logs = append(mt.logs, l)
			sessions += len(l.attached)
		}
		l.match.add(u.bits, u.id)
		l.hits = append(l.hits, u.filter)
	})
	if sessions == 0 {
		return 0
	}
	mt.routed = true
	if s.settings.BroadcastThreshold == 0 || sessions < s.sessionsPerLog() || s.logsAreFull() {
		for _, l := range mt.logs {
			for _, ss := range l.attached {
				mt.addHits(l, ss)
			}
		}
		mt.logs = slices.Delete(mt.logs, 0, len(mt.logs))
		return 0
	}
	own := len(mt.list)
	if ss := t.session(m.Publisher); ss != nil && ss.matched != mt.round && ss.skipEntry(s) {
		sessions--
	}
	for i := range own {
		if mt.list[i].ss.skipEntry(s) {
			sessions--
		}
	}
	return sessions
}

func (s *Shard) logsAreFull() bool {
	return s.settings.FeatureLevel < levelLogsOnDisk && s.logs.set.Entries() >= legacyLogEntries
}

// addHits matches the subscriptions of an attached session that have matched for its log.
func (mt *matcher) addHits(l *broadcastLog, ss *session) {
	for _, filter := range l.hits {
		mt.add(ss.subOf(filter))
	}
}

// skipEntry reports whether a session is attached to a log that matches, and if so excludes it from the next entry.
func (ss *session) skipEntry(s *Shard) bool {
	l := ss.attachedTo()
	if l == nil || l.matched != s.matcher.round {
		return false
	}
	s.matcher.addHits(l, ss)
	if ss.interruptSpan(s); ss.attachedTo() != nil {
		l.skipping = append(l.skipping, ss)
	}
	return true
}

// appendToLogs queues a message in the logs that matchLogs has found.
func (s *Shard) appendToLogs(m *command.Message, msg *message) {
	mt := &s.matcher
	for _, l := range mt.logs {
		if copies := uint64(len(l.attached) - len(l.skipping)); copies > 0 {
			s.appendToLog(l, m, msg, copies)
		}
		l.skipping = nil
	}
	mt.logs = slices.Delete(mt.logs, 0, len(mt.logs))
}

func (s *Shard) appendToLog(l *broadcastLog, m *command.Message, msg *message, copies uint64) {
	e := msglog.Entry{
		Message: msg.id, Hash: msg.hash, Bytes: msg.size(), ExpiresAt: msg.expiresAt,
		IDs: s.matcher.ids(&l.match), Flags: byte(l.match.bits(m)),
	}
	if msg.large != nil {
		e.Payload = msg.large.id
		s.msgs.holdBody(msg.large)
	}
	if s.fail(l.Append(e, copies)) {
		return
	}
	for _, ss := range l.skipping {
		q := ss.box.logged
		q.pos, q.size = l.Next(), q.size.Minus(e.Size())
		ss.markDirty(s)
	}
	s.logs.cache.hold(msg)
	s.logs.expires(e.ExpiresAt)
	s.touchLog(l)
	s.ledger.entered += copies
	s.queues.countQueued(l.tenant, e.Size().Times(copies))
	// Until the next write-back empties its ring, a dirty session with a hot entry may need a tombstone for this one.
	s.dirtyBytes += entryCost + tombstoneCost*int64(min(len(l.attached), len(s.queues.dirty), s.queues.hotEntries))

	if s.witness.on && s.witness.matches <= witnessFanOut {
		for _, ss := range l.attached {
			if ss.box.logged.pos < l.Next() {
				ss.witnessPublish(s, FateQueued, ss.box.end()-1)
			}
		}
	}
	if l.room.Count > 1 && l.room.Bytes > e.Bytes {
		l.room = l.room.Minus(e.Size())
	} else {
		s.checkAttached(l)
	}
}

// checkAttached compares the queues that got the last entry with their limits, and computes the log's room again.
// Unless a queue has become full it changes no logical state, so replicas may call it for different entries.
func (s *Shard) checkAttached(l *broadcastLog) {
	l.resetRoom()
	for i := len(l.attached) - 1; i >= 0; i-- { // backwards, because a full session is detached
		if ss := l.attached[i]; ss.box.logged.pos < l.Next() {
			ss.checkFull(s)
		} else {
			ss.narrowRoom(s)
		}
	}
}

// resetRoom gives a log unlimited room. narrowRoom must follow for each attached session.
func (l *broadcastLog) resetRoom() {
	l.room = msglog.Size{Count: math.MaxUint64, Bytes: math.MaxUint64}
}

// narrowRoom lowers the room of a session's log, if it has one, to that of the session.
func (q *queue) narrowRoom(s *Shard) {
	l := q.attachedTo()
	if l == nil {
		return
	}
	left := func(have, limit uint64) uint64 {
		if limit == 0 {
			return math.MaxUint64
		}
		if !q.filling {
			limit = limit / 8 * 4 // rounded as in checkFilling, or lower
		}
		return limit - min(have, limit)
	}
	messages, bytes := q.kind.limits(&s.settings)
	size := q.box.counted()
	l.room.Count, l.room.Bytes = min(l.room.Count, left(size.Count, messages)), min(l.room.Bytes, left(size.Bytes, bytes))
}

// subsPerAttempt is how many subscriptions attachMatched visits for each queued message, on average.
const subsPerAttempt = 16

// attachMatched attaches the offline sessions that a publish has matched by a popular subscription of their own.
// They went offline before the filter was popular, or were detached since.
func (s *Shard) attachMatched() {
	mt := &s.matcher
	slices.SortFunc(mt.unattached, compareSID) // the order decides which logs are created
	for _, ss := range slices.Compact(mt.unattached) {
		// An attempt visits all subscriptions and may fail each time, so a session with many makes fewer attempts.
		// One copy of the message can have filled a session, and the next one ended it.
		if !ss.ended && ss.box.end()%uint64(1+len(ss.subs)/subsPerAttempt) == 0 {
			ss.attach(s)
		}
	}
	mt.unattached = slices.Delete(mt.unattached, 0, len(mt.unattached))
}
