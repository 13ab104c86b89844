package flow

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

func TestWindowFullOfStoredMessagesIsNotBlocked(t *testing.T) {
	for inFlight, within := range map[int]time.Duration{20: 2 * time.Hour, WindowSize: 4 * time.Minute} {
		simulate(t, 500, func(p *pipeline) {
			bad := func(n int) bool { return n%100 == 0 }
			p.target, p.marks, p.inFlight = failing(bad, errUnknown), true, inFlight
			p.publish(1000)
			if p.expect(within, bad); len(p.stored) > 1500 {
				t.Errorf("%d messages were stored", len(p.stored))
			}
		})
	}
}

func TestWindowFullOfFilteredMessagesIsNotBlocked(t *testing.T) {
	for _, numbers := range [][]int{{1000}, {1000, 1100}} {
		simulate(t, 1, func(p *pipeline) {
			bad := func(n int) bool { return slices.Contains(numbers, n) }
			p.target, p.filtered = failing(bad, errUnknown), func(n int) bool { return n%1000 != 0 && !bad(n) }
			p.publish(2500)
			if p.expect(time.Hour, bad); len(p.stored) > 5 {
				t.Errorf("stored %v", p.stored)
			}
		})
	}
}

func TestOutageBehindAFilterCausesNoDeadLetter(t *testing.T) {
	simulate(t, 1, func(p *pipeline) {
		end := time.Now().Add(3 * time.Hour)
		p.target = failing(func(int) bool { return p.requests > 0 && time.Now().Before(end) }, errUnknown)
		p.filtered = func(n int) bool { return n%1000 != 0 }
		p.publish(2500)
		p.expect(4*time.Hour, none)
	})
}

func TestPartitionThatIsDownCausesNoDeadLetter(t *testing.T) {
	for _, marks := range []bool{false, true} {
		simulate(t, 500, func(p *pipeline) {
			end := time.Now().Add(3 * time.Hour)
			down := func(n int) bool { return n%7 == 3 && time.Now().Before(end) }
			p.target, p.marks = failing(down, sink.Outage(errUnknown)), marks
			p.publish(1000)
			p.expect(4*time.Hour, none)
		})
	}
}

func TestOvertakingInsideABatchIsRepaired(t *testing.T) {
	simulateWaiting(t, 500, time.Millisecond, func(p *pipeline) {
		p.target, p.marks, p.topics = failing(func(int) bool { return p.requests == 1 }, errBusy), true, 2
		p.publish(6)
		if p.expect(time.Minute, none); fmt.Sprint(p.stored) != "[0 2 3 4 5 1 3 5]" {
			t.Errorf("stored %v", p.stored)
		}
	})
}

func TestRejectedRepetitionIsNoDeadLetter(t *testing.T) {
	simulate(t, 1, func(p *pipeline) {
		p.topics = 1
		p.target = func(_ context.Context, batch []int) error {
			switch {
			case slices.Contains(p.stored, batch[0]):
				return sink.Reject(errors.New("409"))
			case batch[0] == 0 && len(p.stored) == 0:
				return errUnknown
			}
			return nil
		}
		p.publish(2)
		time.Sleep(time.Hour)
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.acked != 2 || len(p.dead) > 0 {
			t.Errorf("%d acknowledged, dead letters %v", p.acked, p.dead)
		}
	})
}

func TestSkipSparesAGoodMessageOfAFailingBatch(t *testing.T) {
	simulateWaiting(t, 500, time.Millisecond, func(p *pipeline) {
		p.target = failing(func(n int) bool { return n == 90 }, errBusy)
		p.publish(100)
		time.Sleep(50 * time.Millisecond)
		if l, err := p.session.Skip(p.t.Context()); !errors.Is(err, ErrNotFailing) {
			t.Errorf("skipped %+v: %v", l.Message, err)
		}
	})
}
