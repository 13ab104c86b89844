package lane

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func TestSettlementsWaitOnlyWhileNobodyNeedsThem(t *testing.T) {
	for name, trigger := range map[string]func(*Lane) error{
		"another command":       func(l *Lane) error { return l.AddKept(l.inc, publishOf("b"), nil) },
		"a quarter of a window": func(l *Lane) error { return l.AddSettlement(l.inc, 0.125, publishOf("b"), nil) },
		"the delay": func(l *Lane) error {
			defer time.Sleep(AckDelay / 2)
			return l.AddSettlement(l.inc, 0.01, publishOf("b"), nil)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			shard := newFakeShard(1, 0)
			l, _, stop := runLane(t, shard, time.Hour)
			defer stop()
			if err := l.AddSettlement(l.inc, 0.125, publishOf("a"), nil); err != nil {
				t.Fatal(err)
			}
			time.Sleep(AckDelay / 2)
			if synctest.Wait(); len(shard.applied) > 0 {
				t.Fatal("the settlement got a batch of its own")
			}
			if err := trigger(l); err != nil {
				t.Fatal(err)
			}
			if synctest.Wait(); fmt.Sprint(shard.applied) != "[a b]" {
				t.Errorf("after %s, the shard has applied %v", name, shard.applied)
			}
		})
	}
}

func TestAcknowledgementsLimitTheWaitOnTheLeader(t *testing.T) {
	for name, c := range map[string]struct {
		acks        int
		delay, want time.Duration
		cb          func(error)
	}{
		"time to spare": {acks: 1, delay: time.Second, want: maxLeaderLinger},
		"nearly due":    {acks: 1, delay: AckDelay + time.Millisecond, want: time.Millisecond},
		"due":           {acks: 1, delay: ShareAckDelay},
		"many":          {acks: ackMax, delay: time.Second},
		"awaited":       {acks: 1, delay: time.Second, cb: func(error) {}},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := New(1, "n1", nil, SealBatch, time.Hour, NewMetrics(nil))
			l.Reset(7, nil)
			if err := l.AddSettlement(7, 0.01, publishOf("a"), nil); err != nil {
				t.Fatal(err)
			}
			l.Ack(command.SessionRef{Epoch: 1}, 1, make([]uint64, c.acks), nil, c.delay, c.cb)
			if b, _, _ := l.nextLocked(time.Now().Add(min(c.delay, AckDelay))); b == nil {
				t.Errorf("%s: the batch is not due", name)
			} else if b.leaderLinger != c.want {
				t.Errorf("%s: the batch may wait %v on the leader, want %v", name, b.leaderLinger, c.want)
			}
		})
	}
}

func TestReplyWakesALaneForItsAcknowledgements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _, stop := runLane(t, newFakeShard(1, 0), time.Hour)
		defer stop()
		l.SetCongested(true)
		l.TryAdd(publishOf("a"))
		synctest.Wait()
		began, done := time.Now(), make(chan error, 1)
		l.Ack(command.SessionRef{Epoch: 1}, 1, nil, nil, AckDelay, func(err error) { done <- err })
		if err := <-done; err != nil || time.Since(began) > 2*time.Millisecond {
			t.Errorf("two round trips took %v: %v", time.Since(began), err)
		}
	})
}

func TestEntryIsDueWithItsEarliestBatch(t *testing.T) {
	for name, c := range map[string]struct {
		bytes      int
		wait, want time.Duration
	}{
		"no wait":        {1, 0, 0},
		"a shorter wait": {1, time.Millisecond, time.Millisecond},
		"a longer wait":  {1, time.Second, AckDelay},
		"a full batch":   {BatchBytes, time.Second, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := NewMerger("n1", instantGroup{}, func() int64 { return 1 }, 1<<20)
			go m.Run(t.Context())
			began, waited := time.Now(), make(chan time.Duration, 2)
			done := func(command.BatchResult, uint64, error) { waited <- time.Since(began) }
			m.SubmitWithin([]byte{0}, AckDelay, done)
			synctest.Wait()
			m.SubmitWithin(make([]byte, c.bytes), c.wait, done)
			if first, second := <-waited, <-waited; first != c.want || second != c.want {
				t.Errorf("%s: the batches waited %v and %v, want %v", name, first, second, c.want)
			}
		})
	}
}

// instantGroup commits each entry at once.
type instantGroup struct{}

func (instantGroup) IsLeader() bool                                  { return true }
func (instantGroup) Propose(_ []byte, done func(any, uint64, error)) { done(nil, 1, nil) }

func TestCommitWakesACongestedMerger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &heldGroup{}
		m := NewMerger("n1", g, func() int64 { return 1 }, 1<<20)
		m.Congested = func() bool { return true }
		go m.Run(t.Context())
		for range 2 {
			m.Submit([]byte{0}, func(command.BatchResult, uint64, error) {})
			synctest.Wait()
		}
		g.answers[0](nil, 1, nil)
		if synctest.Wait(); len(g.answers) != 2 {
			t.Errorf("%d entries were proposed, want 2", len(g.answers))
		}
	})
}
