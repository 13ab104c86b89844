package control

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

// Register adds the handlers for the questions of this package. Most of them go to the control leader.
func (c *Control) Register(q *wire.Questions) {
	q.Handle(wire.AskMember, func(ctx context.Context, d *wire.Dec) ([]byte, error) { return answerDecide(ctx, d.B, c.judge) })
	q.Handle(wire.AskKeys, func(ctx context.Context, d *wire.Dec) ([]byte, error) {
		return answerDecide(ctx, d.B, c.judgeKey)
	})
	q.Handle(wire.AskRoster, func(ctx context.Context, d *wire.Dec) ([]byte, error) {
		return answerDecide(ctx, d.B, c.commitRoster)
	})
	q.Handle(wire.AskSettings, func(ctx context.Context, d *wire.Dec) ([]byte, error) {
		return answerDecide(ctx, d.B, c.changeSettings)
	})
	q.Handle(wire.AskRestore, func(ctx context.Context, d *wire.Dec) ([]byte, error) {
		return answerDecide(ctx, d.B, c.judgeRestore)
	})
	q.Handle(wire.AskSplit, func(ctx context.Context, d *wire.Dec) ([]byte, error) {
		return answerDecide(ctx, d.B, c.judgeSplit)
	})
	q.Handle(wire.AskSwapRecords, func(ctx context.Context, d *wire.Dec) ([]byte, error) {
		return answerDecide(ctx, d.B, c.swapRecords)
	})
	q.Handle(wire.AskPromote, func(ctx context.Context, d *wire.Dec) ([]byte, error) {
		return answerDecide(ctx, d.B, c.judgePromotion)
	})
	q.Handle(wire.AskKeysCurrent, func(ctx context.Context, _ *wire.Dec) ([]byte, error) { return nil, c.renewKeyLease(ctx) })
	q.Handle(wire.AskLease, c.answerLease)
	q.Handle(wire.AskFence, c.answerFence)
	q.Handle(wire.AskLapse, c.answerLapse)
	q.Handle(wire.AskLeave, func(_ context.Context, d *wire.Dec) ([]byte, error) {
		node, inc := d.String(), d.Uint()
		if err := d.Err(); err != nil {
			return nil, err
		}
		return nil, c.leave(node, inc)
	})
}
