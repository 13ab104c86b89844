package state_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// backlogRig returns a shard with a small cache, in which two offline sessions share a log.
func backlogRig(t *testing.T, cache int) (*rig, [2]command.SessionRef) {
	r := newRig(t, state.Options{CacheLimit: func() int { return cache }, Settings: command.ShardSettings{BroadcastThreshold: 1}})
	return r, [2]command.SessionRef{r.park("a", "all"), r.park("b", "all")}
}

// broadcast publishes the numbers in [from, to), and writes them back.
func (r *rig) broadcast(from, to int, edit ...func(*command.Message)) {
	for ; from < to; from += 500 {
		var cmds [][]byte
		for i := from; i < min(from+500, to); i++ {
			cmds = append(cmds, pub("all", fmt.Sprint(i), 1, edit...))
		}
		r.do(cmds...)
		r.writeBack()
	}
}

// drainNumbers reads and acknowledges a queue in pages, and wants the numbers in [from, to).
func (r *rig) drainNumbers(ref command.SessionRef, from, to int) {
	r.t.Helper()
	for more := true; more; {
		page, err := r.s.Peek(ref, 0, 300, 1<<20)
		if err != nil || len(page.Deliveries) == 0 {
			r.t.Fatalf("no message %d: %v", from, err)
		}
		var seqs []uint64
		for _, d := range page.Deliveries {
			if string(d.Msg.Payload) != fmt.Sprint(from) {
				r.t.Fatalf("got %s, want message %d", show(d), from)
			}
			from, seqs = from+1, append(seqs, d.Seq)
		}
		r.one(command.OK, ack(ref, slices.Max(seqs), seqs...))
		more = page.More
	}
	if from != to {
		r.t.Fatalf("the queue ends before message %d, want %d", from, to)
	}
}

func TestBroadcastBacklogIsNotInMemory(t *testing.T) {
	const small, large = 3000, 30_000
	heaps := func(messages int) (bytes [3]int) {
		r, refs := backlogRig(t, 256<<10)
		measure := func() int {
			defer r.restart()
			return heapFreedBy(func() { r.s = nil })
		}
		r.broadcast(0, messages, expiry(1000))
		bytes[0], bytes[1] = measure(), measure()
		r.drainNumbers(refs[0], 0, messages)
		r.writeBack()
		bytes[2] = measure()
		r.drainNumbers(refs[1], 0, messages)
		return bytes
	}
	few, many := heaps(small), heaps(large)
	for i, when := range []string{"published", "loaded", "read by one session"} {
		t.Logf("%s: %d bytes with %d messages, and %d with %d", when, few[i], small, many[i], large)
		if perMessage := float64(many[i]-few[i]) / (large - small); perMessage > 1.5 {
			t.Errorf("%s: each message takes %.1f bytes of memory", when, perMessage)
		}
	}
}

func TestStoredBroadcastsExpire(t *testing.T) {
	r, refs := backlogRig(t, 0)
	r.broadcast(0, 1000, expiry(1))
	r.broadcast(1000, 1300)
	r.do(ack(refs[0], 200)) // a message that may have been sent stays
	r.writeBack()
	r.restart()
	r.now += 2000
	r.do(tick)
	for r.writeBack(); r.s.Sweeping(); {
		r.writeBack()
	}
	r.restart()
	if expired, stored := r.s.Stats().Dropped.Expired, r.st.Count("P"); expired != 800+1000 || stored != 200+300 {
		t.Errorf("%d copies have expired, and %d messages are stored", expired, stored)
	}
	if got := r.fetch(refs[0]); len(got) != 500 || got[199].Seq != 200 || got[200].Seq != 1001 {
		t.Errorf("the session with sent messages has %d left", len(got))
	}
	r.drainNumbers(refs[1], 1000, 1300)
}

func TestBroadcastToTheCachedTailReadsNothing(t *testing.T) {
	r, _ := backlogRig(t, 1<<20)
	r.broadcast(0, 1000)
	before := r.st.Reads()
	if r.broadcast(1000, 1001); r.st.Reads() != before {
		t.Errorf("%d reads of the store", r.st.Reads()-before)
	}
}

func TestSegmentThatChangesAfterTheLoadIsDetected(t *testing.T) {
	r, refs := backlogRig(t, 0)
	r.broadcast(0, 100)
	b := r.st.NewBatch()
	err := r.st.Iterate([]byte("A"), []byte("B"), func(k, v []byte) bool {
		v[3] ^= 1 // in the hash of the first entry
		b.Set(k, v)
		return false
	})
	if err := errors.Join(err, b.Commit()); err != nil {
		t.Fatal(err)
	}
	if _, err := r.s.Peek(refs[0], 0, 10, 1<<20); !errors.Is(err, state.ErrCorrupt) {
		t.Errorf("read: %v", err)
	}
	for backlog := range r.s.Backlogs() {
		if _, err := r.s.QueueHead(backlog.Number, 0); !errors.Is(err, state.ErrCorrupt) {
			t.Errorf("front of the queue: %v", err)
		}
	}
	batch := command.AppendBatch(nil, &command.BatchHeader{}, ack(refs[0], 1, 1))
	if _, _, err := r.s.Apply(r.index+1, command.BuildEntry(nil, &command.Header{Time: r.now}, batch)); !errors.Is(err, state.ErrCorrupt) {
		t.Errorf("acknowledgement: %v", err)
	}
}

// Replicas of level 25 keep all entries in memory, and stop at 2^20.
func TestLogsHaveNoLimitFromLevel26(t *testing.T) {
	const logs = 1 << 10
	set := command.ShardSettings{BroadcastThreshold: 1, FeatureLevel: 25}
	r := newRig(t, state.Options{Settings: set})
	for i := range uint32(logs) {
		ref := r.connect(fmt.Sprint("d", i))
		r.do(sub(ref, command.Subscription{Filter: "all", QoS: 1, ID: i + 1}), disc(ref, command.DisconnectNormal, 0))
	}
	r.do(slices.Repeat([][]byte{pub("all", "x", 1)}, logs+1)...)
	if st := r.s.Stats(); st.BroadcastEntries != 1<<20 || st.InboxMessages != logs*(logs+1) {
		t.Errorf("level 25: %d entries for %d queued messages", st.BroadcastEntries, st.InboxMessages)
	}
	set.FeatureLevel = 26
	r.do(configureCmd(set), pub("all", "x", 1))
	if got := r.s.Stats().BroadcastEntries; got != 1<<20+logs {
		t.Errorf("level 26: %d entries", got)
	}
}

// A disk shortage holds back the topics of what has grown, so a broadcast must not count for each session.
func TestStoragesCountABroadcastOnce(t *testing.T) {
	stored := func(sessions int) (bytes int64) {
		r := newRig(t, state.Options{Settings: command.ShardSettings{BroadcastThreshold: 1, FeatureLevel: 26}})
		for i := range sessions {
			r.park(fmt.Sprint(i), "all")
		}
		r.broadcast(0, 100)
		for st := range r.s.Storages(0) {
			bytes += st.Bytes
		}
		return bytes
	}
	if one, many := stored(1), stored(100); many < one/2 || many > 2*one {
		t.Errorf("the broadcasts take %d bytes for one session, and %d for 100", one, many)
	}
}
