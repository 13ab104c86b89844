package admin

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// deletePage is how many retained messages are read at a time.
	deletePage = 500
	// deleteReserve is what is left of a request's time when no further page is begun: a page may wait for a
	// new leader.
	deleteReserve = 4 * time.Second
	// deletedMost is how many topics the answer names.
	deletedMost = 1000
)

// DeleteRetained deletes the retained messages that match a filter, or with dryRun only says which. A message
// is deleted as clients do it, by an empty one, so that subscribers learn of it. partial allows an answer
// before all are deleted, when the time of ctx is nearly over.
func (ad *Admin) DeleteRetained(ctx context.Context, filter string, dryRun, partial bool) (view.Deleted, error) {
	out := view.Deleted{DryRun: dryRun}
	if err := ad.checkFilter(filter); err != nil {
		return out, err
	}
	q := view.Query{Filter: filter, Limit: deletePage}
	for {
		items, next, err := ad.retainedFrom(ctx, &q)
		if err != nil {
			return out, err
		}
		if err := ad.deleteTopics(ctx, items, &out); err != nil {
			return out, fmt.Errorf("%d are deleted, %w", out.Count, err)
		}
		if next == "" {
			return out, nil
		}
		if end, ok := ctx.Deadline(); ok && partial && !dryRun && time.Until(end) < deleteReserve {
			out.More = true
			return out, nil
		}
		q.After = next
	}
}

// deleteTopics deletes a page of messages at a time: one after the other, some thousands would take longer
// than a request may. It returns the first failure after all had their turn.
func (ad *Admin) deleteTopics(ctx context.Context, items []view.Retained, out *view.Deleted) (failed error) {
	waits := make([]func() (view.Published, error), len(items))
	for i := range items {
		if !out.DryRun {
			waits[i] = ad.begin(ctx, &command.Message{Topic: []byte(items[i].Topic), QoS: 1, Retain: true})
		}
	}
	for i, r := range items {
		if waits[i] != nil {
			if _, err := waits[i](); err != nil {
				failed = cmp.Or(failed, fmt.Errorf("%q is not: %w", r.Topic, err))
				continue
			}
		}
		out.Count++
		if len(out.Topics) < deletedMost {
			out.Topics = append(out.Topics, r.Topic)
		}
	}
	return failed
}
