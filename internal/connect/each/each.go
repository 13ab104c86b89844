package each

import (
	"context"
	"fmt"
	"slices"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/flow"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// Sink gives the target a record for each item of a list.
type Sink struct {
	sink.Sink
	list *rule.Value
	most int // records in one call of the target
}

// Wrap returns the target itself unless the connector has the key each.
func Wrap(c *config.Connector, to sink.Sink) sink.Sink {
	if c.Each == nil {
		return to
	}
	return &Sink{Sink: to, list: c.Each, most: c.Batch.Messages}
}

// items are the records of one message. They keep their marks between attempts.
type items []*sink.Record

func (all items) MarshalJSON() ([]byte, error) {
	data := make([]any, len(all))
	for i, r := range all {
		data[i] = r.Data
	}
	return rule.JSON(data)
}

// emptyList is flow.ErrFiltered with another text.
type emptyList struct{}

func (emptyList) Error() string { return "each has no items" }
func (emptyList) Unwrap() error { return flow.ErrFiltered }

// Passed asks the target's loop detection, if it has one.
func (s *Sink) Passed(m *message.Message) bool {
	guard, ok := s.Sink.(interface{ Passed(*message.Message) bool })
	return ok && guard.Passed(m)
}

// OnWarning passes on the warnings of the target, if it has any.
func (s *Sink) OnWarning(warn func(string)) {
	if warner, ok := s.Sink.(sink.Warner); ok {
		warner.OnWarning(warn)
	}
}

// Render renders all items, or none.
func (s *Sink) Render(in *rule.Input) (any, error) {
	var all items
	err := s.list.Each(in, func() error {
		data, err := s.Sink.Render(in)
		all = append(all, &sink.Record{Data: data})
		return err
	})
	if err == nil && len(all) == 0 {
		err = emptyList{}
	}
	return all, err
}

// Store sends the open items in order, and marks the messages whose items are all settled.
func (s *Sink) Store(ctx context.Context, batch []*sink.Record) (err error) {
	var open []*sink.Record
	for _, r := range batch {
		open = append(open, r.Data.(items)...)
	}
	for chunk := range slices.Chunk(slices.DeleteFunc(open, (*sink.Record).Settled), s.most) {
		if err = s.store(ctx, chunk, len(batch) == 1); err != nil {
			break
		}
	}
	for _, r := range batch {
		settle(r)
	}
	return err
}

// store leaves a rejection to the flow while it has several messages to halve. Within one message it finds the
// rejected items itself, so that the others are stored.
func (s *Sink) store(ctx context.Context, records []*sink.Record, halve bool) error {
	if len(records) == 0 {
		return nil
	}
	err := s.Sink.Store(ctx, records)
	open := slices.DeleteFunc(slices.Clone(records), (*sink.Record).Settled)
	switch {
	case err == nil || len(open) == 0:
		for _, r := range open {
			r.Stored = true
		}
		return nil
	case !halve || !sink.IsRejection(err):
		return err
	case len(records) == 1:
		return open[0].Mark(err)
	}
	if err := s.store(ctx, open[:len(open)/2], true); err != nil {
		return err
	}
	return s.store(ctx, open[len(open)/2:], true)
}

func settle(r *sink.Record) {
	all := r.Data.(items)
	if slices.ContainsFunc(all, func(item *sink.Record) bool { return !item.Settled() }) {
		return
	}
	if i := slices.IndexFunc(all, func(item *sink.Record) bool { return item.Rejected != nil }); i >= 0 {
		r.Rejected = fmt.Errorf("item %d: %w", i, all[i].Rejected)
		return
	}
	r.Stored, r.Repeated = true, true
	for _, item := range all {
		r.Repeated = r.Repeated && item.Repeated
		item.Stored, item.Repeated = false, false // the flow may send the message again, to restore the order
	}
}
