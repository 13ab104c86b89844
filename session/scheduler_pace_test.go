package session

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

// A goroutine that joins the end of the run queue, as a heartbeat does, waits for few of a fleet's pages.
func TestPacerKeepsTheRunQueueShort(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const fleet = 2000
	var p pacer
	p.pumps.Store(fleet)
	var pages atomic.Int32
	var wg sync.WaitGroup
	start := make(chan struct{})
	for range fleet {
		wg.Go(func() {
			<-start
			p.wait()
			pages.Add(1)
		})
	}
	close(start)
	turns := 0
	for ; pages.Load() < fleet; turns++ {
		runtime.Gosched()
	}
	wg.Wait()
	if turns < fleet/50 {
		t.Errorf("another goroutine ran %d times during %d pages", turns, fleet)
	}
}

// HoldPacer stops all turns.
func HoldPacer(s *Server) (release func()) {
	held := make(chan struct{})
	s.pacer.enqueue(func() { <-held })
	return sync.OnceFunc(func() { close(held) })
}

// Pumps returns the number of pumps that the pacer counts.
func Pumps(s *Server) int32 { return s.pacer.pumps.Load() }
