package state_test

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestDedupWindowOutlastsARestore(t *testing.T) {
	r := newStreamRig(t)
	ref := r.createStream("s", command.StreamConfig{Filter: "#", DedupS: 600})
	wall := r.now + 3_600_000 // the cluster was once down for an hour
	r.one(command.OK, toStreams("a", "first", stampedAt(wall), withPublisherID("1")))
	r = r.restoredAt(wall + 10_000)
	r.one(command.OK, toStreams("a", "resent", withPublisherID("1")))
	r.checkStore()
	r.passTime(600_001)
	r.one(command.OK, toStreams("a", "later", withPublisherID("1")))
	r.wantStream(ref, state.StreamPosition{}, 0, "first", "later")
}

func TestDedupIDsCountTowardTheQuotaUntilTheyExpire(t *testing.T) {
	r := newStreamRig(t)
	ref := r.createStream("s", command.StreamConfig{Filter: "#", DedupS: 60})
	r.one(command.OK, toStreams("a", ""))
	for i := range 100 {
		r.one(command.OK, toStreams("a", "", withPublisherID(strconv.Itoa(i))))
	}
	v, _ := r.s.Stream(ref)
	for _, want := range []uint64{8000, 0} {
		r.passTime(40_000)
		if got := r.s.Usage("").InboxBytes - v.Bytes; got != want {
			t.Errorf("the IDs count as %d bytes, want %d", got, want)
		}
		r.checkStore()
		r.restart()
	}
}

// TestDedupAgreesWithAMap repeats IDs around the end of their window, across write-backs, restarts, restores and an upgrade.
func TestDedupAgreesWithAMap(t *testing.T) {
	const windowMS = 5000
	for seed := range uint64(4) {
		rnd, r := rand.New(rand.NewPCG(seed, 0)), newRig(t, optionsAt(25))
		ref := r.createStream("s", command.StreamConfig{Filter: "#", DedupS: windowMS / 1000})
		storedAt, elapsed, want := map[int]int64{}, int64(0), uint64(0)
		for step := range 3000 {
			switch n := rnd.IntN(1000); {
			case step == 500:
				r.upgrade()
			case n < 2 && step > 500:
				r.do(tick)
				r = r.restoredAt(r.now + 3_600_000)
				r.now = r.s.Clock()
			case n < 5: // ends all windows
				r.now, elapsed = r.now+2*windowMS, elapsed+2*windowMS
				r.passTime(0)
			case n < 10: // leaves more expired IDs than a publish removes
				r.now, elapsed = r.now+windowMS-500, elapsed+windowMS-500
			case n < 25:
				r.checkStore()
			case n < 35:
				r.restart()
			case n < 40:
				r.one(command.OK, streamCmd(command.StreamUpdate, "s", command.StreamConfig{ID: 1}))
				r.one(command.OK, streamCmd(command.StreamUpdate, "s", command.StreamConfig{ID: 1, DedupS: windowMS / 1000}))
				clear(storedAt)
			default:
				ms, id := rnd.Int64N(30), rnd.IntN(300)
				r.now, elapsed = r.now+ms, elapsed+ms
				if at, ok := storedAt[id]; !ok || elapsed-at > windowMS {
					storedAt[id], want = elapsed, want+1
				}
				r.one(command.OK, toStreams("a", "", withPublisherID(strconv.Itoa(id))))
				if v, _ := r.s.Stream(ref); v.Messages != want {
					t.Fatalf("seed %d, step %d: the stream has %d messages, want %d", seed, step, v.Messages, want)
				}
			}
		}
		r.passTime(2 * windowMS)
		r.checkStore()
		for _, name := range []string{"message ID", "index of message IDs", "postponement of message IDs"} {
			if n := r.st.Count(state.RecordTypes()[name]); n != 0 {
				t.Errorf("seed %d: %d records of the type %q are left", seed, n, name)
			}
		}
	}
}

func TestCheckFindsAnIDThatIsMissingInTheIndex(t *testing.T) {
	r := newStreamRig(t)
	r.createStream("s", command.StreamConfig{Filter: "#", DedupS: 60})
	r.one(command.OK, toStreams("a", "", withPublisherID("1")))
	r.checkStore()
	b, kind := r.st.NewBatch(), state.RecordTypes()["index of message IDs"][0]
	b.DeleteRange([]byte{kind}, []byte{kind + 1})
	if err := b.Commit(); err != nil {
		t.Fatal(err)
	}
	if _, damage, err := state.CheckStored(r.s.ID(), r.st); err != nil || len(damage) != 1 {
		t.Errorf("the check found %q, %v", damage, err)
	}
}
