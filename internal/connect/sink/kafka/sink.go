package kafka

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/oauth"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

const (
	// creationWait is how long Kafka gets to create a topic that a message has chosen, at most half the timeout.
	creationWait = 15 * time.Second
	// maxMissing bounds how many missing topics a sink remembers.
	maxMissing = 1000
)

// Sink is an idempotent producer that waits for all replicas.
type Sink struct {
	keys   *config.ToKafka
	client *kgo.Client
	dials  lastDial
	// tokens belongs to the client, so that a new client never logs in with a rejected token.
	tokens *oauth.Tokens
	// missing has the topics that did not appear in time, and that are not waited for again.
	missing map[string]bool
}

var _ sink.Sink = (*Sink)(nil)

type record kgo.Record

func (r *record) MarshalJSON() ([]byte, error) {
	headers := map[string]string{}
	for _, h := range r.Headers {
		headers[h.Key] = string(h.Value)
	}
	shown := map[string]any{"topic": r.Topic, "headers": headers}
	if !r.Timestamp.IsZero() {
		shown["time"] = r.Timestamp
	}
	rule.Embed(shown, "key", string(r.Key))
	return rule.JSON(rule.Embed(shown, "value", rule.Raw(r.Value)))
}

func (r *record) header(name, value string) {
	r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
}

// NewSink makes a sink.
func NewSink(keys *config.ToKafka) *Sink { return &Sink{keys: keys, missing: map[string]bool{}} }

// Render makes the record. User properties become headers, unless they would pass for ours.
func (s *Sink) Render(in *rule.Input) (any, error) {
	topic, badTopic := s.keys.Topic.Name(in, "")
	key, badKey := s.keys.Key.Name(in, in.Topic)
	value, badValue := s.keys.Body.Bytes(in)
	if err := cmp.Or(badTopic, badKey, badValue, config.CheckKafkaTopic(topic)); err != nil {
		return nil, err
	}
	if value == nil {
		value = []byte{} // nil would delete the key in a compacted topic
	}
	r := &record{Topic: topic, Key: []byte(key), Value: value}
	var err error
	if r.Timestamp, err = timestamp(s.keys.Time, in); err != nil {
		return nil, err
	}
	r.header("id", in.ID)
	r.header("topic", in.Topic)
	if in.Client != "" {
		r.header("client", in.Client)
	}
	for _, p := range in.Props.UserProperties {
		if p.Key == "id" || p.Key == "topic" || p.Key == "client" {
			p.Key = "user-" + p.Key
		}
		r.header(p.Key, p.Value)
	}
	return r, nil
}

// Store produces the batch and marks what Kafka has answered.
func (s *Sink) Store(ctx context.Context, batch []*sink.Record) error {
	giveUp := time.Now()
	if deadline, ok := ctx.Deadline(); ok {
		giveUp = giveUp.Add(min(creationWait, time.Until(deadline)/2))
	}
	for {
		// The library asks for an unknown topic for about a second, so this loop needs no pause.
		err := s.produce(ctx, batch, time.Now().Before(giveUp))
		if batch = slices.DeleteFunc(slices.Clone(batch), (*sink.Record).Settled); err != nil || len(batch) == 0 {
			return err
		}
	}
}

// awaits reports whether to ask again for an unknown topic. Kafka creates topics in the background.
func (s *Sink) awaits(topic string, patient bool) bool {
	if _, constant := s.keys.Topic.Constant(); constant {
		return false // a refusal is retried anyway
	}
	if !patient {
		if len(s.missing) >= maxMissing {
			clear(s.missing)
		}
		s.missing[topic] = true
	}
	return !s.missing[topic]
}

func (s *Sink) codec() kgo.CompressionCodec {
	return map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}[s.keys.Compression]
}

// produce sends the batch once. If it is patient, it leaves the records of new topics open without an error.
func (s *Sink) produce(ctx context.Context, batch []*sink.Record, patient bool) (err error) {
	if s.client == nil {
		_ = s.dials.take() // it belongs to the last client
		s.tokens = oauth.New(s.keys.OAuth2)
		s.client, err = dialWith(ctx, &s.keys.Kafka, s.tokens,
			kgo.RequiredAcks(kgo.AllISRAcks()), kgo.AllowAutoTopicCreation(),
			kgo.AllowIdempotentProduceCancellation(), kgo.ProducerBatchMaxBytes(int32(s.keys.MaxBytes)),
			kgo.ProducerBatchCompression(s.codec(), kgo.NoCompression()), kgo.WithHooks(&s.dials))
		if err != nil {
			return sink.Unreachable(err)
		}
	}
	records, origin := make([]*kgo.Record, len(batch)), make(map[*kgo.Record]*sink.Record, len(batch))
	for i, r := range batch {
		attempt := kgo.Record(*r.Data.(*record)) // the library writes its context into a record
		records[i], origin[&attempt] = &attempt, r
	}
	var failed, rejected error
	for _, result := range s.client.ProduceSync(ctx, records...) {
		r := origin[result.Record]
		if r.Stored = result.Err == nil; r.Stored {
			continue
		}
		switch err := fmt.Errorf("topic %s: %w", result.Record.Topic, result.Err); {
		case s.tokens.Err() != nil: // one broker may need a new login while the others go on
			failed = cmp.Or(s.tokens.Err(), err)
		case is(err, kerr.UnknownTopicOrPartition) && s.awaits(result.Record.Topic, patient):
		case is(err, kerr.UnsupportedForMessageFormat, kerr.UnsupportedCompressionType):
			failed = cmp.Or(failed, sink.Refuse(fmt.Errorf("%w (try compression: none)", err)))
		case is(err, kerr.UnknownTopicOrPartition, kerr.TopicAuthorizationFailed, kerr.InvalidTopicException):
			failed = cmp.Or(failed, r.Mark(sink.Misdirected(s.keys.Topic, err)))
		case is(err, kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.InvalidRecord, kerr.InvalidTimestamp):
			rejected = sink.Reject(err) // its neighbours fail with it, so the batch has to be halved
		case kerr.IsRetriable(err) || ctx.Err() != nil: // one partition may be down
			failed = cmp.Or(failed, unavailable(result.Record, err, s.dials.take()))
		default:
			failed = cmp.Or(failed, classify(err))
		}
	}
	if failed != nil {
		// After a cancelled record, Kafka could take the next one of this producer for its repetition.
		s.Close()
	}
	return cmp.Or(failed, rejected)
}

// Close ends the producer.
func (s *Sink) Close() {
	if s.client != nil {
		s.client.Close()
		s.client = nil
	}
}
