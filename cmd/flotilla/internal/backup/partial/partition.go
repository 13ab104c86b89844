package partial

import (
	"context"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// filler sends the messages of one partition in their order. A dry run sends only the largest, for the cluster to check.
type filler struct {
	*run
	kind  Kind
	label string
	from  string
	next  view.ImportPartition
	// last is the number of the last message that the cluster had before.
	last uint32
	// bytes and outcomes describe next.Messages.
	bytes    int
	outcomes map[Outcome]int
	largest  *view.ImportMessage
}

// begin asks how far an earlier run has come. of is the outcome of the stream or the queue.
func (f *filler) begin(ctx context.Context, of Outcome) error {
	if f.outcomes = map[Outcome]int{}; of == Restored {
		return nil
	}
	out, err := f.ask(ctx, f.from, true, view.ImportEntry{Partition: &f.next})
	if err == nil {
		f.last = out.Results[0].LastNumber
	}
	return err
}

// put sends a message, and gives it the outcome once that is done.
func (f *filler) put(ctx context.Context, m *view.ImportMessage, o Outcome) error {
	switch {
	case m.Number <= f.last:
		f.count(f.kind, Repeated, 1)
		return nil
	case f.DryRun:
		if f.largest == nil || sizeOf(m) > sizeOf(f.largest) {
			f.largest = m
		}
		f.count(f.kind, o, 1)
		return context.Cause(ctx)
	case f.bytes+sizeOf(m) > requestBytes && f.bytes > 0:
		if err := f.flush(ctx); err != nil {
			return err
		}
	}
	f.next.Messages, f.bytes = append(f.next.Messages, *m), f.bytes+sizeOf(m)
	f.outcomes[o]++
	return nil
}

// flush also sends a request without messages, from which an empty partition of a stream gets its position.
func (f *filler) flush(ctx context.Context) error {
	if f.largest != nil {
		f.next.Messages = []view.ImportMessage{*f.largest}
	}
	if len(f.next.Messages) == 0 && (f.DryRun || f.next.Base == 0 && len(f.next.Numbering) == 0) {
		return nil
	}
	out, err := f.ask(ctx, f.from, f.DryRun, view.ImportEntry{Partition: &f.next})
	if err != nil {
		return fmt.Errorf("%s: %w", f.label, err)
	}
	if !f.DryRun && !outcomeOf(&out.Results[0]).exists() {
		return fmt.Errorf("%s was replaced during the restore", f.label)
	}
	for o, n := range f.outcomes {
		f.count(f.kind, o, n)
	}
	clear(f.outcomes)
	f.next.Messages, f.bytes = nil, 0
	return nil
}

// eachInStream reads a partition of a stream or of the delayed messages.
func (s *shard) eachInStream(v *state.StreamView, visit func(*state.Delivery) error) error {
	for at, more := (state.StreamPosition{Timeline: v.End.Timeline}), true; more; {
		page, err := s.ReadStream(v.StreamRef, at, pageMessages, pageBytes)
		for i := 0; i < len(page.Messages) && err == nil; i++ {
			err = visit(&page.Messages[i])
		}
		if err != nil {
			return err
		}
		at, more = page.Next, page.More
	}
	return nil
}

// restoreDelayed restores delayed messages only into a new tenant. One that has lived on still has them, or has published them.
func (r *run) restoreDelayed(ctx context.Context, s *shard) error {
	for _, v := range r.streamsIn(s) {
		if v.Name != router.DelayedStream || !r.Whole() {
			continue
		}
		if !r.NewTenant {
			r.leave(Delayed, Skipped, int(v.Messages), "%d delayed messages, because the tenant exists", v.Messages)
		} else if err := r.fillDelayed(ctx, s, &v); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) fillDelayed(ctx context.Context, s *shard, v *state.StreamView) error {
	f := filler{run: r, kind: Delayed, label: "delayed messages", from: r.source("delayed")}
	f.next = view.ImportPartition{Kind: view.ImportIntoDelayed, Partition: v.Partition.Index, Partitions: v.Config.Partitions}
	if err := f.begin(ctx, Repeated); err != nil {
		return err
	}
	number := uint32(0)
	err := s.eachInStream(v, func(d *state.Delivery) error {
		if number++; tooLarge(&d.Msg) {
			r.refuseTooLarge(Delayed, f.label, &d.Msg)
			return nil
		}
		m, err := s.convert(&d.Msg)
		if err != nil {
			return err
		}
		m.Number, m.DueMS = number, uint64(min(s.until(d.ExpiresAt, r.opt.Now()), router.MaxDelayS*1000))
		if m.DueMS == 0 && number > f.last {
			r.warn("delayed messages that have become due since the backup are published at once, perhaps for the second time")
		}
		return f.put(ctx, m, Restored)
	})
	if err != nil {
		return err
	}
	return f.flush(ctx)
}
