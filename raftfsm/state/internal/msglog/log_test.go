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
	set        *msglog.Set
	log        *msglog.Log
	store      map[uint64][]byte
	entries    []msglog.Entry
	holds      [2][]bool
	swept      map[uint64]int // by message
	reads      int
	prefetches []msglog.Prefetch // planned, but not run yet
	// beforeReturn runs once, between a read of the store and its return.
	beforeReturn func()
}

func newWorld() *world {
	w := &world{store: map[uint64][]byte{}, swept: map[uint64]int{}}
	w.open(0)
	return w
}

func (w *world) open(next uint64) {
	w.set = msglog.NewSet(func(ref msglog.Ref) ([]msglog.Entry, error) {
		w.reads++
		value := w.store[ref.First]
		if fn := w.beforeReturn; fn != nil {
			w.beforeReturn = nil
			fn()
		}
		return ref.Decode(value)
	})
	w.log = w.set.Open(1, next)
}

// check and must stop a test at an error that a healthy store cannot cause.
func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func (w *world) limitCache(t *rapid.T) {
	w.set.LimitCache(rapid.SampledFrom([]int{0, 10 << 10, 1 << 20}).Draw(t, "cache"))
}

// prefetch runs the reads that an earlier call has planned, and plans new ones.
func (w *world) prefetch(t *rapid.T) {
	for _, p := range w.prefetches {
		p.Run()
	}
	w.prefetches, _ = w.log.AppendPrefetches(nil, rapid.Uint64Range(0, w.log.Next()).Draw(t, "from"), w.log.Next(), 200)
}

func (w *world) firstLive(t *rapid.T) {
	from := rapid.Uint64Range(0, w.log.Next()).Draw(t, "from")
	to := rapid.Uint64Range(from, w.log.Next()).Draw(t, "to")
	want := to
	for pos, e := range w.log.Scan(from, to, check) {
		if !e.Expired {
			want = min(want, pos)
		}
	}
	if got := must(w.log.FirstLive(from, to)); got != want {
		t.Fatalf("the first live entry is %d, want %d", got, want)
	}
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
		check(w.log.Append(e, copies))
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
	if got := must(w.log.Release(from, to, false)).Plus(must(w.log.Release(from, to, true))); got != want {
		t.Fatalf("released %v, want %v", got, want)
	}
}

// expire expires the next entry. The second consumer keeps its copy.
func (w *world) expire(t *rapid.T) {
	at := w.log.NextExpiry()
	for i, o := range w.entries {
		if (w.holds[0][i] || w.holds[1][i]) && o.ExpiresAt != 0 && !o.Expired && (at == 0 || o.ExpiresAt < at) {
			t.Fatalf("entry %d expires before %d", i, at)
		}
	}
	if at == 0 {
		return
	}
	pos, e, err := w.log.Expiring()
	if err != nil || e.ExpiresAt != at || e.Expired {
		t.Fatalf("the entry that expires at %d is %+v: %v", at, e, err)
	}
	released := uint64(0)
	if w.holds[0][pos] {
		released = 1
	}
	w.entries[pos].Expired, w.holds[0][pos] = true, false
	check(w.log.Expire(pos, released))
}

func (w *world) flush(deletions int) {
	unused, freed := w.set.Sweep(must(w.set.ReadUnswept(deletions)))
	for _, e := range unused {
		w.swept[e.Message]++
	}
	for seg := range w.set.Dirty {
		w.store[seg.First] = seg.Append(nil)
	}
	for _, seg := range freed {
		delete(w.store, seg.First)
	}
	w.set.Written()
}

// sweep checks that exactly the messages without copies are released, each once.
func (w *world) sweep(t *rapid.T) {
	w.flush(w.set.Unswept())
	for pos, e := range w.entries {
		if held, n := w.holds[0][pos] || w.holds[1][pos], w.swept[e.Message]; n > 1 || held != (n == 0) {
			t.Fatalf("entry %d (held: %v) was swept %d times", pos, held, n)
		}
	}
	for pos, e := range w.log.Scan(0, w.log.Next(), check) {
		if want := w.holds[0][pos] || w.holds[1][pos]; w.log.Held(pos, e) != want {
			t.Fatalf("Held(%d) is not %v", pos, want)
		}
	}
}

func (w *world) eachCopy(fn func(from, to uint64, expired bool) (msglog.Size, error)) {
	for _, holds := range w.holds {
		for pos, held := range holds {
			if held {
				must(fn(uint64(pos), uint64(pos+1), w.entries[pos].Expired))
			}
		}
	}
}

func (w *world) restart(t *rapid.T) {
	w.flush(1)
	sum, entries := w.log.Sum(), w.set.Entries()
	w.open(w.log.Next())
	w.limitCache(t)
	for _, first := range slices.Sorted(maps.Keys(w.store)) {
		seg := msglog.Record{Key: msglog.Key{Log: 1, First: first}}
		check(seg.Decode(w.store[first]))
		w.log.Load(&seg)
	}
	w.eachCopy(w.log.Hold)
	if check(w.log.Loaded()); w.log.Sum() != sum || w.set.Entries() != entries {
		t.Fatalf("loaded %d entries with checksum %x, want %d with %x", w.set.Entries(), w.log.Sum(), entries, sum)
	}
	found := maps.Collect(w.log.Scan(0, w.log.Next(), check))
	for pos := range w.entries {
		if got := found[uint64(pos)]; (w.holds[0][pos] || w.holds[1][pos]) && !cmp.Equal(got, &w.entries[pos]) {
			t.Fatalf("entry %d is %+v, want %+v", pos, got, w.entries[pos])
		}
	}
}

func TestLogAgainstList(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld()
		t.Repeat(map[string]func(*rapid.T){
			"append": w.append, "release": w.release, "expire": w.expire, "restart": w.restart, "sweep": w.sweep,
			"limit cache": w.limitCache, "prefetch": w.prefetch, "first live": w.firstLive,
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
		set := msglog.NewSet(nil)
		log := set.Open(1, 0)
		for range 1000 {
			check(log.Append(msglog.Entry{Bytes: bytes}, 1))
		}
		if must(log.Release(1, 1000, false)); set.Entries() != want {
			t.Errorf("messages of %d bytes: %d entries are kept, want %d", bytes, set.Entries(), want)
		}
	}
}

// storedLog returns a world with a log of one consumer that is only in the store.
func storedLog(entries uint64) *world {
	w := newWorld()
	for pos := range entries {
		check(w.log.Append(msglog.Entry{Message: pos + 1, Bytes: 10}, 1))
	}
	w.flush(0)
	return w
}

func TestWholeSegmentsAreCountedWithoutReads(t *testing.T) {
	w := storedLog(10 * 128)
	held, released := must(w.log.Hold(0, w.log.Next(), false)), must(w.log.Release(0, w.log.Next(), false))
	if first := must(w.log.FirstLive(200, 300)); held.Bytes != 12800 || released != held || first != 200 || w.reads != 0 {
		t.Errorf("held %v, released %v and found entry %d with %d reads", held, released, first, w.reads)
	}
}

// A sweep does not change the checksum of a segment, so an outdated copy would release a message twice.
func TestPrefetchDuringASweepIsNotCached(t *testing.T) {
	w := storedLog(3)
	w.set.LimitCache(1 << 20)
	reads, _ := w.log.AppendPrefetches(nil, 0, 3, 3)
	w.beforeReturn = func() {
		must(w.log.Release(0, 1, false))
		w.flush(1)
	}
	reads[0].Run()
	must(w.log.Release(1, 3, false))
	if w.flush(1); !maps.Equal(w.swept, map[uint64]int{1: 1, 2: 1, 3: 1}) {
		t.Errorf("the messages were released %v times", w.swept)
	}
}

func BenchmarkExpireInLongLog(b *testing.B) {
	log := msglog.NewSet(nil).Open(1, 0)
	add := func() { check(log.Append(msglog.Entry{ExpiresAt: int64(1 + log.Next())}, 1)) }
	for range 1 << 20 {
		add()
	}
	for b.Loop() {
		pos, _, err := log.Expiring()
		check(errors.Join(err, log.Expire(pos, 1)))
		add()
	}
}

func TestTruncatedSegment(t *testing.T) {
	seg := msglog.Record{Entries: []msglog.Entry{{Message: 1, Hash: 1 << 60, IDs: &[]uint32{300}}}}
	record := seg.Append(nil)
	for n := range record {
		if err := seg.Decode(record[:n]); !errors.Is(err, msglog.ErrMalformed) {
			t.Errorf("%d of %d bytes: %v", n, len(record), err)
		}
	}
}
