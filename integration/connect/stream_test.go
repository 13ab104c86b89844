package connect

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/connect/link"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	publishers   = 4
	streamTopics = 64
	payloadBytes = 256
)

// stream sends each number once: a second publish would rightly get a second id.
type stream struct {
	topic        string
	send         func(ctx context.Context, publisher int, numbers []int)
	last         atomic.Int64
	acknowledged list[int]
	// rested is time for which no messages are due.
	rested atomic.Int64
}

func payloadOf(n int) []byte {
	return fmt.Appendf(nil, `{"n":%10d,"pad":"%s"}`, n,
		strings.Repeat("x", payloadBytes-len(`{"n":0123456789,"pad":""}`)))
}

// numberOf is 0, which no message has, for a payload that was damaged.
func numberOf(payload []byte) int {
	head, _, _ := bytes.Cut(payload, []byte(","))
	if n, _ := strconv.Atoi(strings.TrimLeft(string(head), `{"n: `)); bytes.Equal(payload, payloadOf(n)) {
		return n
	}
	return 0
}

func mqttStream(t *testing.T, topic string, nodes ...string) *stream {
	s := &stream{topic: topic}
	var clients [publishers]*link.Publisher
	for i := range clients {
		clients[i] = link.NewPublisher(at(nodes...), "device")
		t.Cleanup(clients[i].Close)
	}
	s.send = func(ctx context.Context, publisher int, numbers []int) {
		batch := make([]*mqtt.Publish, len(numbers))
		for i, n := range numbers {
			name := fmt.Appendf(nil, "%s/%d/%d", topic, publisher, n%(streamTopics/publishers))
			batch[i] = &mqtt.Publish{Topic: name, Payload: payloadOf(n), QoS: 1}
		}
		err := clients[publisher].Publish(ctx, batch, func(i int, code mqtt.ReasonCode) {
			if !code.Failed() {
				s.acknowledged.add(numbers[i])
			}
		})
		if err != nil {
			harness.Pause(ctx, 200*time.Millisecond)
		}
	}
	return s
}

func kafkaStream(t *testing.T, addr string) *stream {
	s, producer := &stream{}, kafkaClient(t, addr, kgo.DefaultProduceTopic("in"))
	s.send = func(ctx context.Context, _ int, numbers []int) {
		var records []*kgo.Record
		for _, n := range numbers {
			records = append(records, kgo.KeySliceRecord(fmt.Append(nil, n%streamTopics), payloadOf(n)))
		}
		for _, result := range producer.ProduceSync(ctx, records...) {
			if result.Err == nil {
				s.acknowledged.add(numberOf(result.Record.Value))
			}
		}
	}
	return s
}

// run sends until so many more messages are acknowledged, or until ctx ends. It makes up for a stall.
func (s *stream) run(ctx context.Context, rate, total int, step time.Duration) {
	const most = 512 // of one publisher at a time
	var all sync.WaitGroup
	var mu sync.Mutex
	began, before, flying := time.Now(), len(s.acknowledged.all()), 0
	done := func() int { return len(s.acknowledged.all()) - before }
	for publisher := range publishers {
		all.Go(func() {
			for ctx.Err() == nil && done() < total {
				mu.Lock()
				busy := time.Since(began) - time.Duration(s.rested.Load())
				due := min(total, int(busy.Seconds()*float64(rate))) - done() - flying
				numbers := make([]int, max(0, min(due, most)))
				flying += len(numbers)
				mu.Unlock()
				for i := range numbers {
					numbers[i] = int(s.last.Add(1))
				}
				s.send(ctx, publisher, numbers)
				mu.Lock()
				flying -= len(numbers)
				mu.Unlock()
				if len(numbers) < most {
					harness.Pause(ctx, step)
				}
			}
		})
	}
	all.Wait()
}
