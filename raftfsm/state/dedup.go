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

// isRepeated reports whether a partition has stored the topic and ID of a message within the window. If not, it
// remembers them, so the caller must store the message.
func (s *Shard) isRepeated(ss *session, m *command.Message, windowS uint32) bool {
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
	w, oldest := ss.share.window(), s.clock-int64(windowS)*1000
	if at, ok := w.seenAt[id.hash]; ok && at >= oldest {
		return true
	}
	s.storeID(ss, id)
	limit := perPartition(maxDedupIDs, ss.share.part.Count)
	for n := 0; n < maxDrops && (w.list[0].at < oldest || uint64(len(w.list)) > limit); n++ {
		s.forgetOldestID(ss)
	}
	s.updateLife(ss)
	return false
}

// idsEnd returns the end of the window of a partition's oldest ID, or 0 if it has none.
func (ss *session) idsEnd() int64 {
	sh := ss.share
	if sh == nil || sh.dedup == nil {
		return 0
	}
	windowS := sh.options().DedupWindowS
	if sh.stream != nil {
		windowS = sh.stream.DedupS
	}
	return sh.dedup.list[0].at + int64(windowS)*1000
}

// expireIDs forgets up to limit IDs whose window has ended, and returns their number.
func (s *Shard) expireIDs(ss *session, limit int) (n int) {
	for ; n < limit && ss.idsEnd() != 0 && ss.idsEnd() < s.clock; n++ {
		s.forgetOldestID(ss)
	}
	return n
}

// postponeIDs keeps a restore from ending their windows, because no publisher could repeat a message meanwhile.
func (s *Shard) postponeIDs(ss *session, ms int64) {
	if w := ss.share.dedup; w != nil {
		s.forgetIDs(ss)
		for _, id := range w.list {
			s.storeID(ss, seenID{hash: id.hash, at: id.at + ms})
		}
		s.updateLife(ss)
	}
}

func (s *Shard) storeID(ss *session, id seenID) {
	w := ss.share.window()
	s.ops.add(storeOp{key: keyU64s(s.ops.keySpace(17), keyDedup, ss.sid, w.first+uint64(len(w.list))), value: id.record()})
	s.rememberID(ss, id)
}

func (sh *share) window() *dedupWindow {
	if sh.dedup == nil {
		sh.dedup = &dedupWindow{seenAt: make(map[[16]byte]int64)}
	}
	return sh.dedup
}

func (s *Shard) rememberID(ss *session, id seenID) {
	w := ss.share.window()
	w.list, w.seenAt[id.hash] = append(w.list, id), id.at
	ss.tenant.inboxBytes += dedupIDBytes
	w.sum.add(id.digest(ss.sid))
	s.sum.add(id.digest(ss.sid))
}

func (s *Shard) forgetOldestID(ss *session) {
	w := ss.share.dedup
	id := w.list[0]
	if w.seenAt[id.hash] == id.at { // otherwise it was stored again after its window
		delete(w.seenAt, id.hash)
	}
	w.sum.sub(id.digest(ss.sid))
	s.sum.sub(id.digest(ss.sid))
	s.ops.delete(keyU64s(s.ops.keySpace(17), keyDedup, ss.sid, w.first))
	ss.tenant.inboxBytes -= dedupIDBytes
	if w.first, w.list = w.first+1, w.list[1:]; len(w.list) == 0 {
		ss.share.dedup = nil
	}
}

// forgetIDs deletes all IDs that a partition remembers.
func (s *Shard) forgetIDs(ss *session) {
	if ss.share != nil && ss.share.dedup != nil {
		ss.tenant.inboxBytes -= dedupIDBytes * uint64(len(ss.share.dedup.list))
		s.sum.subSum(ss.share.dedup.sum)
		s.ops.add(storeOp{key: keyU64(nil, keyDedup, ss.sid), hi: keyU64(nil, keyDedup, ss.sid+1)})
		ss.share.dedup = nil
	}
}

func (s *Shard) loadID(k, v []byte) error {
	if len(k) != 17 || len(v) < 17 {
		return fmt.Errorf("key of %d bytes with a value of %d: %w", len(k), len(v), ErrCorrupt)
	}
	ss := s.queues.byID[beUint64(k[1:])]
	if ss == nil || ss.share == nil {
		return fmt.Errorf("record belongs to an unknown partition: %w", ErrCorrupt)
	}
	if w := ss.share.window(); len(w.list) == 0 {
		w.first = beUint64(k[9:])
	}
	r := recordReader{b: v[16:]}
	s.rememberID(ss, seenID{hash: [16]byte(v), at: r.int()})
	return r.err("message ID")
}
