package kafka

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/flow"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// minGroupSession is the shortest session that Kafka grants by default.
const minGroupSession = 6 * time.Second

// topicWait is how long the library gets to find the topics.
const topicWait = 5 * time.Second

// Source is a member of a consumer group. It commits an offset only after the message is acknowledged.
type Source struct {
	connector *config.Connector
	gaps      *gaps
}

var _ flow.Source = Source{}

// NewSource makes a session of a connector that reads Kafka.
func NewSource(c *config.Connector) Source {
	return Source{c, &gaps{positions: map[partition]position{}}}
}

func (s Source) groupSession() time.Duration {
	return max(time.Duration(s.connector.Main.SessionExpiry), minGroupSession)
}

type feed struct {
	client  *kgo.Client
	gaps    *gaps
	stop    context.CancelFunc
	polling sync.WaitGroup
}

// Open joins the group. A new group begins at the oldest record.
func (s Source) Open(ctx context.Context, w *flow.Window) (flow.Feed, error) {
	keys, session := s.connector.From.Kafka, s.groupSession()
	assigned := func(ctx context.Context, client *kgo.Client, committed *kmsg.OffsetFetchResponse) error {
		s.gaps.assigned(ctx, client, w, committed)
		return nil
	}
	client, err := dial(ctx, &keys.Kafka, kgo.ConsumerGroup(keys.Group), kgo.ConsumeTopics(keys.Topics...),
		kgo.AutoCommitMarks(), kgo.AutoCommitInterval(time.Second), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxBytes(8<<20),
		kgo.OnOffsetsFetched(assigned), kgo.KeepControlRecords(),
		kgo.SessionTimeout(session), kgo.RebalanceTimeout(session), kgo.HeartbeatInterval(time.Second))
	if err != nil {
		return nil, err
	}
	if err := awaitTopics(ctx, client, keys.Topics); err != nil {
		client.Close()
		return nil, err
	}
	f := &feed{client: client, gaps: s.gaps}
	ctx, f.stop = context.WithCancel(ctx)
	f.polling.Go(func() { w.End(f.poll(ctx, w)) })
	return f, nil
}

func (f *feed) poll(ctx context.Context, w *flow.Window) error {
	for {
		room, err := w.WaitRoom(ctx)
		if err != nil {
			return err
		}
		round, cancel := context.WithTimeout(ctx, answerWait)
		fetches := f.client.PollRecords(round, room)
		cancel()
		fetches.EachPartition(func(p kgo.FetchTopicPartition) { f.gaps.fetched(w, p) })
		fetches.EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() { // a transaction marker is fetched only so that its offset is no gap
				w.Put(messageOf(r))
			}
		})
		if err = fetches.Err(); errors.Is(err, context.DeadlineExceeded) {
			err = f.client.Ping(ctx) // it tells a quiet topic from a cluster that is away
		}
		if err != nil {
			return classify(err)
		}
	}
}

// awaitTopics refuses a misspelt topic, for which the library would wait without a word.
func awaitTopics(ctx context.Context, client *kgo.Client, topics []string) error {
	ctx, cancel := context.WithTimeout(ctx, topicWait)
	defer cancel()
	for len(topics) > 0 {
		leader, _, err := client.PartitionLeader(topics[0], 0)
		if leader >= 0 || is(err, kerr.LeaderNotAvailable) {
			topics = topics[1:]
			continue
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			return sink.Refuse(fmt.Errorf("kafka: the topic %s is missing or forbidden", topics[0]))
		}
	}
	return nil
}

func messageOf(r *kgo.Record) *message.Message {
	m := &message.Message{Topic: r.Topic, Payload: r.Value, Time: time.Now().UTC(), Receipt: r}
	m.SetID(message.FixedID(r.Timestamp, fmt.Sprintf("%s %d", r.Topic, r.Partition), r.Offset))
	for _, h := range r.Headers {
		m.AddHeader(h.Key, h.Value)
	}
	if r.Key != nil {
		m.AddHeader("key", r.Key)
	}
	return m
}

func (f *feed) Ack(batch []*message.Message) {
	records := make([]*kgo.Record, len(batch))
	for i, m := range batch {
		records[i] = m.Receipt.(*kgo.Record)
	}
	f.client.MarkCommitRecords(records...)
}

func (f *feed) Close() {
	f.stop()
	f.polling.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), answerWait)
	defer cancel()
	_ = f.client.CommitMarkedOffsets(ctx) // what is not committed comes again
	_ = f.client.LeaveGroupContext(ctx)   // else the session expires
	f.client.Close()
}
