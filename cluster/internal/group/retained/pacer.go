package retained

import (
	"context"
	"runtime"
)

// searchSlots returns the slots of the searches that take more than one step. They get half of the cores.
func searchSlots() chan struct{} { return make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2)) }

// pacer implements state.SearchPacer for one search. Long searches take turns, one step at a time.
type pacer struct {
	slots    chan struct{}
	canceled <-chan struct{}
	holds    bool
}

func (p *pacer) Pause() error {
	p.release()
	select {
	case p.slots <- struct{}{}:
		p.holds = true
		runtime.Gosched()
		return nil
	case <-p.canceled:
		return context.Canceled
	}
}

func (p *pacer) release() {
	if p.holds {
		<-p.slots
		p.holds = false
	}
}
