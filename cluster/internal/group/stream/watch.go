package stream

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// A local replica wakes readers when it applies an entry. But a node may have no replica, or one that lags, loads a
// snapshot or is being moved. So the node also asks the leader where each watched partition ends. That request
// compares states instead of reporting events, so no failure can lose a wake-up.

const (
	// longPoll is how long a leader holds a request while the partition does not change.
	longPoll = 2 * time.Second
	// replicaGrace is how long a local replica may lag before its readers turn to the leader.
	replicaGrace = 500 * time.Millisecond
	// followRetry is the pause after a failed request.
	followRetry = 100 * time.Millisecond
)

// tip is the end of a partition, and the reply to wire.AskStreamWait. It is zero if the partition does not exist.
type tip struct {
	ID  uint64
	End state.StreamPosition
}

// waiter waits for the next change of a partition.
type waiter struct {
	wake   func()
	reader bool        // false for the request of a node
	detach func() bool // from its context
}

// watch is a partition that has waiters or is followed. Reader.mu guards all fields.
type watch struct {
	waiters  map[*waiter]struct{}
	followed bool
	polled   bool // since follow last looked
	leader   *tip // nil until the leader has replied
}

// await wakes a waiter once, at the next change of a partition, unless ctx is done or cancel is called before.
func (r *Reader) await(ctx context.Context, ref state.StreamRef, wt *waiter) (cancel func()) {
	ref.ID = 0
	r.mu.Lock()
	defer r.mu.Unlock()
	w := r.watches[ref]
	if w == nil {
		w = &watch{waiters: map[*waiter]struct{}{}}
		r.watches[ref] = w
	}
	w.waiters[wt], w.polled = struct{}{}, w.polled || wt.reader
	if wt.reader && !w.followed {
		w.followed = true
		r.groups.Go(func() { r.follow(ref, w) })
	}
	cancel = func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		wt.detach()
		delete(w.waiters, wt)
		r.pruneLocked(ref)
	}
	wt.detach = context.AfterFunc(ctx, cancel)
	return cancel
}

func (r *Reader) pruneLocked(ref state.StreamRef) {
	if w := r.watches[ref]; w != nil && !w.followed && len(w.waiters) == 0 {
		delete(r.watches, ref)
	}
}

// Wake wakes the waiters of a partition in state.Effects.Streams. It does not block.
func (r *Reader) Wake(ref state.StreamRef) {
	var woken map[*waiter]struct{}
	r.mu.Lock()
	if w := r.watches[ref]; w != nil && len(w.waiters) > 0 {
		woken, w.waiters = w.waiters, map[*waiter]struct{}{}
		r.pruneLocked(ref)
	}
	r.mu.Unlock()
	for wt := range woken {
		wt.detach()
		wt.wake()
	}
}

// leaderIsAhead reports whether the leader is known to have a message at a position, or no longer this stream.
func (r *Reader) leaderIsAhead(ref state.StreamRef, at state.StreamPosition) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	w := r.watches[state.StreamRef{Tenant: ref.Tenant, Key: ref.Key}]
	if w == nil || w.leader == nil {
		return false
	}
	return w.leader.ID != ref.ID || w.leader.End.Timeline != at.Timeline || w.leader.End.Offset > at.Offset
}

// follow keeps w.leader up to date while the partition has readers, and wakes them after each change.
func (r *Reader) follow(ref state.StreamRef, w *watch) {
	var known *tip
	for ctx := r.groups.Ctx; ctx.Err() == nil && r.keepFollowing(ref, w); {
		t, err := r.awaitChange(ctx, ref, known)
		switch {
		case err != nil:
			_ = local.Sleep(ctx, followRetry) // the loop checks ctx
		case known == nil || t != *known:
			if r.groups.ServingReplica(shardOf(r.groups.Routing(), ref)) != nil {
				_ = local.Sleep(ctx, replicaGrace)
			}
			r.mu.Lock()
			known, w.leader, w.polled = &t, &t, w.polled || w.hasReader()
			r.mu.Unlock()
			r.Wake(ref)
		}
	}
}

func (w *watch) hasReader() bool {
	for wt := range w.waiters {
		if wt.reader {
			return true
		}
	}
	return false
}

// keepFollowing reports whether a partition has had a reader since the last call.
func (r *Reader) keepFollowing(ref state.StreamRef, w *watch) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	w.followed, w.polled = w.polled || w.hasReader(), false
	r.pruneLocked(ref)
	return w.followed
}

func (r *Reader) awaitChange(ctx context.Context, ref state.StreamRef, known *tip) (t tip, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*longPoll)
	defer cancel()
	req := request{Ref: ref, Stale: true}
	if known != nil {
		req.Ref.ID, req.From = known.ID, known.End
	}
	err = r.groups.Read(ctx, func(routing *group.Routing) error {
		resp, err := askOnce(ctx, routing, wire.AskStreamWait, req)
		if err != nil {
			return err
		}
		return json.Unmarshal(resp, &t)
	})
	return t, err
}

func (r *Reader) answerWait(ctx context.Context, rep *group.Replica, req *request) ([]byte, error) {
	ctx, changed := context.WithTimeout(ctx, longPoll)
	defer changed()
	defer r.await(ctx, req.Ref, &waiter{wake: changed})()
	for {
		v, err := rep.State.Stream(state.StreamRef{Tenant: req.Ref.Tenant, Key: req.Ref.Key})
		if err != nil && !errors.Is(err, state.ErrNoStream) {
			return nil, err
		}
		if v.ID != req.Ref.ID || v.End != req.From || ctx.Err() != nil {
			return json.Marshal(tip{v.ID, v.End})
		}
		<-ctx.Done()
	}
}
