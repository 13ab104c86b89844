package queue

import (
	"context"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// A former queue is that of a filter which the connector no longer has. No session can know that it is empty:
// MQTT cannot ask for its length, and another session may hold the backlog. So a former queue is read and
// kept until the key leave names its filter.

const formerPoll = time.Second

func (s *Source) addFormer(filter string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Contains(s.connector.From.Filters, filter) {
		s.former[filter] = true
	}
}

// Former returns the filters of the former queues.
func (s *Source) Former() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.former))
}

// tendFormer runs as long as the connection.
func (f *feed) tendFormer(ctx context.Context) error {
	tended := map[string]time.Time{}
	for {
		if f.noteGone.Swap(false) {
			clear(tended)
		}
		for _, filter := range f.Former() {
			step := f.hold
			// A plain session keeps what it has queued, also without the subscription.
			if !f.connector.From.Shared() || slices.Contains(f.connector.Leave, filter) {
				step = f.leave
			}
			if time.Since(tended[filter]) < renewEvery {
				continue
			}
			tended[filter] = time.Now()
			if err := step(ctx, filter); sink.IsRefusal(err) {
				f.lg.Warn("a former filter is refused", zap.String("event", "connector.former_refused"),
					zap.String("filter", filter), zap.NamedError("err", err))
			} else if err != nil {
				return err
			}
		}
		if err := sleep(ctx, formerPoll); err != nil {
			return err
		}
	}
}

// hold reads a former queue, and has it kept and noted.
func (f *feed) hold(ctx context.Context, filter string) error {
	if _, err := f.subscribe(ctx, f.client, filter, f.connector.Keep); err != nil || !f.hasNotes() {
		return err
	}
	return f.note(ctx, filter, filter)
}

// leave lets a former queue end with its last member. The note goes also if the right to the filter is gone.
func (f *feed) leave(ctx context.Context, filter string) (refused error) {
	if f.connector.From.Shared() {
		if _, refused = f.subscribe(ctx, f.client, filter, 0); refused != nil && !sink.IsRefusal(refused) {
			return refused
		}
	}
	if _, err := f.client.Unsubscribe(ctx, f.subscription(filter)); err != nil {
		return err
	}
	if f.hasNotes() {
		if err := f.note(ctx, filter, ""); err != nil && !sink.IsRefusal(err) {
			return err
		}
	}
	f.mu.Lock()
	delete(f.former, filter)
	f.mu.Unlock()
	f.lg.Info("unsubscribed from a former filter", zap.String("event", "connector.left"),
		zap.String("filter", filter))
	return refused
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
