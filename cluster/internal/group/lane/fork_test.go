package lane

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// splitting is a set of fake shards that can split, with the lanes to them.
type splitting struct {
	*testing.T
	ctx context.Context
	wg  sync.WaitGroup

	mu          sync.Mutex
	shards      map[uint32]*fakeShard
	generations map[uint32]uint32
	// script replaces the shards if it is set. A result without a code stands for a shard without a leader.
	script func(shard uint32) command.Result
}

func (s *splitting) SendBatch(shard uint32, batch []byte, done func(command.BatchResult, uint64, error)) {
	b, err := command.DecodeBatch(batch)
	if err != nil {
		s.Error(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	res := command.BatchResult{Code: command.WrongGeneration}
	switch {
	case b.Generation != s.generations[shard]:
	case s.script == nil:
		s.shards[shard].SendBatch(shard, batch, done)
		return
	case s.script(shard).Code != 0:
		var w command.ResultWriter
		for it, c := b.Commands(), new(command.Command); ; w.Code(s.script(shard).Code) {
			if ok, _ := it.Next(c); !ok {
				break
			}
		}
		res = command.BatchResult{Code: command.OK, Results: w.Bytes()}
	}
	time.AfterFunc(time.Millisecond, func() { done(res, 100*uint64(shard), nil) })
}

// cut clones a shard, and raises the generation of both halves.
func (s *splitting) cut(parent, child uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.shards[parent]
	p.mu.Lock()
	defer p.mu.Unlock()
	c := newFakeShard(uint64(child), p.fail)
	c.last, c.results, c.applied = p.last, maps.Clone(p.results), slices.Clone(p.applied)
	s.shards[child] = c
	s.generations[parent]++
	s.generations[child] = s.generations[parent]
}

func (s *splitting) answer(codes map[uint32]command.ResultCode) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.script = func(shard uint32) command.Result { return command.Result{Code: codes[shard]} }
}

// fork forks a lane to the shards in their current generations. Shard n has the slots from 10n to 10n+10.
func (s *splitting) fork(l *Lane, shards ...uint32) []*Lane {
	var to []Destination
	s.mu.Lock()
	for _, id := range shards {
		to = append(to, Destination{id, s.generations[id], command.SlotRange{From: uint16(10 * id), To: uint16(10*id + 10)}})
	}
	s.mu.Unlock()
	heirs := l.Fork(to...)
	for _, h := range heirs {
		s.wg.Go(func() { h.Run(s.ctx) })
	}
	return heirs
}

func withSplits(t *testing.T, seed uint64, fail float64, giveUp time.Duration, test func(s *splitting, l *Lane)) {
	synctest.Test(t, func(t *testing.T) {
		s := &splitting{T: t, shards: map[uint32]*fakeShard{1: newFakeShard(seed, fail)}, generations: map[uint32]uint32{}}
		l, ctx, stop := runLane(t, s, giveUp)
		s.ctx = ctx
		defer s.wg.Wait()
		defer stop()
		test(s, l)
	})
}

// TestForkAppliesEachCommandOnceInEveryHalf_I1_I2_I4 splits a shard three times while batches and replies get
// lost. The lane learns of the last two splits at once.
func TestForkAppliesEachCommandOnceInEveryHalf_I1_I2_I4(t *testing.T) {
	for seed := uint64(1); seed <= 20 && !t.Failed(); seed++ {
		withSplits(t, seed, 0.2, time.Hour, func(s *splitting, l *Lane) {
			var want []string
			answers := make(chan error, 1000)
			send := func(n int) {
				for range n {
					want = append(want, fmt.Sprint(len(want)))
					done := func(_ command.Result, _ uint64, err error) { answers <- err }
					if err := l.Add(s.ctx, publishOf(want[len(want)-1]), done); err != nil {
						s.Fatal(err)
					}
					time.Sleep(300 * time.Microsecond)
				}
			}
			send(50 + int(seed))
			s.cut(1, 2)
			send(50)
			heirs := s.fork(l, 1, 2)
			send(50)
			s.cut(2, 3)
			s.cut(2, 4)
			send(50)
			s.fork(heirs[1], 2, 3, 4)
			send(50)
			time.Sleep(time.Minute)

			for id, shard := range s.shards {
				shard.mu.Lock()
				if !slices.Equal(shard.applied, want) {
					s.Errorf("seed %d: shard %d applied %d commands, want each of %d once and in order", seed, id, len(shard.applied), len(want))
				}
				shard.mu.Unlock()
			}
			if len(answers) != len(want) {
				s.Errorf("seed %d: %d answers for %d commands", seed, len(answers), len(want))
			}
			for range len(answers) {
				if err := <-answers; err != nil {
					s.Error(err)
				}
			}
		})
	}
}

func TestForkTellsWhichHalfAnswered(t *testing.T) {
	type answer struct {
		code  command.ResultCode
		index uint64
		by    command.Answerer
	}
	low, high, both := command.SlotRange{From: 10, To: 20}, command.SlotRange{From: 20, To: 30}, command.SlotRange{From: 10, To: 30}
	for _, c := range []struct {
		parent, child command.ResultCode
		want          answer
	}{
		{command.OK, command.NotOwner, answer{command.OK, 100, command.Answerer{Shard: 1, Slots: low}}},
		{command.NotOwner, command.StaleEpoch, answer{command.StaleEpoch, 200, command.Answerer{Shard: 2, Slots: high}}},
		{command.OK, command.OK, answer{command.OK, 100, command.Answerer{Shard: 1, Slots: both}}},
		{command.NoMatch, command.OK, answer{command.OK, 200, command.Answerer{Shard: 2, Slots: both}}},
		{command.OK, command.BodyGone, answer{command.BodyGone, 200, command.Answerer{Shard: 2, Slots: both}}},
	} {
		withSplits(t, 1, 0, time.Hour, func(s *splitting, l *Lane) {
			s.cut(1, 2)
			s.answer(map[uint32]command.ResultCode{1: c.parent})
			got := make(chan answer, 2)
			_ = l.Add(s.ctx, publishOf("m"), func(res command.Result, index uint64, _ error) {
				got <- answer{res.Code, index, l.Answerer(&res)}
			})
			s.fork(l, 1, 2)
			if time.Sleep(time.Second); len(got) > 0 {
				s.Fatal("the caller was answered before the child had the command")
			}
			s.answer(map[uint32]command.ResultCode{1: c.parent, 2: c.child})
			if a := <-got; a != c.want {
				s.Errorf("%v and %v: got %+v, want %+v", c.parent, c.child, a, c.want)
			}
		})
	}
}

func TestForkedAckCountsOnlyInItsOwner_I2(t *testing.T) {
	for owner, want := range map[command.ResultCode]error{command.OK: nil, command.StaleEpoch: session.ErrStale} {
		withSplits(t, 1, 0, time.Hour, func(s *splitting, l *Lane) {
			s.cut(1, 2)
			s.answer(map[uint32]command.ResultCode{1: command.NotOwner, 2: owner})
			got := make(chan error, 6)
			ack := func() { l.Ack(command.SessionRef{Epoch: 1}, 1, []uint64{1}, nil, 0, func(err error) { got <- err }) }
			ack() // in a sealed batch at the fork
			time.Sleep(5 * time.Millisecond)
			ack() // in the open batch
			s.fork(l, 1, 2)
			ack() // passed on
			if time.Sleep(time.Second); len(got) != 3 {
				s.Fatalf("%d answers for 3 acknowledgements", len(got))
			}
			for range 3 {
				if err := <-got; !errors.Is(err, want) {
					s.Errorf("the owner returned %v: got %v, want %v", owner, err, want)
				}
			}
		})
	}
}

// A CONNECT that has timed out must still be undone when its result arrives, and a kept command never times out.
func TestForkKeepsTimeouts_I26(t *testing.T) {
	for _, forkAfter := range []time.Duration{0, 2 * time.Second} {
		withSplits(t, 1, 0, time.Second, func(s *splitting, l *Lane) {
			s.cut(1, 2)
			s.answer(map[uint32]command.ResultCode{1: command.NotOwner})
			events := make(chan string, 10)
			note := func(name string) DoneFn {
				return func(res command.Result, _ uint64, err error) {
					events <- fmt.Sprint(name, " ", res.Code == command.OK, err != nil)
				}
			}
			_ = l.AddLate(s.ctx, publishOf("connect"), note("done"), note("late"))
			time.Sleep(forkAfter)
			s.fork(l, 1, 2)
			l.Push(publishOf("kept"), note("kept"))
			time.Sleep(3 * time.Second)
			s.answer(map[uint32]command.ResultCode{1: command.NotOwner, 2: command.OK})
			time.Sleep(time.Second)
			var got []string
			for range len(events) {
				got = append(got, <-events)
			}
			slices.Sort(got)
			if want := []string{"done false true", "kept true false", "late true false"}; !slices.Equal(got, want) {
				s.Errorf("fork after %v: got %q, want %q", forkAfter, got, want)
			}
		})
	}
}

func TestForkedLaneKeepsBackpressureAndResets(t *testing.T) {
	withSplits(t, 1, 0, time.Second, func(s *splitting, l *Lane) {
		s.cut(1, 2)
		s.answer(map[uint32]command.ResultCode{1: command.OK})
		heirs := s.fork(l, 1, 2)
		got := make(chan error, 2)
		l.Push(publishOf(string(make([]byte, maxBytes))), func(_ command.Result, _ uint64, err error) { got <- err })
		if err := l.Add(s.ctx, publishOf("m"), nil); !errors.Is(err, local.ErrNoLeader) {
			s.Errorf("Add with a full heir: %v", err)
		}
		l.Reset(8, local.ErrLaneReset)
		if err := <-got; !errors.Is(err, local.ErrLaneReset) || heirs[1].Queued() != 0 {
			s.Errorf("after a reset: %v, and %d bytes in the child's lane", err, heirs[1].Queued())
		}
		if err := heirs[1].AddKept(8, publishOf("m"), nil); err != nil {
			s.Errorf("the heir has not got the new incarnation: %v", err)
		}
	})
}
