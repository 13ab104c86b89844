package admin

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

// Register names the questions that an Admin answers.
func (ad *Admin) Register(q *wire.Questions) {
	ad.registerSelect(q)
	ad.registerVerify(q)
	ad.Audit.Register(q)
	q.Handle(wire.AskChangeSession, ad.answerChangeSession)
	q.Handle(wire.AskQueue, ad.answerQueue)
	q.Handle(wire.AskPurgeMessage, ad.answerChangeSession)
	q.Handle(wire.AskPlanRemoval, answerWithJSON(ad, ad.answerPlanRemoval))
	q.Handle(wire.AskPlanPurge, ad.answerPlanPurge)
	q.Handle(wire.AskReceipts, answerWithJSON(ad, ad.answerReceipts))
	q.Handle(wire.AskShares, ad.answerShares)
	q.Handle(wire.AskDebug, func(ctx context.Context, _ *wire.Dec) ([]byte, error) { return ad.answerDebug(ctx) })
	q.Handle(wire.AskEvents, func(ctx context.Context, d *wire.Dec) ([]byte, error) { return ad.answerEvents(ctx, d.B) })
	q.Handle(wire.AskExplain, func(ctx context.Context, d *wire.Dec) ([]byte, error) { return ad.answerExplain(ctx, d.B) })
	q.Handle(wire.AskPause, func(_ context.Context, d *wire.Dec) ([]byte, error) { return ad.answerPause(d.B) })
	q.Handle(wire.AskNodeInfo, func(_ context.Context, d *wire.Dec) ([]byte, error) { return ad.answerNodeInfo(d.B) })
	q.Handle(wire.AskClients, func(ctx context.Context, d *wire.Dec) ([]byte, error) { return ad.answerClients(ctx, d.B) })
	q.Handle(wire.AskSessions, func(ctx context.Context, d *wire.Dec) ([]byte, error) { return ad.answerSessions(ctx, d.B) })
}
