package group

import (
	"context"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// Tenure is one term in which this node leads a shard's Raft group. Unlike a Lead, it also exists for the child
// of a split that has not been cut yet, and for a shard that still has old rules. Such a shard has no Lead, so it
// takes no batches and no ticks, feeds no routes, originates nothing and is absent from LedShards.
type Tenure struct {
	*Replica
	// Ctx ends with the leadership.
	Ctx context.Context

	node    string
	cancel  context.CancelFunc
	standby chan struct{} // closed when standBy has returned; nil if the shard served from the start
	admit   atomic.Pointer[func(ctx context.Context, bytes int)]
}

// Tenure returns the tenure of this node in the replica's group, or nil if it does not lead.
func (r *Replica) Tenure() *Tenure { return r.tenure.Load() }

// Standby reports whether the replica belongs to a child that has not been cut, and so serves nobody.
func (r *Replica) Standby() bool {
	return r.State.IsCopy() || r.child && r.State.Generation() == 0
}

// onLeader starts and ends a tenure. Calls alternate.
func (gs *Set) onLeader(r *Replica, leading bool, term uint64) {
	if old := r.tenure.Swap(nil); old != nil {
		old.cancel()
		if old.standby != nil {
			<-old.standby
		}
	}
	if !leading || gs.Ctx.Err() != nil || r.Group == nil {
		gs.onShardLeader(r, false, term)
		return
	}
	t := &Tenure{Replica: r, node: gs.NodeID}
	t.Ctx, t.cancel = context.WithCancel(gs.Ctx)
	if r.Standby() || r.hasOldRules() {
		t.standby = make(chan struct{})
		gs.Go(func() { gs.standBy(t, term) })
	} else {
		gs.onShardLeader(r, true, term)
	}
	r.tenure.Store(t)
}

// standBy only keeps the group's members in line with the placement. It starts the Lead after the cut, and
// once the shard has current rules.
func (gs *Set) standBy(t *Tenure, term uint64) {
	defer close(t.standby)
	gs.Log.Debug("became leader of a shard", zap.Uint32("group", t.ID), zap.Uint64("term", term), zap.Bool("standby", true))
	ctx, cancel := context.WithCancel(t.Ctx)
	kept := make(chan struct{})
	go func() {
		defer close(kept)
		l := &Lead{gs: gs, Shard: t.ID, group: t.Group}
		for l.inform(ctx) != nil {
			if local.Sleep(ctx, lane.Retry) != nil {
				return
			}
		}
		l.keepReplicas(ctx)
	}()
	for t.Standby() && ctx.Err() == nil {
		select {
		case <-t.cut:
		case <-ctx.Done():
		}
	}
	gs.replaceOldRules(t)
	cancel()
	<-kept
	if t.Ctx.Err() == nil {
		gs.onShardLeader(t.Replica, true, term)
	}
}

// hasOldRules reports whether the shard has not been configured at local.OldestLevel or above. That is so for the data
// of an older version, and for every new shard.
func (r *Replica) hasOldRules() bool { return r.State.Settings().FeatureLevel < local.OldestLevel }

// replaceOldRules returns when the shard has current rules, or the tenure ends. It waits for the control leader to
// raise the level, and for a split to thaw or cut a frozen shard.
func (gs *Set) replaceOldRules(t *Tenure) {
	for t.hasOldRules() && t.Ctx.Err() == nil {
		v, err := gs.CurrentView(t.Ctx)
		if err == nil && v.FeatureLevel >= local.OldestLevel {
			_, err = t.Commit(t.Ctx, appendConfigure(v, setting.Current(v)))
		}
		if t.hasOldRules() {
			gs.Log.Debug("shard leader is waiting for its settings", zap.Uint32("group", t.ID), zap.Error(err))
			_ = local.Sleep(t.Ctx, lane.Retry) // the loop checks the context
		}
	}
}

// Commit appends one command of the leader to the log, ahead of the batches that wait in the merger, and
// returns its result. After an error the outcome is unknown.
func (t *Tenure) Commit(ctx context.Context, cmd []byte) (command.ResultCode, error) {
	type outcome struct {
		results any
		err     error
	}
	// A child has no time of its own. If its entry lands after the cut, it must not move the clock (I12).
	h := command.Header{Time: t.State.Clock(), Leader: t.node}
	if !t.Standby() {
		h.Time = t.Now()
	}
	ch := make(chan outcome, 1)
	entry := command.BuildEntry(nil, &h, command.AppendBatch(nil, &command.BatchHeader{}, cmd))
	t.Group.Propose(entry, func(results any, _ uint64, err error) { ch <- outcome{results, err} })
	select {
	case o := <-ch:
		batches, _ := o.results.([]command.BatchResult)
		if o.err != nil {
			return 0, o.err
		} else if len(batches) != 1 {
			return 0, raftfsm.ErrUnknownOutcome
		}
		results, err := command.DecodeResults(batches[0].Results, 1)
		if err != nil || len(results) != 1 {
			return 0, wire.ErrMalformed
		}
		return results[0].Code, nil
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

// Throttle makes the merger call admit before it proposes an entry, until stop is called. admit applies
// backpressure by blocking briefly.
func (t *Tenure) Throttle(admit func(ctx context.Context, bytes int)) (stop func()) {
	t.admit.Store(&admit)
	return func() { t.admit.Store(nil) }
}

// throttled is a replica's group as its merger sees it.
type throttled struct{ r *Replica }

func (g throttled) IsLeader() bool { return g.r.Group.IsLeader() }

func (g throttled) Propose(entry []byte, done func(results any, index uint64, err error)) {
	if t := g.r.Tenure(); t != nil {
		if admit := t.admit.Load(); admit != nil {
			(*admit)(t.Ctx, len(entry))
		}
	}
	g.r.Group.Propose(entry, done)
}
