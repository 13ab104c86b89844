package admin

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// HoldTurns takes all turns until release is called.
func (ad *Admin) HoldTurns() (release func()) {
	var held []turns
	for _, t := range []turns{ad.lists, ad.retainedLists, ad.sessionScans} {
		for range cap(t.free) {
			<-t.free
			held = append(held, t)
		}
	}
	return func() {
		for _, t := range held {
			t.free <- 0
		}
	}
}

func TestTurnsChargeTheTimeOfTheirSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var charged time.Duration
		one := turns{make(chan time.Duration, 1), func(_ context.Context, began time.Time) { charged += time.Since(began) }}
		one.free <- 0
		for _, cost := range []time.Duration{chargeEvery / 2, chargeEvery / 2, time.Second, 0} {
			if err := one.run(t.Context(), func() { time.Sleep(cost) }); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
		}
		if want := chargeEvery + time.Second; charged != want {
			t.Errorf("charged %v, want %v", charged, want)
		}
	})
}

func TestShortStepsDoNotStarveBesideLongOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one := turns{make(chan time.Duration, 1), func(context.Context, time.Time) {}}
		one.free <- 0
		ctx, stop := context.WithCancel(t.Context())
		var long atomic.Int32
		var other sync.WaitGroup
		other.Go(func() {
			for one.run(ctx, func() { time.Sleep(chargeEvery) }) == nil {
				long.Add(1)
			}
		})
		short := 0
		err := one.repeat(ctx, func() bool {
			time.Sleep(chargeEvery / 100)
			short++
			return short < 1000
		})
		if got := long.Load(); err != nil || got < 9 || got > 11 {
			t.Errorf("%d long steps ran beside short ones that take as long as 10, and the error is %v", got, err)
		}
		stop()
		other.Wait()
	})
}
