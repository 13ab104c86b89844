package state

import (
	"crypto/sha256"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// maxDedupIDs is how many IDs a stream or a declared queue remembers. Its partitions divide them evenly.
const maxDedupIDs = 1_000_000

// dedupIDBytes is about the size of one ID in the store. It counts toward the tenant's quota.
const dedupIDBytes = 80

// levelIndexedIDs is the feature level from which new IDs have an index in the store, and so need no memory.
const levelIndexedIDs = 26

// publisherID returns the first user property flotilla-id of a message that is not empty.
func publisherID(m *command.Message) (id []byte) {
	_ = mqtt.ReadProps(m.Props, func(p mqtt.Property) bool { // the gateway has validated them
		if p.ID == mqtt.PropUser && string(p.Key) == "flotilla-id" {
			id = p.Value
		}
		return len(id) == 0
	})
	return id
}

// isRepeated reports whether a partition has stored the topic and ID of a message within the window. If not, it
// remembers them, so the caller must store the message.
func (p *partition) isRepeated(s *Shard, m *command.Message, windowS uint32) bool {
	if windowS == 0 {
		return false
	}
	text := publisherID(m)
	if len(text) == 0 {
		return false
	}
	var buf [128]byte
	full := sha256.Sum256(append(putBlob(buf[:0], m.Topic), text...))
	hash, w, oldest := idHash(full[:]), p.window(), s.clock-int64(windowS)*1000
	if last, ok := w.find(s, hash); ok {
		if last.at+w.postponed >= oldest {
			return true
		}
		w.repeatedBelow = max(w.repeatedBelow, last.number+1)
	}
	p.storeID(s, hash, s.clock)
	limit := perPartition(maxDedupIDs, p.part.Count)
	for n := 0; n < maxDrops && p.dedup != nil && (w.oldestAt() < oldest || w.count() > limit); n++ {
		p.forgetOldestID(s)
	}
	p.schedule(s)
	return false
}

// idsDue returns when a Tick must forget the oldest ID, or 0 if there is none.
func (p *partition) idsDue(windowS uint32) int64 {
	if p.dedup == nil {
		return 0
	}
	return p.dedup.oldestAt() + int64(windowS)*1000 + trimDelay
}

// expireIDs forgets IDs whose window has ended.
func (p *partition) expireIDs(s *Shard, windowS uint32, budget *trimBudget) {
	for ; budget.entries > 0 && p.dedup != nil && p.idsDue(windowS)-trimDelay < s.clock; budget.entries-- {
		p.forgetOldestID(s)
	}
}

// postponeIDs keeps a restore from ending their windows, because no publisher could repeat a message meanwhile.
func (p *partition) postponeIDs(s *Shard, ms int64) {
	w := p.dedup
	if w == nil {
		return
	}
	if s.settings.FeatureLevel < levelIndexedIDs {
		p.forgetIDs(s)
		w.each(s, w.next, func(id seenID) { p.storeID(s, id.hash, id.at+w.postponed+ms) })
	} else { // new records for all IDs might not fit into memory
		s.sum.subSum(w.sum)
		w.sum = sum{}
		w.postpone(s, ms)
		w.each(s, w.next, func(id seenID) { w.sum.add(w.digest(id)) })
		s.sum.addSum(w.sum)
	}
	p.schedule(s)
}

func (p *partition) window() *dedupWindow {
	if p.dedup == nil {
		p.dedup = &dedupWindow{sid: p.sid}
	}
	return p.dedup
}

func (p *partition) storeID(s *Shard, hash idHash, at int64) {
	w := p.window()
	id := seenID{hash: hash, at: at - w.postponed, indexed: s.settings.FeatureLevel >= levelIndexedIDs}
	w.push(s, id)
	p.countID(s, id)
}

// countID adds an ID to the quota, the footprint and the digest.
func (p *partition) countID(s *Shard, id seenID) {
	digest := p.dedup.digest(id)
	if !id.indexed {
		p.dedup.inMemory++
		s.idsInMemory++
	}
	p.tenant.inboxBytes += dedupIDBytes
	p.dedup.sum.add(digest)
	s.sum.add(digest)
}

func (p *partition) forgetOldestID(s *Shard) {
	w := p.dedup
	id := w.pop(s)
	if !id.indexed {
		w.inMemory--
		s.idsInMemory--
	}
	digest := w.digest(id)
	w.sum.sub(digest)
	s.sum.sub(digest)
	p.tenant.inboxBytes -= dedupIDBytes
	if w.count() == 0 {
		w.deletePostponement(s)
		p.dedup = nil
	}
}

// forgetIDs deletes all IDs that a partition remembers.
func (p *partition) forgetIDs(s *Shard) {
	if w := p.dedup; w != nil {
		p.tenant.inboxBytes -= dedupIDBytes * w.count()
		s.idsInMemory -= w.inMemory
		s.sum.subSum(w.sum)
		w.deleteRecords(s)
		p.dedup = nil
	}
}
