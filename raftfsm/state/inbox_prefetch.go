package state

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// beginEntry forgets what was read for the previous log entry. A write-back may have outdated it.
func (qs *queueStore) beginEntry() {
	clear(qs.cold)
	clear(qs.prefetched)
	qs.due = dueScan{list: qs.due.list[:0]}
}

// needsPrefetch reports whether any entry may be cold, and whether such an entry may have expired.
func (qs *queueStore) needsPrefetch(now int64) (entries, due bool) {
	return qs.messages > uint64(qs.hotEntries), qs.coldExpiry != 0 && qs.coldExpiry <= now
}

// prefetch reads the entries in some ranges with one scan each. It changes no result of a later call.
func (qs *queueStore) prefetch(q *queue, ranges []command.Range) {
	b := q.box
	for _, r := range ranges {
		if r.From, r.To = max(r.From, b.floor), min(r.To, noSeq-1); r.From > r.To || b.coldLive() == 0 {
			continue
		}
		to := min(r.To, b.hot-1)
		if from := qs.prefetchSummaries(q, r.From, to); from <= to {
			qs.fail(scanStored(qs.store, q.sid, from, to+1, b.dead, func(c entryInfo, _ []byte) bool {
				qs.cold[coldKey{q.sid, c.seq}] = c
				return true
			}))
		}
		// Each gap would cost another read. A span of a broadcast log can still add gaps from b.next on.
		if _, found := qs.cold[coldKey{q.sid, r.From}]; r.From < r.To || !found {
			set := qs.prefetched[q]
			set.cut(r.From, r.To+1)
			qs.prefetched[q] = slices.Insert(set, set.find(r.From), r)
		}
	}
}

// prefetchDue reads the cold entries that expire would visit.
func (qs *queueStore) prefetchDue(after dueEntry, now int64, limit int) {
	qs.due.pos = after
	qs.readDue(now, limit)
}
