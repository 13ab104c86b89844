package resource

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyLargeResponsesWaitAndOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool := &Pool{Limit: mib}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		firstCtx, first := WithResponse(ctx)
		for range 10 {
			if err := AddToResponse(firstCtx, pool, mib, 4*mib); err != nil {
				t.Fatal("a response waits for itself: ", err)
			}
		}
		secondCtx, second := WithResponse(ctx)
		if AddToResponse(secondCtx, pool, smallResponse, mib) != nil || AddToResponse(secondCtx, pool, 1, mib) == nil {
			t.Error("a small response waits, or a large one does not")
		}
		if first.Encoded() != pool || second.Encoded() != nil || pool.Used() < 10*mib {
			t.Errorf("%d bytes are reserved for the first response", pool.Used())
		}
		first.Release()
		if second.Release(); pool.Used() != 0 {
			t.Errorf("%d bytes are left", pool.Used())
		}
	})
}
