package flow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

type (
	attemptFn func(ctx context.Context) error
	// retryFn runs an attempt as often as its owner likes.
	retryFn func(attemptFn) error
)

// Reasons for which Render skips a message.
var (
	ErrFiltered = errors.New("where is false")
	ErrLooped   = errors.New("the message has already passed through this broker")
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
	if m.Damage != nil {
		return nil, m.Damage
	}
	in := c.Decoder.Input(m, c.Payload)
	if holds, err := c.Where.Holds(in); !holds {
		return nil, cmp.Or(err, ErrFiltered)
	}
	return to.Render(in)
}

// Deliver settles a batch with one attempt for each step. It is for a Session without a Source and a Brake.
func (s *Session) Deliver(ctx context.Context, batch []*message.Message) error {
	once := func(attempt attemptFn) error { return s.once(ctx, attempt) }
	s.Connector.Decoder.Reset() // dead letters are no unbroken sequence
	entries := s.render(batch)
	if err := s.store(entries, once); err != nil {
		return err
	}
	_, err := s.finish(entries, once)
	return err
}

func (s *Session) render(batch []*message.Message) []*entry {
	entries := make([]*entry, len(batch))
	for i, m := range batch {
		data, err := Render(s.Connector, s.Sink, m)
		entries[i] = &entry{Message: m, record: sink.Record{Data: data, Rejected: err}}
	}
	return entries
}

// finish keeps the dead letters among the settled entries at the start. It returns how many entries may be
// acknowledged: all of those, unless the brake engages.
func (s *Session) finish(entries []*entry, retry retryFn) (n int, err error) {
	var letters []Letter
	for now := time.Now(); n < len(entries) && entries[n].record.Settled(); n++ {
		switch e, why := entries[n], entries[n].record.Rejected; {
		case why == nil:
			s.Brake.stored(now, e.Topic)
		case errors.Is(why, ErrFiltered):
			s.Counters.Filtered.Add(1)
		case errors.Is(why, ErrLooped):
			s.Counters.Looped.Add(1)
		case errors.Is(why, sink.ErrExpired):
			s.Counters.Expired.Add(1)
		case errors.Is(why, errSkipped) || sink.IsCollision(why) || s.Brake.allow(now, e.Topic, why):
			letters = append(letters, Letter{e.Message, message.Line(why.Error())})
		default:
			s.Log.Error(s.Brake.reason(), zap.String("event", "connector.stopped"))
			return n, s.bury(letters, retry)
		}
	}
	return n, s.bury(letters, retry)
}

// store sends the open entries and counts those that the target has stored.
func (s *Session) store(entries []*entry, once retryFn) error {
	records := make([]*sink.Record, len(entries))
	for i, e := range entries {
		records[i] = &e.record
	}
	err := s.bisect(records, once)
	now := time.Now()
	for _, e := range entries {
		if e.counted && e.record.Rejected != nil { // the target has the message, and rejects the duplicate
			e.record.Stored, e.record.Rejected = true, nil
		}
		if e.record.Stored && !e.counted {
			e.counted = true
			s.Counters.Stored.Add(1)
			if e.record.Repeated {
				s.Counters.Repeated.Add(1)
			}
			s.Counters.Latency.Observe(max(0, now.Sub(e.Time).Seconds()))
		}
	}
	return err
}

// bisect halves a batch that the target rejects, until each record is settled or another error occurs.
func (s *Session) bisect(records []*sink.Record, once retryFn) error {
	open := slices.DeleteFunc(slices.Clone(records), (*sink.Record).Settled)
	if planted("half-batch") {
		markStored(open[:len(open)/2])
		open = open[len(open)/2:]
	}
	sent := len(open)
	if sent == 0 {
		return nil
	}
	err := once(func(ctx context.Context) error { return s.Sink.Store(ctx, open) })
	switch open = slices.DeleteFunc(open, (*sink.Record).Settled); {
	case err == nil || len(open) == 0:
		markStored(open)
		return nil
	case !sink.IsRejection(err):
		return err
	case sent == 1:
		open[0].Rejected = err
		return nil
	}
	if err := s.bisect(open[:len(open)/2], once); err != nil {
		return err
	}
	return s.bisect(open[len(open)/2:], once)
}

func markStored(records []*sink.Record) {
	for _, r := range records {
		r.Stored = true
	}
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
		if err = fmt.Errorf("store a dead letter: %w", err); sink.IsRejection(err) {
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
