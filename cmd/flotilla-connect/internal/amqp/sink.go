package amqp

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/config"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/sink"
)

// maxUnconfirmed is also the capacity for returned messages, so the library never has to drop one.
const maxUnconfirmed = 512

// Sink publishes mandatory messages and waits for their confirms.
type Sink struct {
	keys    *config.ToAMQP
	conn    *conn
	returns chan amqp091.Return
}

var _ sink.Sink = (*Sink)(nil)

// NewSink does not connect yet.
func NewSink(keys *config.ToAMQP) *Sink { return &Sink{keys: keys} }

func (s *Sink) connect(ctx context.Context) (err error) {
	if s.conn != nil && !s.conn.channel.IsClosed() {
		return nil
	}
	s.Close()
	if s.conn, err = dial(ctx, &s.keys.AMQP); err != nil {
		return err
	}
	defer s.conn.limit(ctx)()
	s.returns = s.conn.channel.NotifyReturn(make(chan amqp091.Return, maxUnconfirmed))
	if err = s.conn.channel.Confirm(false); err != nil {
		s.Close()
		return fmt.Errorf("enable publisher confirms: %w", err)
	}
	return nil
}

// Store marks the records that the broker has confirmed and not returned.
func (s *Sink) Store(ctx context.Context, batch []*sink.Record) error {
	if err := s.connect(ctx); err != nil {
		return sink.Unreachable(err)
	}
	defer s.conn.limit(ctx)()
	for records := range slices.Chunk(batch, maxUnconfirmed) {
		confirmed, failed := s.publish(ctx, records)
		unroutable := s.mark(confirmed)
		if failed != nil {
			failed = s.classify(s.conn.cause(ctx, failed))
			s.Close() // a late return must not be attributed to the next batch
		}
		if err := cmp.Or(failed, unroutable); err != nil {
			return err
		}
	}
	return nil
}

func (s *Sink) publish(ctx context.Context, records []*sink.Record) (confirmed []*sink.Record, failed error) {
	confirms := make([]*amqp091.DeferredConfirmation, len(records))
	for i := 0; i < len(records) && failed == nil; i++ {
		r := records[i].Data.(*record)
		if frame := s.conn.client.Config.FrameSize; frame > 0 && r.headerBytes > frame {
			records[i].Rejected = fmt.Errorf("the topic and user properties exceed an AMQP frame of %d bytes", frame)
			continue
		}
		const mandatory, immediate = true, false
		confirms[i], failed = s.conn.channel.PublishWithDeferredConfirm(r.exchange, r.key, mandatory, immediate,
			r.Publishing)
	}
	for i, confirm := range confirms {
		if confirm == nil {
			continue
		}
		if _, err := confirm.WaitContext(ctx); confirm.Acked() {
			confirmed = append(confirmed, records[i])
		} else {
			failed = cmp.Or(failed, err, errNacked)
		}
	}
	return confirmed, failed
}

// mark settles confirmed records. The broker also confirms an unroutable message, but returns it first. A return
// has no sequence number, so it counts against every record with its ID and routing key.
func (s *Sink) mark(confirmed []*sink.Record) (refusal error) {
	returned := map[[2]string]error{}
	for len(s.returns) > 0 {
		r := <-s.returns
		returned[[2]string{r.MessageId, r.RoutingKey}] = sink.Misdirected(s.keys.RoutingKey,
			fmt.Errorf("exchange %q has no queue for the routing key %q: %s", r.Exchange, r.RoutingKey, r.ReplyText))
	}
	for _, r := range confirmed {
		sent := r.Data.(*record)
		refusal = cmp.Or(refusal, r.Mark(returned[[2]string{sent.MessageId, sent.key}]))
	}
	return refusal
}

func (s *Sink) classify(err error) error {
	switch code := replyCode(err); {
	case forbidsKey(err):
		return sink.Misdirected(s.keys.RoutingKey, err)
	case code == amqp091.PreconditionFailed, code == amqp091.ContentTooLarge: // such as max_message_size
		return sink.Reject(err)
	case code == 0, code == amqp091.ConnectionForced: // a nack, an alarm, a timeout or a shutdown
		return sink.Outage(err)
	default:
		return classify(err)
	}
}

// Close ends the connection.
func (s *Sink) Close() {
	if s.conn != nil {
		s.conn.close()
		s.conn = nil
	}
}
