package origin

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/session"
)

// Messages that are never answered fill the window. The next one must be sent, and sent again after a failure.
func TestUnavailableTargetStallsNoOtherMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		items := make([]state.Originated, pageSize+1)
		for i := range items {
			items[i] = state.Originated{Seq: uint64(i + 1), Encoded: make([]byte, windowBytes/pageSize)}
		}
		stalled, attempts := 0, 0
		routeAll(t, items, func(o *state.Originated, done func(session.Outcome)) {
			if o.Seq <= pageSize {
				stalled++
			} else if attempts++; attempts == 1 {
				done(session.Outcome{Err: ErrPayloadGone})
			} else {
				done(session.Outcome{})
			}
		})
		if stalled != pageSize || attempts != 2 {
			t.Errorf("%d stalled messages and %d attempts of the last one, want %d and 2", stalled, attempts, pageSize)
		}
	})
}

func TestUnansweredMessagesStayWithinTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, budget = 1 << 20, 64 << 20
		items := make([]state.Originated, 32)
		for i := range items {
			items[i] = state.Originated{Seq: uint64(i + 1), Encoded: make([]byte, size)}
		}
		sent := 0
		src := &originList{items: items, last: uint64(len(items))}
		node := &routingNode{originNode: originNode{inc: 1, wg: new(sync.WaitGroup)}}
		node.route = func(*state.Originated, func(session.Outcome)) { sent += size }
		p, memory := NewPump(1, singlePages{src}, node, nil), resource.NewBudget(budget)
		p.Memory = memory
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		p.Run(ctx)
		if want := budget/16 + memory.OriginWindow(); sent != want || memory.OverdueFull() {
			t.Errorf("%d bytes were sent, want %d; the stopped pump still fills the budget: %v", sent, want, memory.OverdueFull())
		}
	})
}

type singlePages struct{ Source }

func (s singlePages) Origins(after uint64, _ int) []state.Originated {
	return s.Source.Origins(after, 1)
}
