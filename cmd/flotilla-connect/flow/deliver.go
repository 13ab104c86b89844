package flow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/config"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/message"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/rule"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/sink"
)

type (
	attemptFn func(ctx context.Context) error
	// retryFn runs an attempt as often as its owner likes.
	retryFn func(attemptFn) error
)

// Reasons for which Render skips a message.
var (
	ErrFiltered = errors.New("where is false")
	ErrLooped   = errors.New("the message has passed this way before")
)

// loopGuard is a sink whose messages can come back.
type loopGuard interface {
	Passed(m *message.Message) bool
}

// Render passes a message through a connector's rule, for the real run and for a dry one.
func Render(c *config.Connector, to sink.Sink, m *message.Message) (any, error) {
	if guard, ok := to.(loopGuard); ok && guard.Passed(m) {
		return nil, ErrLooped
	}
	in := rule.NewInput(m, c.Payload)
	if holds, err := c.Where.Holds(in); !holds {
		return nil, cmp.Or(err, ErrFiltered)
	}
	return to.Render(in)
}

// Deliver settles a batch with one attempt for each step. It is for a Session without a Source and a Brake.
func (s *Session) Deliver(ctx context.Context, batch []*message.Message) error {
	_, err := s.deliver(batch, func(attempt attemptFn) error { return s.once(ctx, attempt) })
	return err
}

// deliver returns how many messages from the start of the batch may be acknowledged: all, unless the brake
// engages.
func (s *Session) deliver(batch []*message.Message, retry retryFn) (n int, err error) {
	records := make([]*sink.Record, len(batch))
	for i, m := range batch {
		data, err := Render(s.Connector, s.Sink, m)
		records[i] = &sink.Record{Data: data, Rejected: err}
	}
	if err := s.store(records, retry); err != nil {
		return 0, err
	}
	var letters []Letter
	for now := time.Now(); n < len(batch); n++ {
		switch why := records[n].Rejected; {
		case why == nil:
			s.Counters.Stored.Add(1)
			s.Counters.Latency.Observe(max(0, now.Sub(batch[n].Time).Seconds()))
		case errors.Is(why, ErrFiltered):
			s.Counters.Filtered.Add(1)
		case errors.Is(why, ErrLooped):
			s.Counters.Looped.Add(1)
		case s.Brake.allow(now, why):
			letters = append(letters, Letter{batch[n], message.Line(why.Error())})
		default:
			s.Log.Error(s.Brake.reason(), zap.String("event", "connector.stopped"))
			return n, s.bury(letters, retry)
		}
	}
	return n, s.bury(letters, retry)
}

// store halves a batch that the target rejects, until each record is stored or marked.
func (s *Session) store(records []*sink.Record, retry retryFn) error {
	open := slices.DeleteFunc(slices.Clone(records), (*sink.Record).Settled)
	if planted("half-batch") {
		open = open[len(open)/2:]
	}
	if len(open) == 0 {
		return nil
	}
	var sent int
	err := retry(func(ctx context.Context) error {
		sent = len(open)
		err := s.Sink.Store(ctx, open)
		if open = slices.DeleteFunc(open, (*sink.Record).Settled); len(open) == 0 {
			return nil
		}
		return err
	})
	switch {
	case !sink.IsRejection(err):
		return err
	case sent == 1:
		open[0].Rejected = err
		return nil
	}
	if err := s.store(open[:len(open)/2], retry); err != nil {
		return err
	}
	return s.store(open[len(open)/2:], retry)
}

func (s *Session) bury(letters []Letter, retry retryFn) error {
	if len(letters) == 0 {
		return nil
	}
	rest := letters
	err := retry(func(ctx context.Context) (err error) {
		if rest, err = s.Dead.Keep(ctx, rest); err == nil {
			return nil
		}
		if err = fmt.Errorf("keep a dead letter: %w", err); sink.IsRejection(err) {
			return sink.Refuse(err) // the message has nowhere else to go
		}
		return err
	})
	if err == nil {
		s.Counters.Dead.Add(int64(len(letters)))
		s.Log.Warn("messages became dead letters", zap.String("event", "connector.dead"),
			zap.Int("count", len(letters)), zap.String("topic", letters[0].Topic),
			zap.String("err", letters[0].Reason))
	}
	return err
}
