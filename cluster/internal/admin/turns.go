package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"runtime"
	"time"
)

// chargeEvery is how long a turn is used between two pauses. A pause after each short step would last far longer
// than intended, because a congested node wakes its goroutines late.
const chargeEvery = 10 * time.Millisecond

// turns admits the steps of lists in the order of their arrival, and charges them by the time that they take. A
// request waits for a turn until its deadline, and then fails.
type turns struct {
	// free has the turns that nobody holds, each with the time for which it was used since its last pause.
	free chan time.Duration
	// yield pauses in proportion to the time since began, if the node is congested.
	yield func(ctx context.Context, began time.Time)
}

// newTurns returns one turn for every four cores, and at least one.
func newTurns(yield func(context.Context, time.Time)) turns {
	t := turns{free: make(chan time.Duration, (runtime.GOMAXPROCS(0)+3)/4), yield: yield}
	for range cap(t.free) {
		t.free <- 0
	}
	return t
}

// take waits for a turn. The caller must call done once, and must not take another turn before that.
func (t turns) take(ctx context.Context) (done func(), err error) {
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	select {
	case used := <-t.free:
		if used >= chargeEvery {
			// Requests that are about to time out must not cut the pause short for all others.
			t.yield(context.WithoutCancel(ctx), time.Now().Add(-used))
			used = 0
		}
		began := time.Now()
		return func() { t.free <- used + time.Since(began) }, nil
	case <-ctx.Done():
		return nil, errBusy(ctx)
	}
}

// run runs a step in a turn.
func (t turns) run(ctx context.Context, step func()) error {
	done, err := t.take(ctx)
	if err != nil {
		return err
	}
	defer done()
	step()
	return nil
}

// repeat runs a step until it returns false, and keeps each turn for chargeEvery. Work that took a turn for each short
// step would wait for all other lists every time, and starve beside those with long steps.
func (t turns) repeat(ctx context.Context, step func() (more bool)) (err error) {
	for more := true; more && err == nil; {
		err = t.run(ctx, func() {
			for began := time.Now(); more && time.Since(began) < chargeEvery; {
				more = step()
			}
		})
	}
	return err
}

func errBusy(ctx context.Context) error {
	return fmt.Errorf("the node is busy with other lists: %w", ctx.Err())
}

// ListTurn waits until the caller may use the CPU for a list. It must call done once, before it waits for anything.
func (ad *Admin) ListTurn(ctx context.Context) (done func(), err error) { return ad.lists.take(ctx) }

// encodeList encodes a page for another node.
func (ad *Admin) encodeList(ctx context.Context, page any) ([]byte, error) {
	done, err := ad.lists.take(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	return json.Marshal(page)
}
