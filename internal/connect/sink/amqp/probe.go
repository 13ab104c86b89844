package amqp

import (
	"context"
	"errors"

	"github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// probeNodes logs in at every node, and then runs check at one of them.
func probeNodes(ctx context.Context, keys *config.AMQP, check func(*conn) error) (failures error) {
	checked := false
	for _, url := range keys.URLs {
		c, err := dialNode(ctx, keys, url)
		if err == nil {
			release := c.limit(ctx)
			if !checked {
				checked, err = true, classify(check(c))
			}
			release()
			c.close()
		}
		failures = errors.Join(failures, err)
	}
	return failures
}

// findQueue declares passively, which creates nothing, but may need a permission that the connector does not.
func (c *conn) findQueue(ctx context.Context, name string) error {
	_, err := c.channel.QueueDeclarePassive(name, false, false, false, false, nil)
	if replyCode(err) == amqp091.AccessRefused {
		sink.Unverified(ctx, "whether the queue %s exists, because the user may not inspect it", name)
		return c.openChannel()
	}
	return err
}

// Probe checks the login, publisher confirms, the exchange and the permission to publish.
func (s *Sink) Probe(ctx context.Context) error {
	return probeNodes(ctx, &s.keys.AMQP, func(c *conn) error {
		key, constant := s.keys.RoutingKey.Constant()
		if err := c.channel.Confirm(false); err != nil {
			return err
		}
		if s.keys.Exchange != "" || !constant {
			sink.Unverified(ctx, "whether the routing key reaches a durable queue, because AMQP cannot list bindings")
		} else if err := c.findQueue(ctx, key); err != nil {
			return err
		} else {
			sink.Unverified(ctx, "whether the queue is durable, because AMQP does not report it")
		}
		err := c.rehearse(ctx, s.keys.Exchange, key)
		if forbidsKey(err) && !constant {
			sink.Unverified(ctx, "the topic permissions, because the routing key depends on the message")
			return nil
		}
		return err
	})
}

// rehearse publishes in a transaction and rolls it back, so the broker checks the message but routes nothing.
func (c *conn) rehearse(ctx context.Context, exchange, key string) error {
	if err := c.openChannel(); err != nil { // a channel with confirms cannot have transactions
		return err
	}
	err := c.channel.Tx()
	if replyCode(err) == amqp091.NotImplemented {
		sink.Unverified(ctx, "the exchange and the permission to publish, because the broker has no transactions")
		return nil
	}
	if err == nil {
		err = c.channel.PublishWithContext(ctx, exchange, key, false, false, amqp091.Publishing{})
	}
	if err == nil {
		err = c.channel.TxRollback()
	}
	if err != nil {
		return c.cause(ctx, err)
	}
	return nil
}

// Probe checks the login, the queue and the permission to consume. It takes no message from the queue.
func Probe(ctx context.Context, keys *config.FromAMQP) error {
	return probeNodes(ctx, &keys.AMQP, func(c *conn) error {
		if err := c.findQueue(ctx, keys.Queue); err != nil {
			return err
		}
		sink.Unverified(ctx, "the queue's delivery limit, because AMQP does not report it")
		if !c.isRabbitMQ() {
			sink.Unverified(ctx, "the permission to consume, because that would take a message")
			return nil
		}
		// RabbitMQ checks the permission before the arguments, and an invalid one keeps it from delivering.
		_, err := c.channel.Consume(keys.Queue, "", false, false, false, false, amqp091.Table{"x-priority": "check"})
		if replyCode(err) == amqp091.PreconditionFailed && !isStream(err) {
			return nil
		}
		return err
	})
}
