package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-mqtt/flotilla/internal/connect/flow"
)

func TestOnlyDeletedOffsetsAreMissed(t *testing.T) {
	var counters flow.Counters
	g, w := NewSource(nil).gaps, flow.NewWindow(&counters)
	for _, step := range []struct {
		name                  string
		start, offset, missed int64
	}{
		{"a new group", 5, 5, 0}, {"compaction", 5, 9, 0}, {"read records expire", 10, 10, 0},
		{"unread records expire", 31, 31, 20}, {"the next record", 31, 32, 20},
		{"a recreated topic", 0, 0, 20}, {"its records expire", 4, 4, 23},
	} {
		g.fetched(w, kgo.FetchTopicPartition{FetchPartition: kgo.FetchPartition{
			LogStartOffset: step.start, Records: []*kgo.Record{{Offset: step.offset}},
		}})
		if got := counters.Missed.Load(); got != step.missed {
			t.Errorf("%+v: %d", step, got)
		}
	}
}
