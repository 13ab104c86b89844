package streamload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/checker"
)

// Finish drains and stops the workload in a healed cluster, and adds its history to rec, which has the faults. The
// caller checks that history. Finish fails if the cluster does not drain, or if a rule had nothing to check.
func (l *Load) Finish(ctx context.Context, rec *checker.Recorder) error {
	defer l.Stop()
	faults := slices.DeleteFunc(rec.Events(), func(e checker.Event) bool {
		return !slices.Contains([]checker.Kind{checker.Fault, checker.Frozen, checker.Backup, checker.Restore}, e.Kind)
	})
	auditor := &reader{client: l.newClient("auditor"), stream: l.name(long), filter: "#"}
	inspector := l.newClient("inspector")
	// A short run, or one in which the cluster was mostly down, needs some more traffic.
	errs := []error{l.until(ctx, func(ctx context.Context) error { return inspector.exercised(ctx, faults) })}

	l.stopPublishing()
	late := time.AfterFunc(l.opt.Patience, l.cancel)
	if l.producers.Wait(); !late.Stop() {
		errs = append(errs, errors.New("I27: a publish or a backfill does not complete"))
	}
	auditing, stop := context.WithCancel(ctx)
	defer stop()
	l.consumers.Go(func() { auditor.follow(auditing) })
	history, err := inspector.drain(ctx, faults, append([]*reader{auditor}, l.readers...))
	for _, e := range history {
		rec.Add(e)
	}
	return errors.Join(append(errs, err)...)
}

// exercised returns an error unless the history has a case for every rule.
func (c *client) exercised(ctx context.Context, faults []checker.Event) error {
	contents, err := c.deadLetters(ctx)
	if err != nil {
		return err
	}
	r, err := checker.Check(slices.Concat(faults, c.history(), contents))
	if err != nil {
		return err
	}
	n := r.Streams // Alone and Withheld depend on the seed
	if min(n.Stored, n.Deduplicated, n.Resumed, n.Seeks, n.Gaps, n.Done, n.Reassigned, n.Dead, n.Delayed, n.Cancelled, n.Backfilled,
		n.Rejected, n.Expired, n.Saturated, n.Retries, n.Ordered, n.Moved, n.Fed, n.Refed) == 0 ||
		min(n.Answered, n.Void, n.Postponed, n.Exhausted, n.Refused, n.Keyed) == 0 {
		return fmt.Errorf("the workload has not exercised every rule: %+v", n)
	}
	return nil
}

// drain waits until nothing happens any more and the checker misses nothing. It returns the last history that it saw.
func (c *client) drain(ctx context.Context, faults []checker.Event, readers []*reader) (history []checker.Event, err error) {
	seen := 0
	err = c.until(ctx, func(ctx context.Context) error {
		pending := c.pending(ctx)
		contents, err := c.deadLetters(ctx)
		if err != nil {
			return err
		}
		history = slices.Concat(c.history(), contents)
		for _, r := range readers {
			history = append(history, checker.Event{Kind: checker.ReaderDrained, T: c.opt.Now(), Client: r.id, Stream: &checker.StreamFields{}})
			if !slices.ContainsFunc(history, func(e checker.Event) bool { return e.Kind == checker.ReaderStarted && e.Client == r.id }) {
				pending = fmt.Errorf("%s cannot subscribe", r.id)
			}
		}
		if len(history) != seen {
			seen, pending = len(history), errors.New("messages still arrive")
		}
		if pending != nil {
			return fmt.Errorf("I27: %w", pending)
		}
		r, err := checker.Check(slices.Concat(faults, history))
		if err == nil && !r.OK() {
			return fmt.Errorf("the checker still finds %v", r.Count)
		}
		return err
	})
	return history, err
}
