package group

import (
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// HoldReplicas keeps the shard's leader, which this node is, from adding and removing replicas until release
// is called: as if a new one had much to take in.
func (gs *Set) HoldReplicas(shard uint32) (release func()) {
	l := gs.Leading(shard)
	l.informed.Store(false)
	return func() { l.informed.Store(true) }
}

// WaitReplica returns when this node has opened a replica of the shard, whatever is in it.
func (gs *Set) WaitReplica(ctx context.Context, shard uint32) {
	for gs.Replica(shard) == nil && local.Sleep(ctx, time.Millisecond) == nil {
	}
}

// stalledObserver blocks the control group's apply goroutine.
type stalledObserver struct {
	Observer
	resume <-chan struct{}
}

func (o stalledObserver) ControlChanged(before, after *state.ControlView) {
	<-o.resume
	o.Observer.ControlChanged(before, after)
}

// StallView stops the view after its next change, until resume is closed. The node must be idle.
func (gs *Set) StallView(resume <-chan struct{}) { gs.observer = stalledObserver{gs.observer, resume} }
