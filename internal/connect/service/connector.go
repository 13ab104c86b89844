package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/dead"
	"github.com/flotilla-mqtt/flotilla/internal/connect/each"
	"github.com/flotilla-mqtt/flotilla/internal/connect/flow"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/queue"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink/amqp"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink/broker"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink/clickhouse"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink/jsonl"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink/kafka"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink/mongodb"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink/mysql"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink/postgres"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink/web"
)

// NewSink makes the target of a connector. It does not connect yet.
func NewSink(c *config.Connector) (sink.Sink, error) {
	to, err := newTarget(c)
	if err != nil {
		return nil, err
	}
	return each.Wrap(c, to), nil
}

func newTarget(c *config.Connector) (sink.Sink, error) {
	switch to := c.To; {
	case to.Postgres != nil:
		s, err := postgres.New(to.Postgres)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.File, err)
		}
		return s, nil
	case to.MySQL != nil:
		s, err := mysql.New(to.MySQL)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.File, err)
		}
		return s, nil
	case to.MongoDB != nil:
		s, err := mongodb.New(to.MongoDB)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.File, err)
		}
		return s, nil
	case to.ClickHouse != nil:
		return clickhouse.New(to.ClickHouse), nil
	case to.AMQP != nil:
		return amqp.NewSink(to.AMQP), nil
	case to.HTTP != nil:
		return web.NewHook(to.HTTP, c.Name), nil
	case to.Influx != nil:
		return web.NewInflux(to.Influx), nil
	case to.Kafka != nil:
		return kafka.NewSink(to.Kafka), nil
	case to.File != nil:
		return jsonl.New(to.File, c.Name), nil
	case to.None != nil:
		return sink.None{}, nil
	default:
		return broker.New(c), nil
	}
}

// Replay gives the dead letters of a connector to its rule and its target. What fails again stays a dead
// letter. It stops when the target is unreachable, busy or refusing.
func Replay(ctx context.Context, c *config.Connector, to sink.Sink) (*flow.Counters, error) {
	box := dead.NewBox(c)
	defer box.Close()
	s := &flow.Session{
		Connector: c, Sink: to, Dead: spill{box, c}, Counters: &newTally(c.Name).Counters,
		Log: zap.NewNop(),
	}
	var halt error
	_, err := box.Take(ctx, func(m *message.Message) error {
		if halt != nil {
			return halt
		}
		failure := s.Deliver(ctx, []*message.Message{m})
		if failure == nil || sink.IsUnreachable(failure) {
			return failure
		}
		// The letter moves to the end of the inbox, so that it cannot block the replay of the others.
		again := flow.Letter{Message: m, Reason: message.Line(failure.Error())}
		if _, err := s.Dead.Keep(ctx, []flow.Letter{again}); err != nil {
			return failure
		}
		s.Counters.Dead.Add(1)
		if sink.IsRefusal(failure) || errors.As(failure, new(*sink.BusyError)) {
			halt = failure
		}
		return nil
	})
	return s.Counters, cmp.Or(err, halt)
}

// connector runs one version of a connector's file.
type connector struct {
	keys     *config.Connector
	lg       *zap.Logger
	tally    *tally
	brake    *flow.Brake
	box      *dead.Box
	sessions []*flow.Session
	stop     context.CancelFunc
	done     chan struct{}
}

// newConnector takes over the counts and the filters of the version before it, which may be nil.
func newConnector(keys *config.Connector, before *connector, lg *zap.Logger) (*connector, error) {
	c := &connector{
		keys: keys, lg: lg.With(zap.String("connector", keys.Name)), tally: newTally(keys.Name),
		brake: flow.NewBrake(keys.MaxDeadPerMinute), box: dead.NewBox(keys), done: make(chan struct{}),
	}
	var filters []string
	if before != nil {
		c.tally = before.tally
		if from := keys.SourceBroker(); from != nil && from.Is(before.keys.SourceBroker()) {
			filters = append(before.former(), before.keys.From.Filters...)
		}
	}
	for n := range keys.Sessions {
		to, err := NewSink(keys)
		if err != nil {
			return nil, err
		}
		if warner, ok := to.(sink.Warner); ok {
			warner.OnWarning(func(text string) { c.lg.Warn(text, zap.String("event", "connector.target_warning")) })
		}
		s := &flow.Session{
			Connector: keys, Sink: to, Dead: spill{c.box, keys}, Brake: c.brake,
			Counters: &c.tally.Counters, Log: c.lg,
		}
		if keys.From.Kafka != nil {
			s.Source = kafka.NewSource(keys)
		} else if keys.From.AMQP != nil {
			s.Source = amqp.NewSource(keys.From.AMQP)
		} else {
			source := queue.New(keys, n, filters, c.lg)
			if before != nil && n < len(before.sessions) {
				if old, ok := before.sessions[n].Source.(*queue.Source); ok {
					source.Inherit(old)
				}
			}
			s.Source = source
		}
		c.sessions = append(c.sessions, s)
	}
	return c, nil
}

// run begins when the version before it has ended, since both have the same client ids.
func (c *connector) run(ctx context.Context, before <-chan struct{}) {
	defer close(c.done)
	if before != nil {
		<-before
	}
	var sessions sync.WaitGroup
	for _, s := range c.sessions {
		sessions.Go(func() {
			defer s.Sink.Close()
			s.Run(ctx)
		})
	}
	c.box.Tend(ctx, c.lg)
	sessions.Wait()
	c.box.Close()
}

// former returns the filters that the file no longer has, and whose queues are still read.
func (c *connector) former() (filters []string) {
	for _, s := range c.sessions {
		if source, ok := s.Source.(*queue.Source); ok {
			filters = append(filters, source.Former()...)
		}
	}
	slices.Sort(filters)
	return slices.Compact(filters)
}
