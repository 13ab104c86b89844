package state

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// mapStore is a Store that counts its reads. Its batches take effect at once.
type mapStore struct {
	records map[string][]byte
	reads   int
	err     error
}

func (m *mapStore) Get(k []byte) ([]byte, error) {
	m.reads++
	if v, ok := m.records[string(k)]; ok {
		return slices.Clone(v), m.err
	}
	return nil, ErrNotFound
}

func (m *mapStore) Iterate(lo, hi []byte, fn func(k, v []byte) bool) error {
	m.reads++
	for _, k := range slices.Sorted(maps.Keys(m.records)) {
		if m.err != nil || k >= string(lo) && (hi == nil || k < string(hi)) && !fn([]byte(k), m.records[k]) {
			break
		}
	}
	return m.err
}

func (m *mapStore) DeleteRange(lo, hi []byte) {
	maps.DeleteFunc(m.records, func(k string, _ []byte) bool { return k >= string(lo) && k < string(hi) })
}

func (m *mapStore) NewBatch() Batch { return m }
func (m *mapStore) Set(k, v []byte) { m.records[string(k)] = slices.Clone(v) }
func (m *mapStore) Delete(k []byte) { delete(m.records, string(k)) }
func (*mapStore) Commit() error     { return nil }
func (*mapStore) Len() int          { return 0 }

// storeRig is a queueStore with one queue, of which a write-back leaves the newest entries in memory.
type storeRig struct {
	queueStore
	disk *mapStore
	q    *queue
}

func newStoreRig(inMemory int) *storeRig {
	disk, ss := &mapStore{records: map[string][]byte{}}, new(session)
	msgs := newMessageStore(&storage{store: disk, opts: Options{HotOffline: inMemory}.withDefaults()}, new(uint64))
	ss.queue = newQueue(ss, sessionTraits, &tenant{}, "c")
	ss.sid, ss.box = 1, newInbox()
	r := &storeRig{queueStore: newQueueStore(&msgs), disk: disk, q: &ss.queue}
	r.byID[1] = r.q
	return r
}

func (r *storeRig) push(expiresAt int64) uint64 {
	return r.append(r.q, r.msgs.create(fmt.Append(nil, r.q.box.next), expiresAt, nil), bitQoS2, &[]uint32{7})
}

func (r *storeRig) writeBack() {
	for _, op := range r.ops.list {
		op.put(r.disk)
	}
	r.ops.reset()
	w := &writer{b: r.disk}
	w.queue(r.q)
	r.clean(w.firstExpiry)
	r.beginEntry()
}

func TestQueueStoreAnswersAlikeFromMemoryAndDisk(t *testing.T) {
	for _, inMemory := range []int{1, 8, 10_000} {
		r, rng := newStoreRig(inMemory), rand.New(rand.NewPCG(1, 2))
		received := map[uint64]bool{} // has all entries
		for step := range 2000 {
			seq := rng.Uint64N(r.q.box.next + 1)
			was, exists := received[seq]
			check := func(what string, got, want any) {
				if got != want || r.fatal != nil {
					t.Fatalf("%d in memory, step %d: %s(%d) = %v, want %v (%v)", inMemory, step, what, seq, got, want, r.fatal)
				}
			}
			next, first := uint64(noSeq), uint64(noSeq)
			for n, done := range received {
				if n >= seq {
					next = min(next, n)
				}
				if n >= seq && !done {
					first = min(first, n)
				}
			}
			check("next", r.next(r.q, seq), next)
			switch rng.IntN(8) {
			case 0, 1:
				received[r.push(0)] = false
			case 2, 3:
				check("remove", r.remove(r.q, seq), exists)
				delete(received, seq)
			case 4:
				if check("receive", r.receive(r.q, seq), exists && !was); exists {
					received[seq] = true
				}
			case 5:
				r.prefetch(r.q, []command.Range{{From: seq, To: seq + rng.Uint64N(50)}})
			case 6:
				r.writeBack()
			case 7:
				r.q.box.resetDrop()
				e, ok := r.first(r.q, seq, noSeq)
				if check("first", cmp.Or(e.seq, noSeq), first); ok {
					m := r.message(r.q, first)
					check("message", string(m.body), fmt.Sprint(first))
					r.msgs.release(m)
				}
			}
			check("count", r.messages, uint64(len(received)))
		}
		for seq := range received {
			r.remove(r.q, seq)
		}
		if r.writeBack(); r.sum != (sum{}) || r.bytes+r.received != 0 || r.msgs.hotBytes != 0 || len(r.disk.records) != 1 {
			t.Errorf("%d in memory: an empty queue has the sum %v, %d bytes and %d records", inMemory, r.sum, r.bytes, len(r.disk.records))
		}
	}
}

func TestQueueStoreReadsAPrefetchedRangeOnce(t *testing.T) {
	r := newStoreRig(1)
	for range 100 {
		if seq := r.push(0); seq%2 == 0 {
			r.remove(r.q, seq)
		}
	}
	r.writeBack()
	r.prefetch(r.q, []command.Range{{From: 1, To: noSeq}})
	for seq := range uint64(101) {
		r.remove(r.q, seq)
	}
	if r.disk.reads != 1 || r.messages != 0 {
		t.Errorf("%d reads, and %d entries are left", r.disk.reads, r.messages)
	}
}

// The entries of a broadcast log are gaps in the inbox. A late Ack closes their span after the prefetch.
func TestQueueStoreReadsNoGapAfterItsPrefetch(t *testing.T) {
	for _, acked := range []command.Range{{From: 2, To: 2}, {From: 3, To: 3}, {From: 3, To: 102}} {
		r := newStoreRig(1)
		r.push(0)
		r.q.box.skip(1)
		r.writeBack()
		r.prefetch(r.q, []command.Range{acked})
		r.q.box.skip(100)
		r.q.box.trim()
		r.disk.reads = 0
		for seq := acked.From; seq <= acked.To; seq++ {
			r.remove(r.q, seq)
		}
		if r.disk.reads != 0 || r.messages != 1 {
			t.Errorf("%v: %d reads, and %d entries are left", acked, r.disk.reads, r.messages)
		}
	}
}

// One log entry can drop a message of every full session for each of its publishes, and a map never shrinks.
func TestQueueStoreKeepsNothingOfDroppedEntries(t *testing.T) {
	r := newStoreRig(1)
	for range 100 {
		r.push(0)
	}
	r.writeBack()
	for range 100 {
		e, _ := r.first(r.q, 0, noSeq)
		r.remove(r.q, e.seq)
	}
	if len(r.cold) != 0 || r.messages != 0 {
		t.Errorf("%d entries are cached, and %d queued", len(r.cold), r.messages)
	}
}

func TestQueueStoreExpiresInOrderAndResumes(t *testing.T) {
	for inMemory := 1; inMemory <= 5; inMemory++ {
		r := newStoreRig(inMemory)
		for _, at := range []int64{30, 99, 10, 40, 20} {
			r.push(at)
		}
		r.writeBack()
		var got []uint64
		var last dueEntry
		for _, room := range []int{1, 1, 3, 5} {
			last = r.expire(last, 50, 2, func(q *queue, seq uint64) int {
				if len(got) == room || !r.remove(q, seq) {
					return 0
				}
				got = append(got, seq)
				return 1
			})
		}
		if !slices.Equal(got, []uint64{3, 5, 1, 4}) || r.nextExpiry() != 99 {
			t.Errorf("%d in memory: expired %v, next at %d", inMemory, got, r.nextExpiry())
		}
	}
}

func TestQueueStoreKeepsTheFirstError(t *testing.T) {
	r, failed := newStoreRig(1), errors.New("read failed")
	for range 3 {
		r.push(0)
	}
	r.writeBack()
	r.disk.err = failed
	removed := r.remove(r.q, 1)
	r.disk.err = nil
	if r.get(r.q, 2); removed || !errors.Is(r.fatal, failed) {
		t.Errorf("removed: %v, error: %v", removed, r.fatal)
	}
}

func TestAKeyWithoutARecordTypeIsFound(t *testing.T) {
	if AuditKeys(&mapStore{records: map[string][]byte{"z1": nil}}) == nil {
		t.Error("the audit accepts a key without a row")
	}
	for i, row := range recordTypes {
		if typeOfRecord([]byte{row.key}) != &recordTypes[i] {
			t.Errorf("%s has the key of an earlier row", row.name)
		}
	}
}
