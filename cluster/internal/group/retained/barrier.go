package retained

import (
	"context"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/rounds"
)

// After a round over all shards that served at least busyRound reads, the next one waits for further reads: as long
// as the round took, but at most maxRoundPause.
const busyRound, maxRoundPause = 4, 20 * time.Millisecond

type replicaSet map[*group.Replica]bool

// barrier makes one read of local replicas linearizable. One goroutine uses it.
type barrier struct {
	rr *Reader
	// all is the round that a read of every shard shares with others, until current has its result.
	all     *rounds.Round[struct{}, replicaSet]
	current replicaSet
}

func (rr *Reader) newBarrier(everyShard bool) *barrier {
	b := &barrier{rr: rr}
	if everyShard {
		b.all = rr.allShards.Join(struct{}{}, struct{}{})
	}
	return b
}

// begin starts the quorum round of a replica, and returns the argument for wait.
func (b *barrier) begin(r *group.Replica) *rounds.Round[struct{}, uint64] {
	if b == nil || b.all != nil {
		return nil
	}
	return b.rr.barriers.Join(r.ID)
}

// wait returns when a replica has applied what was committed before newBarrier. A nil barrier permits a stale read.
func (b *barrier) wait(ctx context.Context, r *group.Replica, own *rounds.Round[struct{}, uint64]) (err error) {
	if b == nil {
		return nil
	}
	if b.all != nil && b.current == nil {
		b.current, err = b.all.Wait(ctx)
	}
	if err == nil && !b.current[r] {
		if own == nil { // the replica is newer than the round
			own = b.rr.barriers.Join(r.ID)
		}
		err = awaitIndex(ctx, r, own)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", local.ErrNoLeader, err)
	}
	return nil
}

func awaitIndex(ctx context.Context, r *group.Replica, round *rounds.Round[struct{}, uint64]) error {
	index, err := round.Wait(ctx)
	if err != nil {
		return err
	}
	return r.Group.WaitApplied(ctx, index)
}

// catchUpAll is the request of Reader.allShards. Its messages leave together, so they share system calls.
func (rr *Reader) catchUpAll(struct{}, []struct{}) (replicaSet, error) {
	ctx, cancel := context.WithTimeout(rr.Ctx, rr.groups.OutcomeLimit())
	defer cancel()
	var replicas []*group.Replica
	var indexes []*rounds.Round[struct{}, uint64]
	for _, l := range rr.groups.Lanes() {
		if r := rr.groups.ServingReplica(l.Shard); r != nil {
			replicas, indexes = append(replicas, r), append(indexes, rr.barriers.Join(r.ID))
		}
	}
	current := make(replicaSet, len(replicas))
	for i, r := range replicas {
		if err := awaitIndex(ctx, r, indexes[i]); err != nil {
			return nil, fmt.Errorf("catch up with shard %d: %w", r.ID, err)
		}
		current[r] = true
	}
	return current, nil
}

func (rr *Reader) pauseRounds(reads int, took time.Duration) {
	if reads >= busyRound {
		_ = local.Sleep(rr.Ctx, min(took, maxRoundPause)) // the next round fails if the node stops
	}
}
