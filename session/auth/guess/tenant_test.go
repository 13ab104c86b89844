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
