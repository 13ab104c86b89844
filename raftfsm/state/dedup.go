package state

import (
	"crypto/sha256"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// maxDedupIDs is how many IDs a stream or a declared queue remembers. Its partitions divide them evenly.
const maxDedupIDs = 1_000_000

// dedupIDBytes is about the memory of one ID. It counts toward the tenant's quota.
const dedupIDBytes = 80

// dedupWindow has the IDs that a partition has stored recently.
type dedupWindow struct {
	first  uint64 // the number of list[0]
	list   []seenID
	seenAt map[[16]byte]int64
	sum    sum
}

type seenID struct {
	hash [16]byte // of the topic and the ID
	at   int64
}

func (id *seenID) record() []byte {
	return putUvarint(append(make([]byte, 0, 24), id.hash[:]...), uint64(id.at))
}

func (id *seenID) digest(sid uint64) uint64 {
	return fold(fold(recordHash(keyDedup, id.hash[:]), uint64(id.at)), sid)
}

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

// HasPublisherID reports whether a stream or a queue could deduplicate a message.
func HasPublisherID(m *command.Message) bool { return len(publisherID(m)) > 0 }

// Deduplicates reports whether a stream or a declared queue of this shard would remember the ID of a message.
func (s *Shard) Deduplicates(tenant string, m *command.Message) (found bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	t := s.tenants[tenant]
	if t != nil && t.shareTrie != nil && m.QoS > 0 {
		t.shareTrie.Match(m.Topic, func(_ uint64, sh *share) { found = found || sh.declared != nil && sh.declared.DedupWindowS > 0 })
	}
	if t != nil && t.streamTrie != nil {
		t.streamTrie.Match(m.Topic, func(_ uint64, st *streamPartition) { found = found || st.DedupS > 0 })
	}
	return found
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
	hash := sha256.Sum256(append(putBlob(buf[:0], m.Topic), text...))
	id := seenID{hash: [16]byte(hash[:]), at: s.clock}
	w, oldest := p.window(), s.clock-int64(windowS)*1000
	if at, ok := w.seenAt[id.hash]; ok && at >= oldest {
		return true
	}
	p.storeID(s, id)
	limit := perPartition(maxDedupIDs, p.part.Count)
	for n := 0; n < maxDrops && (w.list[0].at < oldest || uint64(len(w.list)) > limit); n++ {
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
	return p.dedup.list[0].at + int64(windowS)*1000 + trimDelay
}

// expireIDs forgets IDs whose window has ended.
func (p *partition) expireIDs(s *Shard, windowS uint32, budget *trimBudget) {
	for ; budget.entries > 0 && p.dedup != nil && p.idsDue(windowS)-trimDelay < s.clock; budget.entries-- {
		p.forgetOldestID(s)
	}
}

// postponeIDs keeps a restore from ending their windows, because no publisher could repeat a message meanwhile.
func (p *partition) postponeIDs(s *Shard, ms int64) {
	if w := p.dedup; w != nil {
		p.forgetIDs(s)
		for _, id := range w.list {
			p.storeID(s, seenID{hash: id.hash, at: id.at + ms})
		}
		p.schedule(s)
	}
}

func (p *partition) storeID(s *Shard, id seenID) {
	w := p.window()
	s.ops.add(storeOp{key: keyU64s(s.ops.keySpace(17), keyDedup, p.sid, w.first+uint64(len(w.list))), value: id.record()})
	p.rememberID(s, id)
}

func (p *partition) window() *dedupWindow {
	if p.dedup == nil {
		p.dedup = &dedupWindow{seenAt: make(map[[16]byte]int64)}
	}
	return p.dedup
}

func (p *partition) rememberID(s *Shard, id seenID) {
	w := p.window()
	w.list, w.seenAt[id.hash] = append(w.list, id), id.at
	p.tenant.inboxBytes += dedupIDBytes
	s.dedupIDs++
	w.sum.add(id.digest(p.sid))
	s.sum.add(id.digest(p.sid))
}

func (p *partition) forgetOldestID(s *Shard) {
	w := p.dedup
	id := w.list[0]
	if w.seenAt[id.hash] == id.at { // otherwise it was stored again after its window
		delete(w.seenAt, id.hash)
	}
	w.sum.sub(id.digest(p.sid))
	s.sum.sub(id.digest(p.sid))
	s.ops.delete(keyU64s(s.ops.keySpace(17), keyDedup, p.sid, w.first))
	p.tenant.inboxBytes -= dedupIDBytes
	s.dedupIDs--
	if w.first, w.list = w.first+1, w.list[1:]; len(w.list) == 0 {
		p.dedup = nil
	}
}

// forgetIDs deletes all IDs that a partition remembers.
func (p *partition) forgetIDs(s *Shard) {
	if p.dedup != nil {
		p.tenant.inboxBytes -= dedupIDBytes * uint64(len(p.dedup.list))
		s.dedupIDs -= len(p.dedup.list)
		s.sum.subSum(p.dedup.sum)
		s.ops.add(storeOp{key: keyU64(nil, keyDedup, p.sid), hi: keyU64(nil, keyDedup, p.sid+1)})
		p.dedup = nil
	}
}

func (s *Shard) loadID(k, v []byte) error {
	if len(k) != 17 || len(v) < 17 {
		return fmt.Errorf("key of %d bytes with a value of %d: %w", len(k), len(v), ErrCorrupt)
	}
	p := ownerOfRecord[interface {
		window() *dedupWindow
		rememberID(*Shard, seenID)
	}](s, k)
	if p == nil {
		return fmt.Errorf("record belongs to an unknown partition: %w", ErrCorrupt)
	}
	if w := p.window(); len(w.list) == 0 {
		w.first = beUint64(k[9:])
	}
	r := recordReader{b: v[16:]}
	p.rememberID(s, seenID{hash: [16]byte(v), at: r.int()})
	return r.err("message ID")
}
