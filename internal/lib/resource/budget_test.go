package resource

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
)

func TestBudgetHoldsWhateverTheNumberOfShards(t *testing.T) {
	for _, total := range []int64{409 * mib, 1638 * mib} {
		for _, shards := range []int{1, 8, 32, 64} {
			b := NewBudget(total)
			b.SetReplicas(shards + 1)
			sum := int64(shards*(b.MessageCache()+b.LogCache()+b.WriteBack()+b.Lane(shards))+10*b.MemTable()) + b.NewLedger().Deliveries.Buffers.Limit/5*8
			if sum > total/100*85 {
				t.Errorf("%d shards use %d of %d bytes", shards, sum, total)
			}
		}
	}
}

func TestBudgetOfALargeNodeHasTheFullSizes(t *testing.T) {
	sizes := func(b *Budget) []int {
		b.SetReplicas(9)
		return []int{b.MessageCache(), b.LogCache(), b.WriteBack(), b.MemTable(), b.Lane(8), b.Merger()}
	}
	if got, want := sizes(NewBudget(12<<30)), sizes(NewBudget(0)); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestPoolServesBothEndsOfItsQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, served := &Pool{Limit: 10}, make(chan int, 5)
		if !p.TryAcquire(50) || p.TryAcquire(1) {
			t.Fatal("only the first request may exceed the limit")
		}
		ctx, cancel := context.WithCancel(t.Context())
		for i := range cap(served) {
			go func() {
				if p.Acquire(ctx, 50) == nil {
					served <- i
				}
			}()
			synctest.Wait()
		}
		for _, want := range []int{0, 4, 1} {
			p.Add(-50)
			if got := <-served; got != want {
				t.Errorf("served %d, want %d", got, want)
			}
		}
		cancel()
		synctest.Wait()
		if p.Add(-50); p.Used() != 0 || p.Waiting() != 0 {
			t.Errorf("%d bytes and %d waiters are left", p.Used(), p.Waiting())
		}
	})
}

func TestStoredStateLimit(t *testing.T) {
	for total, want := range map[int64]int64{0: 0, 64 * mib: 16 * mib, 100 * mib: 42 * mib, 400 * mib: 200 * mib, 1024 * mib: 512 * mib, 5120 * mib: 3584 * mib} {
		if got := NewBudget(total).NewLedger().Stored.Limit; got != want {
			t.Errorf("a budget of %d gives %d, want %d", total, got, want)
		}
	}
}
