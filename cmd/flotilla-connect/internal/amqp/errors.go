package amqp

import (
	"errors"
	"strings"

	"github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/sink"
)

var (
	errNacked    = errors.New("the broker did not accept the message: a queue may be full or unavailable")
	errCancelled = errors.New("the broker cancelled the consumer: the queue may have been deleted")
)

func replyCode(err error) int {
	if reply, ok := errors.AsType[*amqp091.Error](err); ok {
		return reply.Code
	}
	return 0
}

// forbidsKey recognizes RabbitMQ's topic permissions, which have no reply code of their own.
func forbidsKey(err error) bool {
	return replyCode(err) == amqp091.AccessRefused && strings.Contains(err.Error(), "access to topic")
}

// classify refuses what an operator must repair.
func classify(err error) error {
	switch replyCode(err) {
	case amqp091.AccessRefused, amqp091.NotFound, amqp091.NotAllowed, amqp091.ResourceLocked:
		return sink.Refuse(err)
	default:
		return err
	}
}
