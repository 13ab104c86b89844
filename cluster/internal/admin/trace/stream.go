package trace

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
)

// stream is a trace on the node that serves its request.
type stream struct {
	svc *Service
	sel selector
	// ctx ends when the stream is closed or the node stops. running also ends when the time is over.
	ctx, running context.Context
	cancel       func()
	duration     time.Duration
	// batches has no buffer: each follower holds its reply until the reader takes it.
	batches chan []view.TraceRecord
	done    chan struct{}      // closed when all followers have exited
	pending []view.TraceRecord // the first records; owned by the reader
}

// OpenTrace starts a trace in the tenant of ctx. If ctx names no tenant, a trace of an address alone covers
// all tenants. owner is the tenant of the caller's key, or "". The trace runs on all reachable nodes when
// OpenTrace returns, and the caller must close it. Errors: view.ErrInvalid, view.ErrLimitExceeded and
// local.ErrStopped.
func (s *Service) OpenTrace(ctx context.Context, q view.TraceQuery, owner string) (view.TraceStream, error) {
	sel, err := newSelector(&q)
	if err != nil {
		return nil, err
	}
	sel.Tenant, sel.Owner = view.TenantOf(ctx), owner
	sel.AllTenants = owner == "" && !view.NamesTenant(ctx) && q.Client == "" && q.Topic == ""
	return s.start(&sel, cmp.Or(q.Duration, view.TraceDefaultDuration))
}

// start starts a trace or a topic watch on all nodes.
func (s *Service) start(sel *selector, duration time.Duration) (view.TraceStream, error) {
	if s.parts.Ctx.Err() != nil {
		return nil, local.ErrStopped
	}
	id := rand.Text()
	if refused := s.open(id, sel); refused != "" {
		return nil, fmt.Errorf("%w: %s: wait until one ends", view.ErrLimitExceeded, refused)
	}
	st := &stream{
		svc: s, sel: *sel, duration: duration,
		batches: make(chan []view.TraceRecord), done: make(chan struct{}),
	}
	st.ctx, st.cancel = context.WithCancel(s.parts.Ctx)
	followers := map[string]*follower{s.parts.NodeID: {stream: st, node: s.parts.NodeID, id: id, opened: true}}
	st.begin(followers)
	var stopTimer func()
	st.running, stopTimer = context.WithTimeout(st.ctx, st.duration)
	go func() {
		defer close(st.done)
		defer stopTimer()
		st.supervise(followers)
	}()
	return st, nil
}

// begin opens the captures of the other members, and prepares the records that say where the trace runs.
func (st *stream) begin(followers map[string]*follower) {
	started := st.notice(view.TraceStarted, st.svc.parts.NodeID, "the trace ends after "+st.duration.String())
	var wg sync.WaitGroup
	for _, node := range st.svc.parts.Members() {
		if followers[node] == nil {
			f := &follower{stream: st, node: node, id: rand.Text()}
			followers[node] = f
			wg.Go(func() { f.missing = f.open(st.ctx) })
		}
	}
	wg.Wait()
	for _, node := range slices.Sorted(maps.Keys(followers)) {
		if why := followers[node].missing; why != "" {
			st.pending = append(st.pending, st.notice(view.TraceNodeMissing, node, why))
		} else {
			started.Nodes = append(started.Nodes, node)
		}
	}
	st.pending = slices.Insert(st.pending, 0, started)
}

// supervise runs a follower for each member until the trace ends, and waits for them.
func (st *stream) supervise(first map[string]*follower) {
	var wg sync.WaitGroup
	left := map[string]context.CancelFunc{} // tells a follower that its node is no member any more
	defer func() {
		wg.Wait()
		for _, cancel := range left {
			cancel()
		}
	}()
	start := func(f *follower) {
		var member context.Context
		member, left[f.node] = context.WithCancel(context.Background())
		wg.Go(func() { f.run(member) })
	}
	for _, f := range first {
		start(f)
	}
	if st.sel.Watch {
		wg.Go(st.listRetained)
	}
	for {
		woken, members := st.svc.nextWake(), st.svc.parts.Members()
		for _, node := range members {
			if left[node] == nil {
				start(&follower{stream: st, node: node, id: rand.Text()})
			}
		}
		for node, cancel := range left {
			if node != st.svc.parts.NodeID && !slices.Contains(members, node) {
				cancel()
				delete(left, node)
			}
		}
		select {
		case <-woken:
		case <-time.After(pollWait):
		case <-st.running.Done():
			return
		}
	}
}

func (st *stream) notice(kind, node, message string) view.TraceRecord {
	return view.TraceRecord{Type: kind, At: st.svc.parts.Clock().UTC(), Node: node, Message: message}
}

// Next implements view.TraceStream.
func (st *stream) Next(ctx context.Context) []view.TraceRecord {
	if records := st.pending; records != nil {
		st.pending = nil
		return records
	}
	select {
	case records := <-st.batches:
		return records
	case <-ctx.Done():
		return nil
	case <-st.done:
	}
	end := st.notice(view.TraceEnded, st.svc.parts.NodeID, "the trace has reached its time limit of "+st.duration.String())
	if end.Reason = view.TraceEndDuration; st.ctx.Err() != nil {
		end.Reason, end.Message = view.TraceEndShutdown, "the node that serves the trace is stopping"
	}
	return []view.TraceRecord{end}
}

// Close implements view.TraceStream.
func (st *stream) Close() {
	st.cancel()
	<-st.done
}
