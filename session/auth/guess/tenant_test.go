package guess

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestCostlyHashesOfOneTenantKeepNobodyOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGuard(2)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		var wg sync.WaitGroup
		for range 1000 {
			wg.Go(func() { _ = g.Begin("costly", "", nil).Compute(ctx, func() { time.Sleep(time.Second) }) })
		}
		synctest.Wait()
		for range 200 {
			wg.Go(func() {
				if err := g.Begin("", "", nil).Compute(ctx, func() { time.Sleep(time.Millisecond) }); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		time.Sleep(time.Minute)
	})
}

func TestASuspectThatWaitsForItsTenantStallsNoOtherTenant(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.burst(addressGuesses, func(i string) { r.login("", i, "a", guesser) })
		r.Wait()
		r.burst(cap(r.processors), func(string) {
			_ = r.Begin("costly", "", nil).Compute(t.Context(), func() { time.Sleep(time.Second) })
		})
		time.Sleep(1100 * time.Millisecond) // the processors are free, the tenant's places rest
		r.burst(1, func(string) { r.login("costly", "ann", "right", guesser) })
		expect(t, "a suspect of another tenant", r.login("other", "ann", "right", guesser), "true 0s")
	})
}
