package kafka

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-mqtt/flotilla/internal/connect/connecttest"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
)

// startKafka returns the address of a broker with the topic known.
func startKafka(t *testing.T, opts ...kfake.Opt) string {
	c, err := kfake.NewCluster(append(opts, kfake.NumBrokers(1), kfake.SeedTopics(1, "known"))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c.ListenAddrs()[0]
}

func newSink(t *testing.T, addr, keys string) *Sink {
	s := NewSink(connecttest.Load(t, "", "{from: a, to: {kafka: {brokers: [%q], %s}}}", addr, keys).To.Kafka)
	t.Cleanup(s.Close)
	return s
}

func TestErrorClasses(t *testing.T) {
	for want, errs := range map[string][]error{
		"refused": {kerr.SaslAuthenticationFailed, kerr.GroupAuthorizationFailed, kerr.TopicAuthorizationFailed},
		"retry":   {kerr.NotEnoughReplicas, kerr.LeaderNotAvailable, kerr.UnknownServerError, io.EOF},
	} {
		for _, err := range errs {
			if got := connecttest.Class(classify(fmt.Errorf("x: %w", err))); got != want {
				t.Errorf("%v: %s, want %s", err, got, want)
			}
		}
	}
}

func TestStoreClasses(t *testing.T) {
	t.Parallel()
	addr := startKafka(t)
	for name, c := range map[string]struct {
		keys     string
		payloads []string
		want     string
	}{
		"stored":           {"topic: known", []string{"1", "2"}, "stored stored"},
		"too large":        {"topic: known, max_bytes: 1KiB", []string{strings.Repeat("x", 2000)}, "dead"},
		"topic of file":    {"topic: absent", []string{"1"}, "refused"},
		"topic of message": {"topic: =payload", []string{"absent", "known"}, "dead stored"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if got, err := connecttest.Store(t, newSink(t, addr, c.keys), c.payloads...); got != c.want {
				t.Errorf("%s, want %s: %v", got, c.want, err)
			}
		})
	}
}

func TestUserPropertiesCannotReplaceOurHeaders(t *testing.T) {
	m := connecttest.Message("")
	m.ID, m.Payload = "7", nil
	m.Add("id", "other")
	data, err := newSink(t, "kafka.invalid:9092", "topic: t").Render(rule.NewInput(m, rule.FormatJSON))
	if err != nil {
		t.Fatal(err)
	}
	r := data.(*record)
	if got := fmt.Sprintf("%s", r.Headers); got != "[{id 7} {topic a/b} {user-id other}]" {
		t.Errorf("headers %s", got)
	}
	if r.Value == nil {
		t.Error("an empty payload became a tombstone")
	}
}

func TestRecordBecomesAMessageWithAStableID(t *testing.T) {
	r := kgo.Record{
		Topic: "in", Offset: 5, Timestamp: time.Unix(9, 0), Key: []byte{0xff},
		Headers: []kgo.RecordHeader{{Key: message.PropID, Value: []byte("x")}, {Key: "unit", Value: []byte("C")}},
	}
	m, next := messageOf(&r), r
	next.Offset++
	if m.ID != messageOf(&r).ID || m.ID == messageOf(&next).ID || !m.Time.Equal(r.Timestamp) {
		t.Errorf("id %s at %s, the next one has %s", m.ID, m.Time, messageOf(&next).ID)
	}
	if got := fmt.Sprint(m.Props.UserProperties); got != "[{unit C} {key_base64 /w==}]" {
		t.Errorf("user properties %s", got)
	}
}

func TestNewTopicIsWaitedFor(t *testing.T) {
	t.Parallel()
	c, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	const creationTakes = 1600 * time.Millisecond // the library alone gives up after a second
	created := make(chan error, 1)
	time.AfterFunc(creationTakes, func() { created <- c.CreateTopic("new", 1, nil) })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s := newSink(t, c.ListenAddrs()[0], "topic: =payload")
	batch := connecttest.Records(t, s, "new")
	if err := errors.Join(s.Store(ctx, batch), <-created); err != nil || !batch[0].Stored {
		t.Errorf("%+v: %v", batch[0], err)
	}
}

func TestCompression(t *testing.T) {
	for number, name := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
		addr := startKafka(t)
		s := newSink(t, addr, "topic: known, compression: "+name)
		if _, err := connecttest.Store(t, s, strings.Repeat("x", 1000)); err != nil {
			t.Fatal(err)
		}
		consumer, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics("known"))
		if err != nil {
			t.Fatal(err)
		}
		got := consumer.PollFetches(t.Context()).Records()
		consumer.Close()
		if len(got) != 1 || int(got[0].Attrs.CompressionType()) != number {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestFailedDialNamesTheAdvertisedAddress(t *testing.T) {
	var dials lastDial
	dials.OnBrokerConnect(kgo.BrokerMetadata{NodeID: 2, Host: "k2", Port: 9093}, 0, nil, io.EOF)
	dials.OnBrokerConnect(kgo.BrokerMetadata{NodeID: -1, Host: "seed", Port: 9092}, 0, nil, io.EOF)
	if got := fmt.Sprint(dials.take(), dials.take()); got != "broker 2 advertises k2:9093: EOF <nil>" {
		t.Error(got)
	}
}
