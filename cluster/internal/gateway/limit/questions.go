package limit

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

// Register names the questions that a Guard answers.
func (l *Guard) Register(q *wire.Questions) {
	l.Quotas.Register(q)
	q.Handle(wire.AskConfigure, l.answerConfigure)
	q.Handle(wire.AskFull, func(_ context.Context, d *wire.Dec) ([]byte, error) { return nil, l.full.hear(d) })
	q.Handle(wire.AskRetainedCount, func(_ context.Context, d *wire.Dec) ([]byte, error) {
		return l.answerRetainedCount(d)
	})
}
