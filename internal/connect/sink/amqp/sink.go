package amqp

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/rabbitmq/amqp091-go"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// maxUnconfirmed is also the capacity for returned messages, so the library never has to drop one.
const maxUnconfirmed = 512

// Sink publishes mandatory messages and waits for their confirms.
type Sink struct {
	keys    *config.ToAMQP
	conn    *conn
	returns chan amqp091.Return
	// safeBytes is a size of the body that the broker accepts on this connection.
	safeBytes int
	// forbidden has the routing keys that the broker refused when they were last used.
	forbidden map[string]bool
}

var _ sink.Sink = (*Sink)(nil)

// NewSink does not connect yet.
func NewSink(keys *config.ToAMQP) *Sink {
	return &Sink{keys: keys, forbidden: map[string]bool{}}
}

func (s *Sink) connect(ctx context.Context) (err error) {
	if s.conn != nil && !s.conn.channel.IsClosed() {
		return nil
	}
	s.Close()
	if s.conn, err = dial(ctx, &s.keys.AMQP); err != nil {
		return err
	}
	defer s.conn.limit(ctx)()
	s.safeBytes = smallBodyBytes
	s.returns = s.conn.channel.NotifyReturn(make(chan amqp091.Return, maxUnconfirmed))
	if err = s.conn.channel.Confirm(false); err != nil {
		s.Close()
		return fmt.Errorf("enable publisher confirms: %w", err)
	}
	return nil
}

// Store marks the records that the broker has confirmed and not returned.
func (s *Sink) Store(ctx context.Context, batch []*sink.Record) error {
	for len(batch) > 0 {
		if err := s.connect(ctx); err != nil {
			return sink.Unreachable(err)
		}
		group := s.nextGroup(batch)
		switch err := s.storeGroup(ctx, group); {
		case err == nil:
			batch = batch[len(group):]
		case !sink.IsRejection(err):
			return err
		case s.noteForbidden(group, err) && len(group) > 1:
			batch = slices.DeleteFunc(slices.Clone(batch), (*sink.Record).Settled)
		case len(group) == 1:
			group[0].Rejected, batch = err, batch[1:]
		default:
			return err
		}
	}
	return nil
}

func (s *Sink) storeGroup(ctx context.Context, records []*sink.Record) error {
	defer s.conn.limit(ctx)()
	// A queue may come back between a return and the search for an outage, so the first return proves nothing.
	returned, err := s.attempt(ctx, records)
	if err == nil && len(returned) > 0 {
		returned, err = s.attempt(ctx, returned)
	}
	for _, r := range returned {
		err = cmp.Or(err, r.Mark(sink.Misdirected(s.keys.RoutingKey,
			fmt.Errorf("exchange %q has no queue for the routing key %q", s.keys.Exchange, r.Data.(*record).key))))
	}
	return err
}

// attempt returns the records that were unroutable although no outage can be found.
func (s *Sink) attempt(ctx context.Context, records []*sink.Record) (returned []*sink.Record, err error) {
	confirmed, failed := s.publish(ctx, records)
	returned = s.mark(confirmed)
	if failed != nil {
		failed = s.classify(s.conn.cause(ctx, failed))
		s.Close() // a late return must not be attributed to the next batch
		return nil, failed
	}
	if err := s.findOutage(ctx, returned); err != nil {
		return nil, sink.Outage(fmt.Errorf("a message is unroutable, but its queue may only be down: %w", err))
	}
	return returned, nil
}

// findOutage is needed because RabbitMQ 3 routes as if a classic queue did not exist while its node is down.
func (s *Sink) findOutage(ctx context.Context, returned []*sink.Record) error {
	if s.keys.Exchange != "" { // AMQP cannot list bindings, so the queue could be on any node
		if len(returned) == 0 || len(s.keys.URLs) == 1 {
			return nil
		}
		return probeNodes(ctx, &s.keys.AMQP, func(*conn) error { return nil })
	}
	checked := map[string]bool{}
	for _, r := range returned {
		queue := r.Data.(*record).key
		if checked[queue] {
			continue
		}
		checked[queue] = true
		channel, err := s.conn.client.Channel() // the broker closes it if the queue is missing
		if err != nil {
			return err
		}
		_, err = channel.QueueDeclarePassive(queue, false, false, false, false, nil)
		_ = channel.Close()
		if homeIsDown(err) || s.conn.client.IsClosed() {
			return cmp.Or(err, error(amqp091.ErrClosed))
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

// mark settles the confirmed records that were not returned. The broker also confirms an unroutable message, but
// returns it first. A return has no sequence number, so it counts against every record with its ID and routing key.
func (s *Sink) mark(confirmed []*sink.Record) (returned []*sink.Record) {
	unroutable := map[[2]string]bool{}
	for len(s.returns) > 0 {
		r := <-s.returns
		unroutable[[2]string{r.MessageId, r.RoutingKey}] = true
	}
	for _, r := range confirmed {
		sent := r.Data.(*record)
		s.noteAccepted(sent)
		if unroutable[[2]string{sent.MessageId, sent.key}] {
			returned = append(returned, r)
		} else {
			r.Stored = true
		}
	}
	return returned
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
