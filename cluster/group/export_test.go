package group

import (
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/local"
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
