package gossip

import (
	"runtime"
	"sync"
	"testing"
	"time"
)

func TestRoundWaitsInTheRunQueue(t *testing.T) {
	const workers, turn, rounds = 100, 2 * time.Millisecond, 6
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	for range workers {
		wg.Go(func() {
			for began := time.Now(); t.Context().Err() == nil; {
				if time.Since(began) >= turn {
					runtime.Gosched()
					began = time.Now()
				}
			}
		})
	}
	var sum time.Duration
	for range rounds {
		late, err := awaitRound(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		sum += late
	}
	// This is a lower bound, so a slow machine cannot fail it.
	if late := sum / rounds; late < workers*turn/8 {
		t.Errorf("a round is %v late, although the run queue holds %v of work", late, workers*turn)
	}
}
