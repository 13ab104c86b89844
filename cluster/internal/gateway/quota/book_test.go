package quota

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/session"
)

// fleet is three gateways and a control leader, in fake time.
type fleet struct {
	*testing.T
	view   atomic.Pointer[state.ControlView]
	leader atomic.Pointer[Book] // nil: nobody answers
	books  []*Book
}

// link is the cluster as one gateway sees it. It has no shards.
type link struct {
	*fleet
	from string
}

func (l link) View() *state.ControlView             { return l.view.Load() }
func (link) ServingReplica(uint32) *group.Replica   { return nil }
func (link) SessionShard(command.SessionKey) uint32 { return 1 }

func (l link) AskLeader(ctx context.Context, group uint32, _ byte, body []byte) ([]byte, error) {
	time.Sleep(time.Millisecond)
	defer time.Sleep(time.Millisecond)
	if b := l.leader.Load(); b != nil && group == 0 {
		return b.answerAllowance(ctx, &wire.Dec{B: body, From: l.from})
	}
	return nil, local.ErrNoLeader
}

func withFleet(t *testing.T, l command.Limit, n uint64, fn func(f *fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{T: t}
		f.view.Store(&state.ControlView{})
		f.set(l, n)
		for _, id := range []string{"n1", "n2", "n3"} {
			node := local.New(id, local.Config{}, zap.NewNop(), nil)
			defer node.Wait()
			defer node.End(nil)
			f.books = append(f.books, New(node, link{f, id}))
		}
		f.leader.Store(f.books[0])
		fn(f)
	})
}

func (f *fleet) set(l command.Limit, n uint64) {
	v, put := *f.view.Load(), command.PutTenant{Force: true}
	put.Tenant.Limits[l] = n
	v.Roster, _ = v.Roster.PutTenant(&put, func(string, []byte, []byte) {})
	f.view.Store(&v)
}

// storm lets 40 clients log in at once at each of the gateways.
func (f *fleet) storm(what string, want int, gateways ...int) {
	f.Helper()
	var wg sync.WaitGroup
	var in atomic.Int64
	for i := range 40 * len(gateways) {
		wg.Go(func() {
			if _, err := f.books[gateways[i%len(gateways)]].Enter(f.Context(), &session.Identity{}); err == nil {
				in.Add(1)
			}
		})
	}
	if wg.Wait(); int(in.Load()) != want {
		f.Errorf("%s: %d clients are let in, want %d", what, in.Load(), want)
	}
}

func TestPlacesAcrossGatewaysAndLeaders(t *testing.T) {
	withFleet(t, command.QuotaConnections, 30, func(f *fleet) {
		f.storm("one gateway takes all", 30, 2)
		f.set(command.QuotaConnections, 50)
		f.storm("a higher quota", 20, 0, 1)
		f.books[2].account("").Leave()
		time.Sleep(10 * time.Millisecond)
		f.storm("a place that was freed elsewhere", 1, 0, 1)
		f.leader.Store(f.books[1])
		time.Sleep(2 * reportEvery)
		f.storm("under the next leader", 0, 0, 1, 2)
		f.books[2].node.End(nil)
		time.Sleep(claimLasts + reportEvery)
		f.storm("the places of a lost gateway", 29, 0, 1)
		f.leader.Store(nil)
		f.storm("without a leader", 40, 0)
	})
}

// flow lets a client on each gateway publish with a pause between its messages. It returns the messages of
// five seconds, after a second for the leader to hear of them.
func (f *fleet) flow(pauses ...time.Duration) (each []int, sum int) {
	ctx, cancel := context.WithTimeout(f.Context(), 6*time.Second)
	defer cancel()
	var wg sync.WaitGroup
	each, began := make([]int, len(pauses)), time.Now()
	for i, pause := range pauses {
		wg.Go(func() {
			for f.books[i].Pace(ctx, "", 100) == nil && local.Sleep(ctx, pause) == nil {
				if time.Since(began) > time.Second {
					each[i]++
				}
			}
		})
	}
	wg.Wait()
	for _, n := range each {
		sum += n
	}
	return each, sum
}

func TestRatesFollowDemand(t *testing.T) {
	const flood, modest, idle = 100 * time.Microsecond, 10 * time.Millisecond, time.Hour
	for l, n := range map[command.Limit]uint64{command.QuotaMessages: 1000, command.QuotaBytes: 100_000} {
		withFleet(t, l, n, func(f *fleet) {
			for _, pauses := range [][]time.Duration{{flood, idle, idle}, {flood, flood, flood}, {idle, flood, modest}} {
				if each, sum := f.flow(pauses...); sum < 4500 || sum > 5500 || pauses[2] == modest && each[2] < 490 {
					f.Errorf("%s with pauses %v: %v messages, want 5000 in all", l, pauses, each)
				}
			}
			f.set(l, 0)
			if _, sum := f.flow(flood); sum < 49_000 {
				f.Errorf("%d messages without a quota", sum)
			}
		})
	}
}

func TestFlappingIsSlowedAndNeverBanned(t *testing.T) {
	withFleet(t, command.ClientLogins, 15, func(f *fleet) {
		f.storm("at first", 15, 0)
		if _, err := f.books[0].Enter(f.Context(), &session.Identity{ClientID: "another"}); err != nil {
			f.Error(err)
		}
		for range 40 {
			time.Sleep(4 * time.Second)
			f.storm("while it goes on", 1, 0)
		}
		time.Sleep(time.Minute)
		f.storm("after a rest", 15, 0)
	})
}

func TestPublishesThatAreGivenUpCostNothing(t *testing.T) {
	withFleet(t, command.QuotaMessages, 10, func(f *fleet) {
		for range 1000 {
			ctx, cancel := context.WithTimeout(f.Context(), time.Millisecond)
			_ = f.books[0].Pace(ctx, "", 1)
			cancel()
		}
		if _, sum := f.flow(time.Millisecond); sum < 45 || sum > 55 {
			f.Errorf("%d messages in five seconds", sum)
		}
	})
}

func TestRateLimitKeepsNoMemoryThatOthersWaitFor(t *testing.T) {
	withFleet(t, command.QuotaMessages, 10, func(f *fleet) {
		pool := &resource.Pool{Limit: 1}
		pool.Add(1)
		defer pool.Release(1)
		batch := func() (err error) {
			for i := 0; i < 100 && err == nil; i++ {
				err = f.books[0].Pace(resource.WithReservation(f.Context(), pool), "", 1)
			}
			return err
		}
		if err := batch(); err != nil {
			f.Errorf("alone: %v", err)
		}
		go func() { _ = pool.Acquire(f.Context(), 1) }()
		if err := batch(); err == nil {
			f.Error("the batch has waited in front of another request")
		}
	})
}

func TestARefundLetsNobodyBeforeItPass(t *testing.T) {
	var r rate
	r.set(1)
	r.take(1000)
	waiting, _ := r.take(1)
	behind, _ := r.take(5000)
	if r.refund(behind, 5000); r.pause(waiting) == 0 {
		t.Error("the publisher before it goes on")
	}
}
