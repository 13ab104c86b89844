package lane

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// slowGroup is a merger in front of a Raft group that commits each entry after a fixed time.
type slowGroup struct {
	*Merger
	commit           time.Duration
	batches, entries atomic.Int64

	congestedLane, congestedMerger bool
}

func (*slowGroup) IsLeader() bool { return true }

func (g *slowGroup) Propose(_ []byte, done func(any, uint64, error)) {
	index := g.entries.Add(1)
	time.AfterFunc(g.commit, func() { done(make([]command.BatchResult, window), uint64(index), nil) })
}

func (g *slowGroup) SendBatch(_ uint32, batch []byte, done func(command.BatchResult, uint64, error)) {
	g.batches.Add(1)
	g.Submit(batch, done)
}

// playRate sends commands at a steady rate through a lane and a merger, and returns their median latency.
func playRate(t *testing.T, g *slowGroup, perSecond, total int) time.Duration {
	g.Merger = NewMerger("n1", g, func() int64 { return 1 }, 1<<20)
	l, ctx, stop := runLane(t, g, time.Hour)
	defer stop()
	l.Whole = true
	l.SetCongested(g.congestedLane)
	g.Congested = func() bool { return g.congestedMerger }
	go g.Run(ctx)
	latencies := make([]time.Duration, total)
	var all sync.WaitGroup
	for i := range latencies {
		began := time.Now()
		all.Add(1)
		if err := l.Add(ctx, publishOf("a"), func(command.Result, uint64, error) { latencies[i] = time.Since(began); all.Done() }); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second / time.Duration(perSecond))
	}
	all.Wait()
	slices.Sort(latencies)
	return latencies[total/2]
}

func TestLightLoadWaitsForOneCommit(t *testing.T) {
	for _, commit := range []time.Duration{8 * time.Millisecond, 16 * time.Millisecond, 50 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			if p50 := playRate(t, &slowGroup{commit: commit}, 300, 300); p50 > commit*11/10 {
				t.Errorf("the median latency is %v with commits of %v", p50, commit)
			}
		})
	}
}

func TestHeavyLoadMakesLargeBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &slowGroup{commit: 16 * time.Millisecond}
		began := time.Now()
		if p50 := playRate(t, g, 10_000, 10_000); p50 > g.commit*5/4 {
			t.Errorf("the median latency is %v with commits of %v", p50, g.commit)
		}
		commits := int64(time.Since(began)/g.commit) + 5 // a few more while the load builds up
		if batches, entries := g.batches.Load(), g.entries.Load(); max(batches, entries) > pausesPerCommit*commits {
			t.Errorf("%d batches and %d entries in the time of %d commits", batches, entries, commits)
		}
	})
}

func TestCongestionEndsPipelining(t *testing.T) {
	for name, g := range map[string]*slowGroup{"lane": {congestedLane: true}, "merger": {congestedMerger: true}} {
		synctest.Test(t, func(t *testing.T) {
			g.commit = 50 * time.Millisecond
			began := time.Now()
			playRate(t, g, 300, 300)
			if got, want := g.entries.Load(), int64(time.Since(began)/g.commit); got > want {
				t.Errorf("%s: %d entries, want at most %d", name, got, want)
			}
		})
	}
}

// frozenLeader keeps the batches that it gets, until the shard has a new leader.
type frozenLeader struct {
	*fakeShard
	replaced atomic.Bool
	held     []func(command.BatchResult, uint64, error)
}

func (s *frozenLeader) SendBatch(shard uint32, batch []byte, done func(command.BatchResult, uint64, error)) {
	if s.replaced.Load() {
		s.fakeShard.SendBatch(shard, batch, done)
	} else {
		s.held = append(s.held, done)
	}
}

func TestResendGoesToTheNewLeaderAtOnce_I2_I4(t *testing.T) {
	for _, backingOff := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			far := &frozenLeader{fakeShard: newFakeShard(1, 0)}
			l, _, stop := runLane(t, far, time.Hour)
			defer stop()
			var answers atomic.Int32
			for i := range 5 {
				if err := l.Add(context.Background(), publishOf(fmt.Sprint(i)), func(command.Result, uint64, error) { answers.Add(1) }); err != nil {
					t.Fatal(err)
				}
				time.Sleep(10 * time.Millisecond)
			}
			synctest.Wait()
			if backingOff {
				far.held[0](command.BatchResult{}, 0, errFakeLink)
			}
			far.replaced.Store(true)
			l.Resend()
			synctest.Wait()
			if got := fmt.Sprint(far.applied); got != "[0 1 2 3 4]" {
				t.Fatalf("the new leader applied %s", got)
			}
			far.held[1](command.BatchResult{}, 0, errFakeLink) // a late failure must not start a back-off
			l.Mu.Lock()
			recovering := l.Recovering
			l.Mu.Unlock()
			if recovering {
				t.Error("a failure at the old leader stopped the lane")
			}
			time.Sleep(time.Second)
			if answers.Load() != 5 {
				t.Errorf("%d answers to 5 commands", answers.Load())
			}
		})
	}
}

func TestSessionChangesWaitOnlyWhileCommitsQueue(t *testing.T) {
	const fast = time.Millisecond
	disconnect := func(dst []byte) []byte { return command.AppendDisconnect(dst, &command.Disconnect{}) }
	for name, c := range map[string]struct {
		commit  time.Duration // after one fast commit
		command func([]byte) []byte
		want    time.Duration
	}{
		"no queue":     {fast, disconnect, 0},
		"a long queue": {20 * fast, disconnect, maxSessionGap},
		"a publish":    {20 * fast, publishOf("a"), 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := NewMerger("n1", instantGroup{}, func() int64 { return 1 }, 1<<20)
			m.pace.replied(fast)
			m.pace.replied(c.commit)
			m.pace.sentAt = time.Now()
			go m.Run(t.Context())
			began, waited := time.Now(), make(chan time.Duration, 1)
			batch := command.AppendBatch(nil, &command.BatchHeader{Node: "n1", Incarnation: 1, Seq: 1}, nil, c.command(nil))
			m.Submit(batch, func(command.BatchResult, uint64, error) { waited <- time.Since(began) })
			if got := <-waited; got != c.want {
				t.Errorf("%s: the batch waited %v, want %v", name, got, c.want)
			}
		})
	}
}
