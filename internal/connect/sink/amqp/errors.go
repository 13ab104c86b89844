package amqp

import (
	"errors"
	"strings"

	"github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

var (
	errNacked    = errors.New("the broker did not accept the message: a queue may be full or unavailable")
	errCancelled = errors.New("the broker cancelled the consumer: the queue may have been deleted")
	errStream    = errors.New("the queue is a stream, whose consumers miss messages while they are disconnected")
	errHeaders   = errors.New("the AMQP headers are too large, nested too deeply or malformed, and have been removed")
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

// isStream recognizes RabbitMQ's reply to a consumer priority, which only streams do not support.
func isStream(err error) bool {
	return replyCode(err) == amqp091.PreconditionFailed && strings.Contains(err.Error(), "type rabbit_stream_queue")
}

// homeIsDown recognizes RabbitMQ's reply for a durable classic queue whose node is down. A queue that does not exist
// has the same code.
func homeIsDown(err error) bool {
	reply, ok := errors.AsType[*amqp091.Error](err)
	return ok && strings.HasPrefix(reply.Reason, "NOT_FOUND - home node")
}

// classify refuses what an operator must repair.
func classify(err error) error {
	if isStream(err) {
		return sink.Refuse(errStream)
	}
	switch replyCode(err) {
	case amqp091.AccessRefused, amqp091.NotFound, amqp091.NotAllowed, amqp091.ResourceLocked:
		return sink.Refuse(err)
	default:
		return err
	}
}
