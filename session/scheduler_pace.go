package session

import (
	"runtime"
	"sync"
	"sync/atomic"
)

const (
	// crowdedPumps is the number of running pumps from which those with a backlog or a burst of broadcasts are paced.
	crowdedPumps = 64
	// pagesPerRound is how many paced pumps start for each core and each pass through the run queue.
	pagesPerRound = 4
)

// pacer bounds the deliveries in progress, and so keeps a fleet's pumps out of Go's run queue. That queue has no
// priorities, so with thousands of pages in it, heartbeats and lease renewals would wait for seconds. Turns do not wait
// for the end of earlier ones, so neither a slow client nor an unresponsive shard can stop them.
type pacer struct {
	pumps atomic.Int32
	busy  atomic.Bool // serve runs; changed under mu

	mu    sync.Mutex
	queue []func() // each starts one turn
}

// crowded reports whether a page has to wait for its turn.
func (p *pacer) crowded() bool { return p.busy.Load() || p.pumps.Load() >= crowdedPumps }

// enqueue calls start on another goroutine when its turn has come. start must not block.
func (p *pacer) enqueue(start func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.queue = append(p.queue, start); !p.busy.Swap(true) {
		go p.serve()
	}
}

func (p *pacer) serve() {
	for size := pagesPerRound * runtime.GOMAXPROCS(0); ; {
		runtime.Gosched()
		round := p.take(size)
		if len(round) == 0 {
			return
		}
		for _, start := range round {
			start()
		}
		clear(round)
	}
}

func (p *pacer) take(n int) (round []func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	n = min(n, len(p.queue))
	if round, p.queue = p.queue[:n], p.queue[n:]; n == 0 {
		p.queue = nil
		p.busy.Store(false)
	}
	return round
}

// wait returns when the calling goroutine may read the next page of a backlog.
func (p *pacer) wait() {
	if p.crowded() {
		turn := make(chan struct{})
		p.enqueue(func() { close(turn) })
		<-turn
	}
}

// queueForTurnLocked reports whether the next page of the inbox has to wait for its turn. The connection then needs no
// goroutine, and its messages collect in the inbox.
func (sc *scheduler) queueForTurnLocked() bool {
	if in := &sc.inbox; in.bulk && in.due && in.exists && sc.pacer.crowded() {
		in.paced = true
		sc.pacer.enqueue(sc.takeTurn)
	}
	return sc.inbox.paced
}

func (sc *scheduler) takeTurn() {
	defer sc.guard("pump")
	sc.mu.Lock()
	defer sc.mu.Unlock()
	sc.inbox.paced, sc.inbox.bulk = false, false
	sc.wantPumpLocked()
}
