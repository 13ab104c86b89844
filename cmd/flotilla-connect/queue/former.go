package queue

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/flow"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/message"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/sink"
	"github.com/flotilla-mqtt/flotilla/router"
)

// A queue goes on receiving until its last member leaves, and MQTT cannot ask for its length. So a former
// queue counts as empty when it has delivered nothing from before the change for longer than a session lasts.
// By then an instance that was gone has given back what it held.
const (
	quietMargin = 2 * time.Second
	formerPoll  = time.Second
)

// oldQueue is the queue of a filter that the connector no longer has.
type oldQueue struct {
	since time.Time
	// backlog weighs the messages of one look. One from before the change weighs a whole window. One without a
	// time weighs 1: a backlog of those would fill the window.
	backlog int
}

func (s *Source) addFormer(filter string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.former[filter] == nil && !slices.Contains(s.connector.From.Filters, filter) {
		s.former[filter] = &oldQueue{since: time.Now()}
	}
}

// Former returns the filters whose queues are still being emptied.
func (s *Source) Former() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.former))
}

func (s *Source) countFormer(m *message.Message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for filter, q := range s.former {
		if m.Receipt == nil || !router.Matches(filter, []byte(m.Topic)) {
			continue
		}
		if at, timed := message.TimeOf(m.ID); !timed {
			q.backlog++
		} else if !at.After(q.since) {
			q.backlog += flow.WindowSize
		}
	}
}

// hadBacklog ends one look at a former queue and begins the next.
func (s *Source) hadBacklog(filter string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.former[filter]
	had := q.backlog >= cmp.Or(s.size, flow.WindowSize)
	q.backlog = 0
	return had
}

// emptyFormer runs as long as the connection.
func (f *feed) emptyFormer(ctx context.Context) error {
	// The new queues exist only now. What was published until now may be in the old ones alone.
	f.mu.Lock()
	for _, q := range f.former {
		q.since = time.Now()
	}
	f.mu.Unlock()
	for {
		for _, filter := range f.Former() {
			err := f.empty(ctx, filter)
			if err != nil && !sink.IsRefusal(err) {
				return err
			}
			f.lg.Info("the connector has left a former filter", zap.String("event", "connector.left"),
				zap.String("filter", filter), zap.NamedError("err", err))
			f.mu.Lock()
			delete(f.former, filter)
			f.mu.Unlock()
		}
		if err := sleep(ctx, formerPoll); err != nil {
			return err
		}
	}
}

// empty reads a former queue to its end and leaves it. A plain session keeps what it has queued by itself.
func (f *feed) empty(ctx context.Context, filter string) error {
	if f.connector.From.Shared() {
		for more := true; more; more = f.hadBacklog(filter) {
			if err := f.look(ctx, filter); err != nil {
				return err
			}
		}
		if _, err := f.subscribe(ctx, f.client, filter, 0); err != nil {
			return err
		}
	}
	if _, err := f.client.Unsubscribe(ctx, f.subscription(filter)); err != nil || !f.hasNotes() {
		return err
	}
	return f.note(ctx, filter, "")
}

// look gives a queue the chance to deliver. SUBACK shows that the cluster works, and a settled window shows
// that the target does: silence means nothing without them.
func (f *feed) look(ctx context.Context, filter string) error {
	if f.hasNotes() { // a session that was done sooner has removed the note
		if err := f.note(ctx, filter, filter); err != nil && !sink.IsRefusal(err) {
			return err
		}
	}
	for _, quiet := range []time.Duration{time.Duration(f.connector.Main.SessionExpiry), quietMargin, 0} {
		if _, err := f.subscribe(ctx, f.client, filter, f.connector.Keep); err != nil {
			return err
		}
		if err := f.window.WaitSettled(ctx); err != nil {
			return err
		}
		if err := sleep(ctx, quiet); err != nil {
			return err
		}
	}
	return nil
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
