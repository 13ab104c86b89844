package resource

import (
	"slices"
	"testing"
	"testing/synctest"
)

func TestInputIsGrantedInTheOrderOfArrival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		input, granted := &NewLedger(10, 0, 0).Input, make(chan int, 4)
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
	input := &NewBudget(0).NewLedger().Input
	if !input.TryAcquire(1<<30) || input.Acquire(t.Context(), 1<<30) != nil || input.Full() {
		t.Error("input was held back")
	}
}
