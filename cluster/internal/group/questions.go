package group

import (
	"context"
	"encoding/json"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

// Register adds the handlers for the questions that a leader answers about its group.
func (gs *Set) Register(q *wire.Questions) {
	q.Handle(wire.AskSwitched, gs.answerSwitched)
	q.Handle(wire.AskMayRoute, gs.answerMayRoute)
	q.Handle(wire.AskControlContact, gs.answerControlContact)
	q.Handle(wire.AskClocks, gs.clocks.Answer)
	q.Handle(wire.AskRouted, gs.answerRouted)
	q.Handle(wire.AskGuarded, func(ctx context.Context, d *wire.Dec) ([]byte, error) { return gs.answerGuarded(ctx, q, d) })
	q.Handle(wire.AskGroup, func(_ context.Context, d *wire.Dec) ([]byte, error) {
		shard := uint32(d.Uint())
		if err := d.Err(); err != nil {
			return nil, err
		}
		info, err := gs.localInfo(shard)
		if err != nil {
			return nil, err
		}
		return json.Marshal(info)
	})
	q.Handle(wire.AskTransfer, func(ctx context.Context, d *wire.Dec) ([]byte, error) {
		shard, to := uint32(d.Uint()), d.String()
		if err := d.Err(); err != nil {
			return nil, err
		}
		return nil, gs.localTransfer(ctx, shard, to)
	})
	q.Handle(wire.AskReadIndex, func(ctx context.Context, d *wire.Dec) ([]byte, error) {
		group := uint32(d.Uint())
		if err := d.Err(); err != nil {
			return nil, err
		}
		index, err := gs.LocalReadIndex(ctx, group)
		return wire.Uint(nil, index), err
	})
	q.Handle(wire.AskEffective, func(ctx context.Context, d *wire.Dec) ([]byte, error) {
		shard, index, gate := uint32(d.Uint()), d.Uint(), d.Uint()
		l := gs.Leading(shard)
		if d.Err() != nil || l == nil {
			return nil, local.ErrNoLeader
		}
		return nil, l.effective(ctx, index, gate)
	})
	q.Handle(wire.AskWill, func(ctx context.Context, d *wire.Dec) ([]byte, error) {
		shard, seq := uint32(d.Uint()), d.Uint()
		l := gs.Leading(shard)
		if d.Err() != nil || l == nil {
			return nil, local.ErrNoLeader
		}
		return nil, l.Origins.WaitOne(ctx, seq)
	})
}

// answerRouted handles wire.AskRouted.
func (gs *Set) answerRouted(ctx context.Context, d *wire.Dec) ([]byte, error) {
	shard := uint32(d.Uint())
	seqs := make([]uint64, d.Count())
	for i := range seqs {
		seqs[i] = d.Uint()
	}
	if err := d.Err(); err != nil {
		return nil, err
	}
	l := gs.Leading(shard)
	if l == nil {
		return nil, local.ErrNoLeader
	}
	resp := wire.Bool(make([]byte, 0, 1+len(seqs)), l.Origins.Paused())
	for _, routed := range l.Origins.WaitRouted(ctx, seqs) {
		resp = wire.Bool(resp, routed)
	}
	return resp, nil
}
