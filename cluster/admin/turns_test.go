package admin

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// HoldTurns takes all turns until release is called.
func (ad *Admin) HoldTurns() (release func()) {
	var held []turns
	for _, t := range []turns{ad.lists, ad.retainedLists} {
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
