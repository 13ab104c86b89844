package state

import (
	"cmp"
	"slices"
)

// maxSummaries bounds the summaries of a shard to 8 MiB.
const maxSummaries = 1 << 18

// summary is what an Ack needs of a cold entry with an inline message. Without it, every replica reads and hashes the
// message only to delete it. Summaries are a cache of the store that belongs to the apply goroutine.
type summary struct {
	seq, hash uint64
	expiresAt int64
	size      uint32 // 0 once the record has changed
	bits      entryBits
}

func (b *inbox) findSummary(seq uint64) (int, bool) {
	return slices.BinarySearchFunc(b.summaries, seq, func(m summary, seq uint64) int { return cmp.Compare(m.seq, seq) })
}

// summarize remembers a clean entry that is becoming cold.
func (qs *queueStore) summarize(b *inbox, seq uint64, e *entry) {
	if m := e.msg; m != nil && !m.shared && e.ids == nil && qs.summaries < qs.opts.scaled(maxSummaries) {
		b.summaries = append(b.summaries, summary{seq, m.hash, m.expiresAt, uint32(len(m.body)), e.bits & logicalBits})
		qs.summaries++
	}
}

// dropSummary forgets an entry whose record is about to change.
func (qs *queueStore) dropSummary(b *inbox, seq uint64) {
	i, ok := b.findSummary(seq)
	if !ok || b.summaries[i].size == 0 {
		return
	}
	b.summaries[i].size = 0
	if b.staleSummaries++; 2*int(b.staleSummaries) >= len(b.summaries) {
		live := slices.DeleteFunc(b.summaries, func(m summary) bool { return m.size == 0 })
		qs.summaries -= len(b.summaries) - len(live)
		b.summaries, b.staleSummaries = append([]summary(nil), live...), 0 // the copy frees the larger array
	}
}

// prefetchSummaries prefetches the entries in [from, to] up to the first that has no summary, and returns its sequence.
func (qs *queueStore) prefetchSummaries(q *queue, from, to uint64) uint64 {
	i, _ := q.box.findSummary(from)
	for _, m := range q.box.summaries[i:] {
		if m.seq != from || from > to || m.size == 0 {
			break
		}
		qs.cold[coldKey{q.sid, from}] = entryInfo{seq: from, bits: m.bits, size: uint64(m.size), msgHash: m.hash, expiresAt: m.expiresAt}
		from++
	}
	return from
}
