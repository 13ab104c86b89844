package apitest

import (
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// CreateStream implements api.StreamAdmin.
func (f *Node) CreateStream(context.Context, view.NewStream) (s view.Stream, _ error) {
	return s, f.Err
}

// StreamList implements api.StreamAdmin.
func (f *Node) StreamList(context.Context, view.Query) (p view.Page[view.Stream], _ error) {
	return p, f.Err
}

// StreamOf returns other counters each time.
func (f *Node) StreamOf(_ context.Context, name string) (view.Stream, error) {
	now := time.Now()
	n := uint64(now.UnixNano())
	return view.Stream{Name: name, Messages: n, Bytes: n, ReaderCount: int(n), Readers: []view.StreamReader{{Lag: &n}},
		Duplicates: n, LastAt: &now, PartitionList: []view.StreamPartition{{Bytes: n}}}, f.Err
}

// ChangeStream implements api.StreamAdmin.
func (f *Node) ChangeStream(context.Context, string, view.StreamChange) (s view.Stream, _ error) {
	return s, f.Err
}

// DeleteStream implements api.StreamAdmin.
func (f *Node) DeleteStream(context.Context, string) error { return f.Err }

// StreamMessages implements api.StreamAdmin.
func (f *Node) StreamMessages(context.Context, string, view.TimeRange, view.Query) (view.Page[view.StreamMessage], error) {
	return view.Page[view.StreamMessage]{Next: "1"}, f.Err
}

// SelectDelayed implements api.DelayedAdmin.
func (f *Node) SelectDelayed(_ context.Context, sel view.DelayedSelector, _ view.Query) (p view.Page[view.DelayedMessage], _ error) {
	_ = f.called(sel)
	return p, f.Err
}

// CancelDelayed implements api.DelayedAdmin.
func (f *Node) CancelDelayed(context.Context, string) error { return f.Err }

// CancelSelectedDelayed takes two steps.
func (f *Node) CancelSelectedDelayed(_ context.Context, sel view.DelayedSelector, after string, dryRun bool) (view.CancelledDelayed, error) {
	_ = f.called(sel, after, dryRun)
	return view.CancelledDelayed{Count: 2, NextCursor: map[string]string{"": "rest"}[after]}, f.Err
}

// Shares implements api.QueueAdmin.
func (f *Node) Shares(_ context.Context, q view.Query) (view.Page[view.Share], error) {
	n1 := "n1"
	page := view.Page[view.Share]{Count: -1}
	for _, s := range []view.Share{
		{Name: "g", Strategy: "sticky", KeepS: 60, Filter: "a/#", Shard: 2, Queue: 3, QueueBytes: 96, Assigned: 1, Members: []view.ShareMember{
			{ClientID: "dev/1", Online: true, Node: &n1, Room: 64, Assigned: 1, QoS: 1}, {ClientID: "dev/2", Room: 10},
		}},
		{Name: "two", Filter: "x", Members: []view.ShareMember{}}, {Name: "two", Filter: "y", Members: []view.ShareMember{}},
	} {
		if (q.Name == "" || q.Name == s.Name) && (q.Filter == "" || q.Filter == s.Filter) && len(page.Items) < q.Limit {
			page.Items = append(page.Items, s)
		}
	}
	return page, f.Err
}

// EndShare implements api.QueueAdmin.
func (f *Node) EndShare(context.Context, string, string) error { return f.Err }

// DeclareQueue implements api.QueueAdmin.
func (f *Node) DeclareQueue(context.Context, view.NewQueue) (s view.Share, _ error) {
	return s, f.Err
}

// ChangeQueue implements api.QueueAdmin.
func (f *Node) ChangeQueue(context.Context, string, string, view.QueueChange) (s view.Share, _ error) {
	return s, f.Err
}

// PauseQueue implements api.QueueAdmin.
func (f *Node) PauseQueue(_ context.Context, name, filter string, paused bool) error {
	return f.called(name, filter, paused)
}

// RewindGroup implements api.QueueAdmin.
func (f *Node) RewindGroup(context.Context, string, string, string) (s view.Share, _ error) {
	return s, f.Err
}

// QueueBacklog implements api.QueueAdmin.
func (f *Node) QueueBacklog(context.Context, *view.Share, view.HistoryQuery) (view.QueueBacklog, error) {
	return view.QueueBacklog{}, f.Err
}

// QueueMessages implements api.QueueAdmin.
func (f *Node) QueueMessages(context.Context, view.QueueRef, view.Query) (view.Page[view.QueueMessage], error) {
	return view.Page[view.QueueMessage]{Next: "1"}, f.Err
}

// RemoveQueueMessage implements api.QueueAdmin.
func (f *Node) RemoveQueueMessage(_ context.Context, ref view.QueueRef, id string) error {
	return f.called(ref, id)
}

// PurgeQueue needs two requests for each purge.
func (f *Node) PurgeQueue(_ context.Context, ref view.QueueRef) (view.QueueResult, error) {
	err := f.called(ref)
	f.Mu.Lock()
	defer f.Mu.Unlock()
	return view.QueueResult{Messages: 5, More: len(f.Calls)%2 == 1}, err
}

// RetryDeadLetters finds the queue full.
func (f *Node) RetryDeadLetters(_ context.Context, name, filter, id string) (view.QueueResult, error) {
	return view.QueueResult{More: true}, f.called(name, filter, id)
}

// RetryNow implements api.QueueAdmin.
func (f *Node) RetryNow(_ context.Context, name, filter string) (view.QueueResult, error) {
	return view.QueueResult{}, f.called(name, filter)
}

// StartBackfill implements api.BackfillAdmin.
func (f *Node) StartBackfill(context.Context, string, view.BackfillRequest) (b view.Backfill, _ error) {
	return b, f.Err
}

// Backfills implements api.BackfillAdmin.
func (f *Node) Backfills(context.Context) ([]view.Backfill, error) { return nil, f.Err }

// Backfill implements api.BackfillAdmin.
func (f *Node) Backfill(context.Context, string) (b view.Backfill, _ error) { return b, f.Err }

// CancelBackfill implements api.BackfillAdmin.
func (f *Node) CancelBackfill(context.Context, string) (b view.Backfill, _ error) {
	return b, f.Err
}
