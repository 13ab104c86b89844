package raftfsm

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestASecondCloseWaitsWithoutStoppingTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var o once
		var callers sync.WaitGroup
		began := time.Now()
		for range 2 {
			callers.Go(func() {
				o.Do(func() { time.Sleep(time.Second) })
				if took := time.Since(began); took != time.Second {
					t.Errorf("Do returned after %v, want after the first call's second", took)
				}
			})
		}
		callers.Wait()
	})
}
