package state

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state/internal/msglog"
)

// visitsPerTickItem is how many sessions a Tick visits for expired log entries in place of one other item. A visit
// reads and writes no record. visitsPerEntry is what finding and marking an entry counts for.
const (
	visitsPerTickItem = 4
	visitsPerEntry    = 16
)

// expires notes the expiry time of an entry, which may be 0.
func (bs *broadcasts) expires(at int64) {
	if at != 0 && (bs.expiry == 0 || at < bs.expiry) {
		bs.expiry = at
	}
}

// nextExpiry returns the time at which the log's next entry expires, or 0.
func (l *broadcastLog) nextExpiry() int64 {
	if _, e := l.NextExpiry(); e != nil {
		return e.ExpiresAt
	}
	return 0
}

// expireLogs expires entries of broadcast logs, beginning with the log that has waited longest.
func (s *Shard) expireLogs() {
	if s.logs.expiry == 0 || s.logs.expiry > s.messageNow() {
		return
	}
	s.logs.expiry = 0
	var due []dueEntry // sid is the ID of a log
	for id, l := range s.logs.byID {
		if at := l.nextExpiry(); at != 0 && at <= s.messageNow() {
			due = append(due, dueEntry{at: at, sid: id})
		} else {
			s.logs.expires(at)
		}
	}
	slices.SortFunc(due, dueEntry.compare)
	budget := s.tickItems * visitsPerTickItem
	for _, d := range due {
		l := s.logs.byID[d.sid]
		for pos, e := l.NextExpiry(); budget > 0 && e != nil && e.ExpiresAt <= s.messageNow(); pos, e = l.NextExpiry() {
			budget -= visitsPerEntry + s.expireLogged(l, pos, e)
		}
		s.logs.expires(l.nextExpiry())
	}
}

// expireLogged does for all sessions that have an entry what onExpiry does for one. It returns the number of
// spans that it has visited. Their order changes no state.
func (s *Shard) expireLogged(l *broadcastLog, pos uint64, e *msglog.Entry) (visits int) {
	var body []byte
	if s.witness.on && l.Held(pos) {
		body = s.loggedForWitness(e)
	}
	var dropped uint64
	visit := func(ss *session, sp span) {
		if visits++; pos < sp.pos || pos >= sp.pos+sp.n {
			return
		}
		q, seq := ss.box.logged, sp.seq+pos-sp.pos
		if seq <= ss.box.perhapsSent(ss) {
			q.kept.add(seq)
			ss.markDirty(s)
			return
		}
		dropped++
		q.size = q.size.Minus(e.Size())
		if ss.watchesDrop(s, seq) {
			s.witnessBody(ss.fate(FateExpired), seq, body)
		}
		if ss.full {
			ss.checkFull(s)
		} else if ss.filling {
			ss.checkFilling(s)
		}
	}
	for _, ss := range l.attached {
		visit(ss, ss.box.openSpan())
	}
	for ss := range l.holders {
		visit(ss, l.spanNear(ss, pos))
	}
	s.dropped.Expired += dropped
	s.queues.countRemoved(l.tenant, e.Size().Times(dropped))
	l.Expire(pos, dropped)
	s.touchLog(l)
	return visits
}
