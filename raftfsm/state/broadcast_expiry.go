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

// segmentCost is about the size of the record of a full segment, in bytes.
const segmentCost = 4 << 10

// expires notes the expiry time of an entry, which may be 0.
func (bs *broadcasts) expires(at int64) {
	if at != 0 && (bs.expiry == 0 || at < bs.expiry) {
		bs.expiry = at
	}
}

// expireLogs expires entries of broadcast logs, beginning with the log that has waited longest.
func (s *Shard) expireLogs() {
	if s.logs.expiry == 0 || s.logs.expiry > s.messageNow() {
		return
	}
	s.logs.expiry = 0
	var due []dueEntry // sid is the ID of a log
	for id, l := range s.logs.byID {
		if at := l.NextExpiry(); at != 0 && at <= s.messageNow() {
			due = append(due, dueEntry{at: at, sid: id})
		} else {
			s.logs.expires(at)
		}
	}
	slices.SortFunc(due, dueEntry.compare)
	budget, dirty := s.tickItems*visitsPerTickItem, s.logs.set.DirtySegments()
	for _, d := range due {
		l := s.logs.byID[d.sid]
		for at := l.NextExpiry(); budget > 0 && at != 0 && at <= s.messageNow(); at = l.NextExpiry() {
			pos, e, err := l.Expiring()
			if s.fail(err) {
				return
			}
			budget -= visitsPerEntry + s.expireLogged(l, pos, e)
		}
		s.logs.expires(l.NextExpiry())
	}
	s.dirtyBytes += segmentCost * int64(s.logs.set.DirtySegments()-dirty)
}

// expireLogged does for all sessions that have an entry what onExpiry does for one. It returns the number of
// spans that it has visited. Their order changes no state.
func (s *Shard) expireLogged(l *broadcastLog, pos uint64, e *msglog.Entry) (visits int) {
	var body []byte
	if s.witness.on && l.Held(pos, e) {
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
	s.fail(l.Expire(pos, dropped))
	s.touchLog(l)
	return visits
}
