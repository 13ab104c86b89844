package split

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
)

const (
	// roomEvery is how often an attempt asks each node of the child for its free disk space.
	roomEvery = 100 * time.Millisecond
	// maxReserve covers what a copy writes between two such checks, and what the databases have yet to flush.
	maxReserve = 64 << 20
)

// RoomNeeded returns the Room that a node needs before it receives a copy. A replica of the child holds the copy
// twice at first: in its log and in its state.
func RoomNeeded(copyBytes int64) int64 { return 2*copyBytes + reserve(copyBytes) }

// reserve returns the Room that a copy must leave. A small shard can be split on a small disk.
func reserve(copyBytes int64) int64 { return min(copyBytes, maxReserve) }

// watchRoom fails the attempt when a node of the child is about to fall below limits.disk_free_min, which would
// stop the publishers of the whole cluster. Each node has a goroutine, so one that hangs hides no other.
func (a *attempt) watchRoom(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	least := reserve(sizeOf(a.parent).Bytes)
	var wg sync.WaitGroup
	for _, node := range a.groups.View().Placement[a.split.Child] {
		wg.Go(func() {
			for local.Sleep(ctx, roomEvery) == nil {
				if room, err := RoomOf(ctx, a.peers, node); err == nil && room.Bytes < least {
					a.noRoom.Store(new(fmt.Errorf("node %s is %w", node, errNoRoom)))
					return
				}
			}
		})
	}
	return func() {
		cancel()
		wg.Wait()
	}
}
