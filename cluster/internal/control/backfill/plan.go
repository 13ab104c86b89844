package backfill

import (
	"context"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const (
	// One node runs all backfills, and one tenant must not take all places. maxRecords includes finished ones.
	maxRunning, maxOfTenant, maxRecords = 16, 4, 64
	// maxDisorder exceeds the disorder of publish times after state.StreamView.SortedFrom.
	maxDisorder = 61 * time.Second
)

// Start commits a backfill. It takes Stream, Share, Filter, From and To from b. parts are the stream's partitions.
func (s *Service) Start(ctx context.Context, b *view.Backfill, parts []state.StreamView) (*Record, error) {
	r := &Record{Backfill: *b, Tenant: parts[0].Tenant, StreamID: parts[0].ID}
	queue, number, err := s.FindQueue(ctx, r.Tenant, r.queue())
	if err != nil {
		return nil, err
	}
	if queue.Group != nil {
		return nil, view.Refuse(view.CodeConflict, "%q is a consumer group, which reads its stream in order: see flotilla share rewind", r.Share)
	}
	r.QueueNumber, r.Queues = number, max(1, queue.Partitions)
	for i := range parts {
		sp, err := s.plan(ctx, r, &parts[i])
		if err != nil {
			return nil, err
		}
		if sp.Next < sp.End {
			r.Spans, r.Total = append(r.Spans, sp), r.Total+sp.End-sp.Next
		}
	}
	now := s.Groups.Now()
	r.ID, r.State, r.StartedAt = fmt.Sprintf("op-%013d-%s", now, form.RandomHex(4)), running, time.UnixMilli(now).UTC()
	for {
		if err := s.Groups.Barrier(ctx); err != nil {
			return nil, err
		}
		v := s.Groups.View()
		changes, err := admit(r, Records(v))
		if err != nil {
			return nil, err
		}
		if ok, err := s.store(ctx, v, keyNewest, r, changes...); ok || err != nil {
			return r, err
		}
	}
}

// plan returns offsets that enclose all of a partition's messages in the time range.
func (s *Service) plan(ctx context.Context, r *Record, p *state.StreamView) (span, error) {
	sp := span{Key: p.Key, Timeline: p.End.Timeline, Next: p.First.Offset, End: p.End.Offset}
	if r.From != nil {
		at, err := s.Streams.Seek(ctx, p.StreamRef, r.From.UnixMilli())
		if err != nil {
			return sp, err
		}
		sp.Next = max(sp.Next, at.Offset)
	}
	sp.Oldest = sp.Next == p.First.Offset
	if r.From != nil && sp.Next > 1 { // Retention may have passed p.First by now.
		before, err := s.Streams.ReadLeader(ctx, p.StreamRef, state.StreamPosition{Timeline: sp.Timeline, Offset: sp.Next - 1}, 1, 1)
		if err != nil {
			return sp, err
		}
		if before.Gap > 0 {
			sp.Oldest, r.Truncated = true, true
		}
	}
	if r.To != nil {
		at, err := s.Streams.Seek(ctx, p.StreamRef, r.To.Add(maxDisorder).UnixMilli())
		if err != nil {
			return sp, err
		}
		if at.Offset >= p.SortedFrom {
			sp.End = min(sp.End, at.Offset)
		}
	}
	return sp, nil
}

// admit checks the limits, and returns the changes that accompany a new record.
func admit(r *Record, others []*Record) ([]command.Setting, error) {
	all, own, oldest := 0, 0, ""
	for _, o := range others {
		switch {
		case o.State != running:
			oldest = o.ID
		case o.Tenant != r.Tenant:
			all++
		case o.Stream == r.Stream && o.queue() == r.queue():
			return nil, view.Refuse(view.CodeOperationInProgress,
				"backfill %s is already copying this stream to this shared subscription: wait for it, or cancel it", o.ID)
		default:
			all, own = all+1, own+1
		}
	}
	if all >= maxRunning || own >= maxOfTenant {
		return nil, view.Refuse(view.CodeOperationInProgress,
			"at most %d backfills can run for a tenant, and %d in the cluster: wait for one, or cancel it", maxOfTenant, maxRunning)
	}
	changes := []command.Setting{{Key: keyNewest, Value: r.ID}}
	if len(others) >= maxRecords {
		changes = append(changes, command.Setting{Key: recordPrefix + oldest})
	}
	return changes, nil
}
