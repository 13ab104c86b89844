package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/dead"
	"github.com/flotilla-mqtt/flotilla/internal/connect/link"
	"github.com/flotilla-mqtt/flotilla/internal/connect/queue"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink/amqp"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink/jsonl"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink/kafka"
)

// Probe verifies the source, the target and the dead letters of a connector, and returns what is certain to
// fail. It stores nothing and does not disturb the connector. See sink.OnUnverified and sink.OnAdvice.
func Probe(ctx context.Context, c *config.Connector, to sink.Sink) (problems error) {
	verify := func(part string, broker *config.Broker, probe func(context.Context) error) error {
		limit := time.Duration(c.Timeout)
		if broker != nil { // a probe logs in up to twice, and may try the silent nodes first
			limit += 2 * link.Patience * time.Duration(len(broker.URLs)-1)
		}
		limited, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		err := probe(sink.OnUnverified(limited, func(text string) { sink.Unverified(ctx, "%s: %s", part, text) }))
		if err != nil {
			return fmt.Errorf("%s: %w", part, err)
		}
		return nil
	}
	cluster := &c.Main.Cluster
	target, _ := c.TargetBroker()
	problems = errors.Join(
		verify("source", c.SourceBroker(), func(ctx context.Context) error { return probeSource(ctx, c) }),
		verify("target", target, to.Probe))
	if err := verify("dead letters", cluster, func(ctx context.Context) error { return dead.Probe(ctx, c) }); err != nil {
		sink.Advise(ctx, "the first bad message will block the connector: %v", err)
	} else {
		link.ProbeNodes(ctx, cluster, c.Group())
	}
	if c.DeadDir != "" {
		if err := verify("dead_dir", nil, jsonl.New(&config.File{Dir: c.DeadDir}, c.Name).Probe); err != nil {
			sink.Advise(ctx, "an oversized dead letter will block the connector: %v", err)
		}
	}
	return cmp.Or(problems, ctx.Err())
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
