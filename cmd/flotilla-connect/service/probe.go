package service

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/config"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/dead"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/internal/amqp"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/kafka"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/link"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/queue"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/sink"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/sink/jsonl"
)

// Probe verifies the source, the target and the dead letters of a connector, and returns the problems of all of
// them. It stores nothing and does not disturb the connector. See sink.OnUnverified and sink.OnAdvice.
func Probe(ctx context.Context, c *config.Connector, to sink.Sink) (problems error) {
	verify := func(part string, probe func(context.Context) error) bool {
		limited, cancel := context.WithTimeout(ctx, time.Duration(c.Timeout))
		defer cancel()
		err := probe(sink.OnUnverified(limited, func(text string) { sink.Unverified(ctx, "%s: %s", part, text) }))
		if err != nil {
			problems = errors.Join(problems, fmt.Errorf("%s: %w", part, err))
		}
		return err == nil
	}
	verify("source", func(ctx context.Context) error { return probeSource(ctx, c) })
	verify("target", to.Probe)
	if verify("dead letters", func(ctx context.Context) error { return dead.Probe(ctx, c) }) {
		verify("cluster", func(ctx context.Context) error { return link.ProbeNodes(ctx, &c.Main.Cluster, c.Group()) })
	}
	if c.DeadDir != "" {
		verify("dead_dir", jsonl.New(&config.File{Dir: c.DeadDir}, c.Name).Probe)
	}
	return problems
}

func probeSource(ctx context.Context, c *config.Connector) error {
	switch {
	case c.From.Kafka != nil:
		return kafka.NewSource(c).Probe(ctx)
	case c.From.AMQP != nil:
		return amqp.Probe(ctx, c.From.AMQP)
	default:
		return queue.Probe(ctx, c)
	}
}
