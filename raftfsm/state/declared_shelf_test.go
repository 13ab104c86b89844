package state_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const hourMS = 3_600_000

// shelfRig has a queue with explicit answers, and one worker.
type shelfRig struct {
	*rig
	ref command.SessionRef
}

func newShelfRig(t tester, level uint32, orderKey string) *shelfRig {
	r := newRig(t, optionsAt(level)).withQueue(command.QueueOptions{ExplicitAck: true, OrderKey: orderKey, Prefetch: 100}, nil)
	return &shelfRig{r, r.worker("w")}
}

// add publishes one job for each of n keys. A job's payload is its key.
func (r *shelfRig) add(prefix string, n int) {
	var publishes [][]byte
	for i := range n {
		publishes = append(publishes, toStreams(fmt.Sprint("job/", prefix, i), fmt.Sprint(prefix, i)))
	}
	for part := range slices.Chunk(publishes, 1000) {
		r.do(part...)
	}
}

// work answers jobs until there are no more or it has done so many, and returns their payloads.
func (r *shelfRig) work(most int, verb command.Verb) (payloads []string) {
	for len(payloads) < most {
		r.routeToSelf()
		var answers [][]byte
		for _, d := range fetchAll(r.t, r.s, r.ref, 100) {
			payloads = append(payloads, string(d.Msg.Payload))
			answer := command.Answer{Ref: r.ref, Seq: d.Seq, Verb: verb, DelayMS: hourMS}
			answers = append(answers, ack(r.ref, d.Seq, d.Seq), command.AppendAnswer(nil, &answer))
		}
		if len(answers) == 0 {
			break
		}
		r.do(answers...)
	}
	r.routeToSelf()
	return payloads
}

func (r *shelfRig) wantWork(verb command.Verb, want int) {
	r.t.Helper()
	if got := len(r.work(math.MaxInt, verb)); got != want {
		r.t.Fatalf("the worker gets %d jobs, want %d", got, want)
	}
}

// wantSmallRecord checks what each change of the queue writes and hashes, and what a load keeps in memory.
func (r *shelfRig) wantSmallRecord(most int) {
	r.t.Helper()
	r.checkStore()
	r.reload()
	if record, err := r.st.Get([]byte("H\x00" + jobQueue)); err != nil || len(record) > most {
		r.t.Fatalf("the queue's record has %d bytes, want at most %d (%v)", len(record), most, err)
	}
}

func (r *rig) shelfRecords() (n int) {
	r.writeBack()
	if err := r.st.Iterate([]byte("r"), []byte("s"), func(_, _ []byte) bool { n++; return true }); err != nil {
		r.t.Fatalf("read the store: %v", err)
	}
	return n
}

func TestWaitingRetriesDelayNoOtherJob(t *testing.T) {
	const resting = 10_500
	for _, orderKey := range []string{"", "2"} {
		r := newShelfRig(t, 0, orderKey)
		r.add("bad", resting)
		r.wantWork(command.AnswerRetry, resting)
		r.wantSmallRecord(300)
		r.add("good", 100)
		r.wantWork(command.AnswerDone, 100)
		if d := r.s.Shares("", 1)[0].Declared; d.Retrying != resting {
			t.Fatalf("%d jobs wait for a retry, want %d", d.Retrying, resting)
		}
		r.passTime(hourMS + 100)
		r.wantSmallRecord(32 << 10)
		r.wantWork(command.AnswerRetry, resting)
		if n := r.controlQueue(command.QueueRetryNow); n != resting {
			t.Fatalf("%d delays have ended, want %d", n, resting)
		}
		r.wantSmallRecord(32 << 10)
		r.wantWork(command.AnswerDone, resting)
		if n := r.shelfRecords(); n != 0 {
			t.Fatalf("an empty queue has %d records of retries", n)
		}
	}
}

func TestDueRetriesAndNewKeysTakeTurns(t *testing.T) {
	r := newShelfRig(t, 0, "2")
	r.add("bad", 5000)
	r.wantWork(command.AnswerRetry, 5000)
	r.passTime(hourMS + 100)
	r.add("good", 5000)
	got := strings.Join(r.work(4000, command.AnswerDone), " ")
	if bad, good := strings.Count(got, "bad"), strings.Count(got, "good"); min(bad, good) < 1200 {
		t.Errorf("the worker gets %d retries and %d new jobs", bad, good)
	}
}

func TestUpgradeStartsAQueueThatRetriesHaveStopped(t *testing.T) {
	r := newShelfRig(t, 25, "2")
	r.add("bad", 10_000)
	r.wantWork(command.AnswerRetry, 10_000)
	r.add("bad", 1)
	r.add("good", 100)
	r.wantWork(command.AnswerDone, 0)
	if n := r.shelfRecords(); n != 0 {
		t.Fatalf("feature level 25 has written %d records that it does not know", n)
	}
	r.routed(configureCmd(command.ShardSettings{}))
	r.passTime(1000)
	r.wantWork(command.AnswerDone, 100)
	r.wantSmallRecord(300)
	r.passTime(hourMS)
	r.wantWork(command.AnswerDone, 10_001)
}

func TestWaitingRetriesSurviveSplitAndRestore(t *testing.T) {
	for _, how := range []string{"split", "restore"} {
		r := newShelfRig(t, 0, "2")
		r.add("k", 2)
		r.wantWork(command.AnswerRetry, 2)
		r.routed(toStreams("job/k1", "later"), closedBy(r.ref, "client", 0))
		name := "new"
		if how == "restore" {
			r.rig = r.restoredAt(r.now + 1000)
		} else {
			other := halve(r.rig)
			if name = nameIn(lowerHalf, name); len(r.s.Shares("", 1)) == 0 {
				r.rig, other, name = other, r.rig, nameIn(upperHalf, "new")
			}
			if n := other.shelfRecords(); n != 0 {
				t.Errorf("the other half keeps %d records of retries", n)
			}
		}
		r.checkStore()
		r.ref = r.connect(name)
		r.do(sub(r.ref, filters(1, jobQueue)...))
		r.wantWork(command.AnswerDone, 0)
		r.wantQueued(false, "k01", "k11", "later0")
		r.passTime(hourMS + 100)
		if got := r.work(math.MaxInt, command.AnswerDone); !slices.Equal(got, []string{"k0", "k1", "later"}) {
			t.Errorf("after a %s, the worker gets %q", how, got)
		}
	}
}

func TestDeletedQueueLeavesNoRetries(t *testing.T) {
	r := newShelfRig(t, 0, "2")
	r.add("k", 2)
	r.wantWork(command.AnswerRetry, 2)
	r.routed(command.AppendUnsubscribe(nil, &command.Unsubscribe{Ref: r.ref, Filters: []string{jobQueue}}))
	page, _ := r.s.ReadQueue(state.QueueRef{Key: jobQueue}, 0, 0, 0)
	before := r.shelfRecords()
	r.routed(command.AppendEndShare(nil, &command.EndShare{Filter: jobQueue, Share: page.Inbox}))
	if after := r.shelfRecords(); before == 0 || after != 0 {
		t.Errorf("the queue had %d records of retries, and has left %d", before, after)
	}
}

// newFailedJobRig returns a queue without explicit answers whose job "a" waits for a retry, and a worker.
func newFailedJobRig(t tester) (*rig, command.SessionRef) {
	r := newQueueRig(t, command.QueueOptions{RetryDelayS: 60}, "a")
	ref := r.worker("w")
	r.routed(closedBy(ref, "client", r.wantJobs(ref, "a")))
	ref = r.worker("w")
	r.wantJobs(ref)
	return r, ref
}

func TestTopicWaitsForItsRetryAfterAChangeOfStrategy(t *testing.T) {
	r, ref := newFailedJobRig(t)
	r.routed(configureCmd(command.ShardSettings{ShareStrategy: command.ShareHashTopic}))
	r.submit("b")
	r.wantJobs(ref)
	r.wantKicks(91_000, 0)
	r.wantJobs(ref, "a", "b")
}

func TestClosedPartitionGivesItsMemberTheRetries(t *testing.T) {
	r, ref := newFailedJobRig(t)
	r.routed(command.AppendShareMember(nil, &command.ShareMember{Filter: jobQueue, Event: command.ShareClose}))
	r.submit("b")
	r.wantJobs(ref, "a", "b")
	if n := r.shelfRecords(); n != 0 {
		t.Errorf("a plain shared subscription has %d records of retries", n)
	}
}

func TestChecksFindALostRetry(t *testing.T) {
	r := newShelfRig(t, 0, "2")
	r.add("k", 2)
	r.wantWork(command.AnswerRetry, 2)
	r.checkStore()
	b := r.st.NewBatch()
	b.DeleteRange([]byte("r"), []byte("s"))
	if err := b.Commit(); err != nil {
		t.Fatal(err)
	}
	if _, damage, err := state.CheckStored(r.s.ID(), r.st); err != nil || len(damage) == 0 {
		t.Errorf("a store without its retries has no damage (%v)", err)
	}
	_, want := r.s.Digest()
	if _, have, err := r.s.Verify(); err != nil || have == want {
		t.Errorf("a store without its retries has the same digest (%v)", err)
	}
}

// While few jobs are due, nobody can tell the shelf from the list in the partition's record, which level 25 has.
func TestShelfChangesNoResultAtRandom(t *testing.T) {
	for seed := range uint64(3) {
		o := command.QueueOptions{ExplicitAck: true, OrderKey: "2", Prefetch: 2, AckTimeoutS: 5, DeliveryLimit: 4, RetryDelayS: 4, DeadLetterExpired: true}
		var runs [2]*keyedRun
		for i, level := range []uint32{25, 26} {
			k := &keyedRun{rig: newRig(t, optionsAt(level)).withQueue(o, nil), rng: rand.New(rand.NewPCG(seed, 2)), done: map[string]bool{}}
			k.workers, k.sent, k.inFlight = []command.SessionRef{k.worker("w1"), k.worker("w2")}, make([]uint64, 2), make([][]keyedJob, 2)
			runs[i] = k
		}
		for n := range 600 {
			var seen [2][]any
			for i, k := range runs {
				if k.step(n); n%97 == 0 {
					k.controlQueue(command.QueueRetryNow)
				}
				dead, err := k.s.ReadQueue(state.QueueRef{Key: jobQueue, Dead: true}, 0, 1000, 1<<20)
				seen[i] = []any{*k.s.Shares("", 1)[0].Declared, k.queued(), dead.Entries, err}
			}
			if !reflect.DeepEqual(seen[0], seen[1]) {
				t.Fatalf("seed %d, step %d:\n%+v\n%+v", seed, n, seen[0], seen[1])
			}
		}
	}
}
