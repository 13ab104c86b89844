package resource

import (
	"slices"
	"testing"
	"testing/synctest"
)

func TestInputIsGrantedInTheOrderOfArrival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		input, granted := NewLedger(10, 0, 0).Input.For(0), make(chan int, 4)
		if !input.TryAcquire(25) || input.TryAcquire(1) {
			t.Fatal("only the request that fills the account may exceed its limit")
		}
		for i := range cap(granted) {
			go func() {
				if input.Acquire(t.Context(), 25) == nil {
					granted <- i
				}
			}()
			synctest.Wait()
		}
		var order []int
		for range cap(granted) {
			input.Release(25)
			order = append(order, <-granted)
		}
		if !slices.IsSorted(order) || input.Used() != 25 {
			t.Errorf("granted in the order %v, with %d bytes in use", order, input.Used())
		}
	})
}

func TestLedgerWithoutABudgetHasNoLimit(t *testing.T) {
	input := NewBudget(0).NewLedger().Input.For(0)
	if !input.TryAcquire(1<<30) || input.Acquire(t.Context(), 1<<30) != nil || input.Full() {
		t.Error("input was held back")
	}
}

func TestInputWaitsOnlyForItsOwnSizeClass(t *testing.T) {
	input := &NewLedger(3*mib, 0, 0).Input
	for _, size := range []int{20 * mib, 400 * kib, 20 * kib} {
		if pool := input.For(size); !pool.TryAcquire(80*mib) || pool.TryAcquire(1) {
			t.Errorf("input of %d bytes waits for larger input, or has no limit", size)
		}
	}
}
