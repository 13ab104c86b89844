package session

import (
	"runtime"
	"sync/atomic"
)

const (
	// crowdedPumps is the number of running pumps from which those with a backlog are paced.
	crowdedPumps = 64
	// pagesPerRound is how many paced pumps may be runnable for each processor.
	pagesPerRound = 4
)

// pacer keeps the pumps of a returning fleet out of Go's run queue. That queue has no priorities, so with thousands
// of pages in it, heartbeats and lease renewals would wait for seconds.
type pacer struct {
	pumps atomic.Int32
	turns chan struct{}
}

func (p *pacer) init() { p.turns = make(chan struct{}, pagesPerRound*runtime.GOMAXPROCS(0)) }

// wait returns when a pump may fetch the next page of a backlog. A turn lasts for one pass through the run queue, so
// neither a slow client nor an unresponsive shard can keep it.
func (p *pacer) wait() {
	if p.pumps.Load() < crowdedPumps {
		return
	}
	p.turns <- struct{}{}
	runtime.Gosched()
	<-p.turns
}
