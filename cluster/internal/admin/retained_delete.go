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
	// deleteReserve is the time that a request must have left to begin another page. A page may have to wait
	// for a new leader.
	deleteReserve = 4 * time.Second
	// deletedMost is how many topics the answer names.
	deletedMost = 1000
)

// DeleteRetained deletes the retained messages that match a filter. With dryRun it only lists them. It
// publishes an empty message to each topic, as a client would, so that subscribers learn of the deletion.
// With partial it may stop early when the deadline of ctx is near.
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
			return out, fmt.Errorf("deleted %d messages, %w", out.Count, err)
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

// deleteTopics deletes all messages of a page at the same time. One by one, some thousands would outlast the
// request. It waits for all of them and returns the first failure.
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
				failed = cmp.Or(failed, fmt.Errorf("failed to delete %q: %w", r.Topic, err))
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
