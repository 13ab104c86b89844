package kafka

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/connect/flow"
)

// gaps notices when the start of a partition has passed the consumer. The library then continues at the oldest
// record without an error. A jump between two records proves nothing, because compaction causes those too.
type gaps struct {
	mu        sync.Mutex
	positions map[partition]position
}

type partition struct {
	topic  string
	number int32
}

type position struct {
	next     int64 // the offset to read, negative if the group has none
	reported int64 // the end of the last gap, which a rebalance must not report again
}

// assigned compares the committed offsets with the starts of their partitions, which may have no record left.
func (g *gaps) assigned(ctx context.Context, client *kgo.Client, w *flow.Window, committed *kmsg.OffsetFetchResponse) {
	const earliest = -2
	request := kmsg.NewPtrListOffsetsRequest()
	g.mu.Lock()
	for _, t := range committed.Topics {
		topic := kmsg.ListOffsetsRequestTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			key := partition{t.Topic, p.Partition}
			g.positions[key] = position{p.Offset, g.positions[key].reported}
			start := kmsg.NewListOffsetsRequestTopicPartition()
			start.Partition, start.Timestamp = p.Partition, earliest
			topic.Partitions = append(topic.Partitions, start)
		}
		request.Topics = append(request.Topics, topic)
	}
	g.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, minGroupSession/2)
	defer cancel()
	starts, _ := request.RequestWith(ctx, client) // if a partition is down, its first fetch shows the gap
	if starts == nil {
		return
	}
	for _, t := range starts.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				g.startsAt(w, partition{t.Topic, p.Partition}, p.Offset)
			}
		}
	}
}

// fetched finds the gap of a consumer that is connected, but slower than the retention.
func (g *gaps) fetched(w *flow.Window, p kgo.FetchTopicPartition) {
	if len(p.Records) == 0 {
		return
	}
	key, first := partition{p.Topic, p.Partition}, p.Records[0].Offset
	g.startsAt(w, key, min(p.LogStartOffset, first))
	g.mu.Lock()
	defer g.mu.Unlock()
	// The offsets of a recreated topic start again below the last gap.
	g.positions[key] = position{p.Records[len(p.Records)-1].Offset + 1, min(g.positions[key].reported, first)}
}

func (g *gaps) startsAt(w *flow.Window, key partition, start int64) {
	g.mu.Lock()
	at, known := g.positions[key]
	from := max(at.next, at.reported)
	missed := known && at.next >= 0 && start > from
	if missed {
		g.positions[key] = position{start, start}
	}
	g.mu.Unlock()
	if missed {
		w.Missed(start-from, zap.String("topic", key.topic), zap.Int32("partition", key.number),
			zap.Int64("offset", from))
	}
}
