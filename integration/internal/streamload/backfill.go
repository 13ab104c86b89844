package streamload

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
)

// backfill begins backfills until publishing is cancelled, and completes the last one unless ctx is cancelled too.
func (c *client) backfill(ctx, publishing context.Context) {
	for c.pause(publishing, 2*time.Second) {
		times := c.publishTimes()
		if len(times) == 0 {
			continue
		}
		times = times[max(0, len(times)-200):]
		slices.Sort(times)
		c.rounds++
		e := checker.Event{Kind: checker.Backfilled, Stream: &checker.StreamFields{
			Name: c.name(long), Queue: c.name(fmt.Sprint("refill-", c.rounds)),
			From: times[len(times)/4], To: times[len(times)*3/4] + millisecond,
		}}
		if err := c.refill(ctx, publishing, e); err != nil && ctx.Err() == nil {
			e.Err = err.Error()
			c.record(e)
		}
	}
}

// refill backfills a new queue, which can have got the earlier messages in no other way. It then reads the queue,
// and deletes it.
func (c *client) refill(ctx, publishing context.Context, e checker.Event) error {
	ref := view.QueueRef{Name: e.Stream.Queue, Filter: c.topic(readings, "#")}
	if err := c.declareQueue(ctx, ref, view.NewQueue{}, 0); err != nil {
		return err
	}
	c.pause(publishing, 2*time.Second) // live messages arrive meanwhile, some of them repeated
	e.T = c.opt.Now()
	from, to := time.UnixMicro(e.Stream.From), time.UnixMicro(e.Stream.To)
	if err := c.runBackfill(ctx, view.BackfillRequest{Share: ref.Name, Filter: ref.Filter, From: &from, To: &to}); err != nil {
		return err
	}
	e.End = c.opt.Now()
	var queued []checker.Event
	err := c.until(ctx, func(ctx context.Context) (err error) {
		queued, err = c.contents(ctx, ref)
		return err
	})
	if err != nil {
		return fmt.Errorf("read the queue: %w", err)
	}
	for _, e := range append(queued, e) {
		c.record(e)
	}
	return c.insist(ctx, func(ctx context.Context, a Admin) error {
		if err := a.EndShare(ctx, ref.Name, ref.Filter); err != nil && !notFound(err) {
			return fmt.Errorf("delete the queue: %w", err)
		}
		return nil
	})
}

func (c *client) runBackfill(ctx context.Context, req view.BackfillRequest) error {
	var started, b view.Backfill
	err := c.insist(ctx, func(ctx context.Context, a Admin) (err error) {
		started, err = a.StartBackfill(ctx, c.name(long), req)
		return err
	})
	if err != nil {
		return fmt.Errorf("start the backfill: %w", err)
	}
	err = c.insist(ctx, func(ctx context.Context, a Admin) (err error) {
		if b, err = a.Backfill(ctx, started.ID); err == nil && b.State == view.OperationRunning {
			return fmt.Errorf("the backfill still runs: %+v", b)
		}
		return err
	})
	if err == nil && b.State != view.OperationDone {
		return fmt.Errorf("the backfill is %s: %s", b.State, b.Error)
	}
	return err
}
