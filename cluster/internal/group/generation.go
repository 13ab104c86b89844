package group

import (
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// This file has what a shard leader does for the gateways while its shard splits.

// feedGeneration returns the generation of the shard's routes, and whether the feed may send a dump of them. A
// child sends none before its Cut. Neither does a parent once the view has the split: a gateway that has just
// started could serve with those routes, although the child's leader does not wait for it yet (I5).
func (l *Lead) feedGeneration() (generation uint32, dumps bool) {
	generation, v := l.State.Generation(), l.gs.View()
	known := l.Shard <= v.Shards || generation > 0
	return generation, known && !l.State.IsCopy() && v.Generation(l.Shard) <= generation
}

// followGeneration restarts the feed after a Cut. It does not block.
func (l *Lead) followGeneration(index uint64) {
	if l.feed.Follow(index) {
		l.redump.Store(true)
		l.fullChanged.Store(true)
		l.Wake()
	}
}

// submit passes a lane's batch to the merger, unless the shard would refuse it. Lanes resend a refused batch 50
// times a second, which would fill the log of a frozen shard.
func (l *Lead) submit(batch []byte, wait time.Duration, done func(command.BatchResult, uint64, error)) {
	if b, err := command.DecodeBatch(batch); err == nil && l.State.Serves(b.Generation) != nil {
		done(command.BatchResult{Code: command.WrongGeneration}, 0, nil)
		return
	}
	l.merge.SubmitLingering(batch, wait, done)
}

// frozenError returns ErrMoved if a frozen shard has refused the commands of its own leader.
func frozenError(res command.BatchResult) error {
	var first command.Result
	r := command.NewResultReader(res.Results)
	if ok, _ := r.Next(&first); ok && first.Code == command.Frozen {
		return ErrMoved
	}
	return nil
}

// Switched reports whether every gateway that is up has the routes of a shard in the given generation. A
// gateway accepts them only together with the slot map of that generation.
func (gs *Set) Switched(ctx context.Context, shard, generation uint32) (bool, error) {
	resp, err := gs.AskLeader(ctx, shard, wire.AskSwitched, wire.Uint(wire.Uint(nil, uint64(shard)), uint64(generation)))
	if err != nil {
		return false, err
	}
	d := wire.Dec{B: resp}
	return d.Bool(), d.Err()
}

func (gs *Set) answerSwitched(_ context.Context, d *wire.Dec) ([]byte, error) {
	shard, generation := uint32(d.Uint()), uint32(d.Uint())
	l := gs.Leading(shard)
	if d.Err() != nil || l == nil {
		return nil, local.ErrNoLeader
	}
	return wire.Bool(nil, l.feed.Confirmed(generation)), nil
}
