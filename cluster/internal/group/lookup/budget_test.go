package lookup

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
)

func TestBudgetBlocksOnePublisherAndThenAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Budget
		wait := func(ctx context.Context, id string) chan error {
			done := make(chan error, 1)
			go func() { done <- b.Wait(ctx, Publisher{ClientID: id}) }()
			synctest.Wait()
			return done
		}
		b.Charge(Publisher{ClientID: "fast"}, PublisherBytes)
		ctx, closeConnection := context.WithCancel(t.Context())
		fast, closed := wait(t.Context(), "fast"), wait(ctx, "fast")
		if len(fast) != 0 || len(wait(t.Context(), "other")) != 1 {
			t.Fatal("only the publisher at its limit must wait")
		}
		if closeConnection(); !errors.Is(<-closed, context.Canceled) {
			t.Error("a closed connection may publish after its wait")
		}
		for i := range TotalBytes / PublisherBytes {
			b.Charge(Publisher{ClientID: fmt.Sprint(i)}, PublisherBytes)
		}
		other := wait(t.Context(), "other")
		b.Release(Publisher{ClientID: "fast"}, PublisherBytes)
		if synctest.Wait(); len(fast)+len(other) != 0 {
			t.Fatal("a publisher continued while the node is at its limit")
		}
		b.Release(Publisher{ClientID: "0"}, 1)
		if err := errors.Join(<-fast, <-other); err != nil {
			t.Error(err)
		}
	})
}
