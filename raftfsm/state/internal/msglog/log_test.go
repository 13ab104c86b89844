package msglog_test

import (
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state/internal/msglog"
)

// world is a log with its store, and a plain list of the entries that each of two consumers holds.
type world struct {
	set     *msglog.Set
	log     *msglog.Log
	store   map[uint64][]byte
	entries []msglog.Entry
	holds   [2][]bool
	swept   map[uint64]int // by message
}

func (w *world) append(t *rapid.T) {
	e := msglog.Entry{
		Bytes:     rapid.SampledFrom([]uint64{10, 300 << 10, 2 << 20}).Draw(t, "bytes"),
		ExpiresAt: rapid.Int64Range(0, 5).Draw(t, "expiry"), Flags: rapid.Byte().Draw(t, "flags"),
		IDs: rapid.SampledFrom([]*[]uint32{nil, {1, 300}}).Draw(t, "identifiers"),
	}
	copies := rapid.Uint64Range(1, 2).Draw(t, "copies")
	for range rapid.IntRange(1, 70).Draw(t, "entries") {
		e.Message, e.Hash, e.Payload = w.log.Next()+1, ^w.log.Next(), w.log.Next()%2
		w.log.Append(e, copies)
		w.entries = append(w.entries, e)
		w.holds[0], w.holds[1] = append(w.holds[0], true), append(w.holds[1], copies == 2)
	}
}

// release releases a run of copies of one consumer.
func (w *world) release(t *rapid.T) {
	holds := w.holds[rapid.IntRange(0, 1).Draw(t, "consumer")]
	from := rapid.Uint64Range(0, w.log.Next()).Draw(t, "from")
	to, limit := from, rapid.Uint64Range(from, w.log.Next()).Draw(t, "to")
	var want msglog.Size
	for ; to < limit && holds[to]; to++ {
		holds[to], want = false, want.Plus(w.entries[to].Size())
	}
	if got := w.log.Release(from, to, false).Plus(w.log.Release(from, to, true)); got != want {
		t.Fatalf("released %v, want %v", got, want)
	}
}

// expire expires the next entry. The second consumer keeps its copy.
func (w *world) expire(t *rapid.T) {
	pos, e := w.log.NextExpiry()
	for i, o := range w.entries {
		if (w.holds[0][i] || w.holds[1][i]) && o.ExpiresAt != 0 && !o.Expired && (e == nil || o.ExpiresAt < e.ExpiresAt) {
			t.Fatalf("entry %d expires before %v", i, e)
		}
	}
	if e == nil {
		return
	}
	released := uint64(0)
	if w.holds[0][pos] {
		released = 1
	}
	w.entries[pos].Expired, w.holds[0][pos] = true, false
	w.log.Expire(pos, released)
}

func (w *world) flush(deletions int) {
	unused, freed := w.set.Sweep(deletions)
	for _, e := range unused {
		w.swept[e.Message]++
	}
	for _, seg := range w.set.TakeDirty() {
		w.store[seg.First] = seg.Append(nil)
	}
	for _, seg := range freed {
		delete(w.store, seg.First)
	}
}

// sweep checks that exactly the messages without copies are released, each once.
func (w *world) sweep(t *rapid.T) {
	w.flush(w.set.Unswept())
	for pos, e := range w.entries {
		if held, n := w.holds[0][pos] || w.holds[1][pos], w.swept[e.Message]; n > 1 || held != (n == 0) {
			t.Fatalf("entry %d (held: %v) was swept %d times", pos, held, n)
		}
	}
	for pos := range w.log.Scan(0, w.log.Next()) {
		if want := w.holds[0][pos] || w.holds[1][pos]; w.log.Held(pos) != want {
			t.Fatalf("Held(%d) is not %v", pos, want)
		}
	}
}

func (w *world) eachCopy(fn func(from, to uint64, expired bool) msglog.Size) {
	for _, holds := range w.holds {
		for pos, held := range holds {
			if held {
				fn(uint64(pos), uint64(pos+1), w.entries[pos].Expired)
			}
		}
	}
}

func (w *world) restart(t *rapid.T) {
	w.flush(1)
	sum, entries := w.log.Sum(), w.set.Entries()
	w.set = new(msglog.Set)
	w.log = w.set.Open(1, w.log.Next())
	for _, first := range slices.Sorted(maps.Keys(w.store)) {
		seg, err := msglog.DecodeSegment(1, first, w.store[first])
		if err != nil {
			t.Fatal(err)
		}
		w.log.Load(seg)
	}
	w.eachCopy(w.log.Hold)
	if w.log.Loaded(); w.log.Sum() != sum || w.set.Entries() != entries {
		t.Fatalf("loaded %d entries with checksum %x, want %d with %x", w.set.Entries(), w.log.Sum(), entries, sum)
	}
	found := maps.Collect(w.log.Scan(0, w.log.Next()))
	for pos := range w.entries {
		if got := found[uint64(pos)]; (w.holds[0][pos] || w.holds[1][pos]) && !cmp.Equal(got, &w.entries[pos]) {
			t.Fatalf("entry %d is %+v, want %+v", pos, got, w.entries[pos])
		}
	}
}

func TestLogAgainstList(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := &world{set: new(msglog.Set), store: map[uint64][]byte{}, swept: map[uint64]int{}}
		w.log = w.set.Open(1, 0)
		t.Repeat(map[string]func(*rapid.T){
			"append": w.append, "release": w.release, "expire": w.expire, "restart": w.restart, "sweep": w.sweep,
		})
		w.restart(t)
		w.eachCopy(w.log.Release)
		if w.flush(w.set.Unswept()); len(w.store) != 0 || w.set.Entries() != 0 || w.log.Sum() != 0 {
			t.Fatalf("%d records and %d entries are left without copies", len(w.store), w.set.Entries())
		}
	})
}

func TestOneCopyKeepsOneSegment(t *testing.T) {
	for bytes, want := range map[uint64]int{100: 128, 256 << 10: 4, 50 << 20: 1} {
		set := new(msglog.Set)
		log := set.Open(1, 0)
		for range 1000 {
			log.Append(msglog.Entry{Bytes: bytes}, 1)
		}
		if log.Release(1, 1000, false); set.Entries() != want {
			t.Errorf("messages of %d bytes: %d entries are kept, want %d", bytes, set.Entries(), want)
		}
	}
}

func BenchmarkExpireInLongLog(b *testing.B) {
	log := new(msglog.Set).Open(1, 0)
	add := func() { log.Append(msglog.Entry{ExpiresAt: int64(1 + log.Next())}, 1) }
	for range 1 << 20 {
		add()
	}
	for b.Loop() {
		pos, _ := log.NextExpiry()
		log.Expire(pos, 1)
		add()
	}
}

func TestTruncatedSegment(t *testing.T) {
	set := new(msglog.Set)
	set.Open(1, 0).Append(msglog.Entry{Message: 1, Hash: 1 << 60, IDs: &[]uint32{300}}, 1)
	record := set.TakeDirty()[0].Append(nil)
	for n := range record {
		if _, err := msglog.DecodeSegment(1, 0, record[:n]); !errors.Is(err, msglog.ErrMalformed) {
			t.Errorf("%d of %d bytes: %v", n, len(record), err)
		}
	}
}
