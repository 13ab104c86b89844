package lane

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// fakeShard is the far end of a lane: it applies batches as a shard's machine
// does, behind a network that loses batches and answers at random.
type fakeShard struct {
	rng *rand.Rand

	mu      sync.Mutex
	last    uint64
	results map[uint64][]byte
	applied []string // payloads in the order of application
	fail    float64  // probability of each kind of failure
	down    bool
}

func newFakeShard(seed uint64, fail float64) *fakeShard {
	return &fakeShard{rng: rand.New(rand.NewPCG(seed, 1)), results: map[uint64][]byte{}, fail: fail}
}

var errFakeLink = errors.New("fake link broke")

func (s *fakeShard) SendBatch(_ uint32, batch []byte, done func(command.BatchResult, uint64, error)) {
	s.mu.Lock()
	if s.down || s.rng.Float64() < s.fail { // lost on the way there
		s.mu.Unlock()
		time.AfterFunc(time.Millisecond, func() { done(command.BatchResult{}, 0, errFakeLink) })
		return
	}
	res := s.applyLocked(batch)
	lost := s.rng.Float64() < s.fail // lost on the way back
	s.mu.Unlock()
	time.AfterFunc(time.Millisecond, func() {
		if lost {
			done(command.BatchResult{}, 0, errFakeLink)
			return
		}
		done(res, res.Seq, nil)
	})
}

func (s *fakeShard) applyLocked(raw []byte) command.BatchResult {
	b, err := command.DecodeBatch(raw)
	if err != nil {
		panic(err)
	}
	res := command.BatchResult{Node: b.Node, Incarnation: b.Incarnation, Seq: b.Seq, Code: command.OK}
	switch {
	case b.Seq <= s.last:
		res.Results = s.results[b.Seq]
		return res
	case b.Seq > s.last+1:
		res.Code = command.Gap
		return res
	}
	s.last = b.Seq
	var w command.ResultWriter
	it := b.Commands()
	for {
		var c command.Command
		ok, err := it.Next(&c)
		if err != nil {
			panic(err)
		}
		if !ok {
			break
		}
		if c.Kind == command.KindPublish {
			var p command.Publish
			if err := p.Decode(c.Payload); err != nil {
				panic(err)
			}
			s.applied = append(s.applied, string(p.Message))
		}
		w.Code(command.OK)
	}
	s.results[b.Seq] = w.Bytes()
	res.Results = s.results[b.Seq]
	return res
}

func publishOf(text string) func([]byte) []byte {
	return func(dst []byte) []byte {
		return command.AppendPublish(dst, &command.Publish{Message: []byte(text), Flags: command.ToInboxes})
	}
}

// runLane is a lane that runs under an incarnation, until stop returns.
func runLane(t *testing.T, far Sender, giveUp time.Duration) (l *Lane, ctx context.Context, stop func()) {
	l = New(1, "n1", far, SealBatch, giveUp, NewMetrics(nil))
	l.Reset(7, nil)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { l.Run(ctx) })
	return l, ctx, func() { cancel(); wg.Wait() }
}

// TestLaneAppliesEachCommandOnceInOrder_I2_I4 sends commands through a lane whose batches and answers
// are lost at random: each command is applied once, in order, and each caller hears of it once.
func TestLaneAppliesEachCommandOnceInOrder_I2_I4(t *testing.T) {
	for seed := uint64(1); seed <= 20; seed++ {
		synctest.Test(t, func(t *testing.T) {
			shard := newFakeShard(seed, 0.2)
			l, ctx, stop := runLane(t, shard, time.Hour)

			const total = 500
			var mu sync.Mutex
			calls := make([]int, total)
			var failures []error
			for i := range total {
				err := l.Add(ctx, publishOf(fmt.Sprint(i)), func(res command.Result, _ uint64, err error) {
					mu.Lock()
					defer mu.Unlock()
					calls[i]++
					if err != nil || res.Code != command.OK {
						failures = append(failures, fmt.Errorf("command %d: %v %v", i, res.Code, err))
					}
				})
				if err != nil {
					t.Fatal(err)
				}
				if i%7 == 0 {
					time.Sleep(time.Millisecond) // fake time: lets batches of all sizes form
				}
			}
			time.Sleep(time.Minute)
			synctest.Wait()
			stop()
			if len(failures) > 0 {
				t.Fatalf("seed %d: %d failures, first: %v", seed, len(failures), failures[0])
			}
			for i, n := range calls {
				if n != 1 {
					t.Fatalf("seed %d: caller %d was called %d times", seed, i, n)
				}
			}
			if len(shard.applied) != total {
				t.Fatalf("seed %d: %d commands applied, want %d", seed, len(shard.applied), total)
			}
			for i, got := range shard.applied {
				if got != fmt.Sprint(i) {
					t.Fatalf("seed %d: position %d holds command %s", seed, i, got)
				}
			}
		})
	}
}

// TestLaneGivesUp_I26: without a leader a caller hears within the limit, once,
// and the lane goes on by itself when the leader is back.
func TestLaneGivesUp_I26(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shard := newFakeShard(1, 0)
		shard.down = true
		l, ctx, stop := runLane(t, shard, 6*time.Second)

		start := time.Now()
		var heard time.Duration
		var got error
		undone := 0
		_ = l.AddLate(ctx, publishOf("a"), func(_ command.Result, _ uint64, err error) { heard, got = time.Since(start), err },
			func(command.Result, uint64, error) { undone++ })
		time.Sleep(10 * time.Second)
		synctest.Wait()
		if !errors.Is(got, local.ErrNoLeader) || heard < 6*time.Second || heard > 7*time.Second {
			t.Fatalf("caller heard %v after %v, want ErrNoLeader after 6 to 7 s", got, heard)
		}
		shard.mu.Lock()
		shard.down = false
		shard.mu.Unlock()
		ok := false
		_ = l.Add(ctx, publishOf("b"), func(_ command.Result, _ uint64, err error) { ok = err == nil })
		time.Sleep(time.Second)
		synctest.Wait()
		if !ok {
			t.Fatal("the lane did not go on after the leader came back")
		}
		if undone != 1 {
			t.Fatalf("an outcome that came late was told %d times, want once", undone)
		}
		stop()
	})
}

// muteShard loses the answers to some batches without any failure.
type muteShard struct {
	*fakeShard
	mute int // how many answers to lose
}

func (s *muteShard) SendBatch(shard uint32, batch []byte, done func(command.BatchResult, uint64, error)) {
	if s.mute > 0 {
		s.mute--
		done = func(command.BatchResult, uint64, error) {}
	}
	s.fakeShard.SendBatch(shard, batch, done)
}

// TestLaneSendsAgainWhatIsNotAnswered: a command that is kept must not wait for
// ever for an answer that was lost, while later ones pass it.
func TestLaneSendsAgainWhatIsNotAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		far := &muteShard{fakeShard: newFakeShard(1, 0), mute: 1}
		l, _, stop := runLane(t, far, 6*time.Second)
		outcome := make(chan error, 2)
		for i := range 2 {
			cmd := command.Publish{Message: []byte(fmt.Sprint(i))}
			err := l.AddKept(7, func(dst []byte) []byte { return command.AppendPublish(dst, &cmd) }, func(_ command.Result, _ uint64, err error) { outcome <- err })
			if err != nil {
				t.Fatal(err)
			}
			synctest.Wait() // each in a batch of its own
		}
		for range 2 {
			select {
			case err := <-outcome:
				if err != nil {
					t.Error(err)
				}
			case <-time.After(time.Minute):
				t.Error("a command was never answered")
			}
		}
		if got := fmt.Sprint(far.applied); got != "[0 1]" {
			t.Errorf("applied %s", got)
		}
		stop()
	})
}

// TestLaneBlocksWhenFull: a full lane holds its publishers, and a reset lets them go with an error.
func TestLaneBlocksWhenFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shard := newFakeShard(1, 0)
		shard.down = true
		l, ctx, stop := runLane(t, shard, time.Hour)
		big := string(make([]byte, 1<<20))
		added := 0
		var last error
		var wg sync.WaitGroup
		wg.Go(func() {
			for last == nil {
				if last = l.Add(ctx, publishOf(big), nil); last == nil {
					added++
				}
			}
		})
		synctest.Wait()
		if added < 8 || added > 9 {
			t.Fatalf("%d MiB were added to a lane of 8 MiB", added)
		}
		if l.TryAdd(publishOf("x")) {
			t.Fatal("tryAdd succeeded on a full lane")
		}
		l.Fail(local.ErrLeaseLost)
		wg.Wait()
		stop()
		if !errors.Is(last, local.ErrLeaseLost) {
			t.Fatalf("the blocked publisher got %v", last)
		}
	})
}

// TestLaneOfferWaitsOnceForAFullLane: a QoS 0 message waits a moment for room.
// If there is none, those behind it do not wait until there was some again.
func TestLaneOfferWaitsOnceForAFullLane(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shard := newFakeShard(1, 0)
		shard.down = true
		l, ctx, stop := runLane(t, shard, time.Hour)
		big := string(make([]byte, 1<<20))
		offer := func() (bool, time.Duration) {
			began := time.Now()
			ok := l.OfferWith(ctx, publishOf(big), nil, true)
			return ok, time.Since(began)
		}
		for range 8 {
			if ok, took := offer(); !ok || took != 0 {
				t.Fatalf("a lane with room: %v after %s", ok, took)
			}
		}
		for i, want := range []time.Duration{offerTimeout, 0, 0} {
			if ok, took := offer(); ok || took != want {
				t.Errorf("offer %d to a full lane: %v after %s, want false after %s", i, ok, took, want)
			}
		}
		shard.mu.Lock()
		shard.down = false
		shard.mu.Unlock()
		time.Sleep(time.Second) // of fake time: the lane sends again
		synctest.Wait()
		if ok, took := offer(); !ok || took != 0 {
			t.Errorf("a lane that was emptied: %v after %s", ok, took)
		}
		stop()
	})
}

// TestLaneAcksTravelTogether: acknowledgements of one session that come within a few
// milliseconds become one command, and those that somebody waits for are answered.
func TestLaneAcksTravelTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shard := newFakeShard(1, 0)
		l, _, stop := runLane(t, shard, time.Hour)
		ref := command.SessionRef{SessionKey: command.SessionKey{ClientID: "c"}, Epoch: 1}
		for seq := uint64(1); seq <= 50; seq++ {
			l.Ack(ref, seq, []uint64{seq}, nil, AckDelay, nil)
		}
		time.Sleep(AckDelay + 5*time.Millisecond)
		synctest.Wait()
		if shard.last != 1 {
			t.Fatalf("50 acknowledgements took %d batches, want 1", shard.last)
		}
		var answered error = errFakeLink
		start := time.Now()
		var took time.Duration
		l.Ack(ref, 51, nil, []uint64{51}, AckDelay, func(err error) { answered, took = err, time.Since(start) })
		time.Sleep(20 * time.Millisecond)
		synctest.Wait()
		if answered != nil || took >= AckDelay {
			t.Fatalf("a PUBREC was answered with %v after %v", answered, took)
		}
		stop()
	})
}

// TestRefusedAckIsNoSuccess_I2: an acknowledgement that the machine refused,
// because another node owns the session now, must not let PUBREL go out.
func TestRefusedAckIsNoSuccess_I2(t *testing.T) {
	for code, ok := range map[command.ResultCode]bool{command.OK: true, command.StaleEpoch: false, command.UnknownSession: false} {
		var got error
		ack := &pendingAck{dones: []func(error){func(err error) { got = err }}}
		results := command.EncodeResults(nil, []command.Result{{Code: code}})
		finishBatch([]*pendingAck{ack}, nil, command.BatchResult{Code: command.OK, Results: results}, 1)
		if (got == nil) != ok {
			t.Errorf("%v was told as %v", code, got)
		}
	}
}

// TestLaneBatchesStaySmall_I27: while a shard has no leader, a lane gathers no
// batch that could not be sent or answered.
func TestLaneBatchesStaySmall_I27(t *testing.T) {
	l := New(1, "n1", nil, SealBatch, time.Hour, NewMetrics(nil))
	l.Reset(1, nil)
	for i := range 80_000 {
		key := command.SessionKey{ClientID: fmt.Sprintf("%036d", i)}
		l.Ack(command.SessionRef{SessionKey: key, Epoch: 1e6}, 1e5, []uint64{1e5}, nil, time.Hour, nil)
	}
	ignore := func(command.Result, uint64, error) {}
	for range 1000 {
		if err := l.AddLate(t.Context(), publishOf("c"), ignore, ignore); err != nil {
			t.Fatal(err)
		}
	}
	l.Mu.Lock()
	defer l.Mu.Unlock()
	for _, b := range l.batchesLocked() {
		l.sealLocked(b)
		if len(b.sealed) > 2*ackBytes || len(b.lateDones) > maxConnects {
			t.Errorf("a batch has %d bytes and %d CONNECTs", len(b.sealed), len(b.lateDones))
		}
	}
}

// TestLaneAcksWaitForALeader_I27: acknowledgements that gather while a shard has
// no leader for a second are not given up before their time, however many there
// are. Otherwise the client whose PUBREC is given up would be disconnected.
func TestLaneAcksWaitForALeader_I27(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shard := newFakeShard(1, 0)
		shard.down = true
		l, _, stop := runLane(t, shard, 6*time.Second)
		defer stop()
		for range 2 * window { // publishers fill the window, and wait for room then
			l.Push(publishOf(strings.Repeat("x", BatchBytes)), nil)
		}
		time.Sleep(5 * time.Millisecond)
		var failed atomic.Int32
		for i := range 20_000 {
			ref := command.SessionRef{SessionKey: command.SessionKey{ClientID: fmt.Sprintf("client-%06d", i)}, Epoch: uint64(i + 1)}
			l.Ack(ref, 1, nil, []uint64{1}, time.Millisecond, func(err error) {
				if err != nil {
					failed.Add(1)
				}
			})
		}
		time.Sleep(time.Second)
		shard.mu.Lock()
		shard.down = false
		shard.mu.Unlock()
		time.Sleep(time.Second)
		if n := failed.Load(); n > 0 {
			t.Errorf("%d acknowledgements were given up", n)
		}
	})
}

// TestLaneRoom checks the ways past a full lane.
func TestLaneRoom(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	l := &Lane{space: make(chan struct{}), Open: new(Batch), inc: 1, wake: make(chan struct{}, 1), giveUpAfter: time.Hour}
	l.Capacity = func() int { return maxBytes }
	if err := l.Room(ctx); err != nil {
		t.Fatal(err)
	}
	l.bytes = maxBytes
	if err := l.Room(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("room of a full lane: %v", err)
	}
	if err := l.AddOver(publishOf("a"), nil); err != nil || len(l.Open.dones) != 1 {
		t.Errorf("over the bound: %v", err)
	}
	l.inc = 0
	if err := l.AddOver(publishOf("a"), nil); !errors.Is(err, local.ErrLeaseLost) {
		t.Errorf("closed lane: %v", err)
	}
}

// TestLaneStale checks that a lane tells when a shard takes its incarnation for gone, and only then.
func TestLaneStale(t *testing.T) {
	var heard []uint64
	l := New(1, "n1", nil, SealBatch, 0, NewMetrics(nil))
	l.Stale = func(inc uint64) { heard = append(heard, inc) }
	l.Reset(7, nil)
	old := l.gen
	b := &Batch{}
	l.onReply(b, old, command.BatchResult{Code: command.Gap}, 1, nil)
	l.onReply(b, l.gen, command.BatchResult{Code: command.StaleIncarnation}, 2, local.ErrNoLeader)
	if heard != nil {
		t.Fatalf("heard %v of a gap and of an error", heard)
	}
	l.onReply(b, old, command.BatchResult{Code: command.StaleIncarnation}, 3, nil)
	if heard != nil {
		t.Fatalf("heard %v of a batch that was sent before", heard)
	}
	l.onReply(b, l.gen, command.BatchResult{Code: command.StaleIncarnation}, 4, nil)
	if !slices.Equal(heard, []uint64{7}) {
		t.Errorf("heard %v", heard)
	}
}

// slowShard answers one batch each second.
type slowShard struct {
	*fakeShard
	next time.Time
}

func (s *slowShard) SendBatch(_ uint32, batch []byte, done func(command.BatchResult, uint64, error)) {
	res := s.applyLocked(batch)
	s.next = s.next.Add(time.Second)
	time.AfterFunc(time.Until(s.next), func() { done(res, res.Seq, nil) })
}

func TestSlowShardMakesCallersWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, ctx, stop := runLane(t, &slowShard{newFakeShard(1, 0), time.Now()}, 3*time.Second)
		defer stop()
		l.Mu.Lock()
		l.Capacity = func() int { return 8 * BatchBytes }
		l.Mu.Unlock()
		outcomes := make(chan error, 30)
		for range cap(outcomes) {
			go func() {
				if err := l.Add(ctx, publishOf(strings.Repeat("x", BatchBytes)), func(_ command.Result, _ uint64, err error) { outcomes <- err }); err != nil {
					outcomes <- err
				}
			}()
		}
		for range cap(outcomes) {
			if err := <-outcomes; err != nil {
				t.Error(err)
			}
		}
	})
}
