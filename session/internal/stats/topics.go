package stats

import (
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// samplesPerSecond is the number of publishes that Topics aims to record in a second. It bounds the
	// memory, and how often publishers take the lock.
	samplesPerSecond = 1000
	// maxTopics is the limit of topics in one interval. Sampling keeps the number well below it; further
	// topics are not recorded.
	maxTopics = 16 << 10
	// maxTopicBytes is the length at which a topic is cut.
	maxTopicBytes = 512
	// maxStride keeps the stride within 32 bits.
	maxStride = 1 << 20
)

// Topics estimates the publish rate of each topic from a random sample. It records one in stride publishes, with
// the weight stride, and adapts the stride to the load. Below samplesPerSecond it records every publish.
type Topics struct {
	now  func() int64
	mask atomic.Uint32 // the stride minus 1; the stride is a power of two
	_    [64]byte      // every publish reads mask, so it does not share a cache line with the lock

	mu sync.Mutex
	// Guarded by mu from here on.
	current, previous map[topicKey]weight
	interval          int64
	second            int64  // the second that samples belongs to
	samples           int    // taken in that second with the present stride
	publishes         uint64 // the estimated number since the timer was set
	timing            bool   // a timer will call adapt
}

type topicKey struct{ tenant, topic string }

type weight struct{ messages, bytes uint64 }

// TopicRate is the estimated traffic of a topic, per second.
type TopicRate struct {
	Topic                 string
	MessageRate, ByteRate float64
}

// NewTopics returns a Topics whose clock starts at 0.
func NewTopics(now func() int64) *Topics { return &Topics{now: now} }

// Count counts a publish. It does not keep topic.
func (t *Topics) Count(tenant string, topic []byte, bytes int) {
	if mask := t.mask.Load(); rand.Uint32()&mask == 0 {
		t.record(tenant, topic, bytes, uint64(mask)+1)
	}
}

func (t *Topics) record(tenant string, topic []byte, bytes int, stride uint64) {
	key := topicKey{tenant, string(topic[:min(len(topic), maxTopicBytes)])}
	if len(topic) > maxTopicBytes {
		key.topic = strings.ToValidUTF8(key.topic, "") + "…"
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	t.advance(now)
	if t.current == nil {
		t.current = make(map[topicKey]weight)
	}
	if w, known := t.current[key]; known || len(t.current) < maxTopics {
		t.current[key] = weight{w.messages + stride, w.bytes + stride*uint64(bytes)}
	}
	if second := now / int64(time.Second); second != t.second {
		t.second, t.samples = second, 0
	}
	t.publishes += stride
	if t.samples++; t.samples <= samplesPerSecond {
		return
	}
	t.samples = 0
	t.mask.Store(min(2*t.mask.Load()+1, maxStride-1))
	if !t.timing {
		t.timing, t.publishes = true, 0
		time.AfterFunc(time.Second, t.adapt)
	}
}

// adapt sets the stride that suits the last second. It runs on a timer, because no publish may be sampled for a
// long time after the load has fallen.
func (t *Topics) adapt() {
	t.mu.Lock()
	defer t.mu.Unlock()
	stride := uint64(1)
	for t.publishes > stride*samplesPerSecond && stride < maxStride {
		stride *= 2
	}
	t.mask.Store(uint32(stride - 1))
	t.publishes, t.samples = 0, 0
	if t.timing = stride > 1; t.timing {
		time.AfterFunc(time.Second, t.adapt)
	}
}

func (t *Topics) advance(now int64) {
	switch interval := now / int64(Window); {
	case interval == t.interval+1:
		t.previous, t.current, t.interval = t.current, nil, interval
	case interval > t.interval:
		t.previous, t.current, t.interval = nil, nil, interval
	}
}

// Rates returns the topics of a tenant that were sampled in the last one to two Windows, in no order.
func (t *Topics) Rates(tenant string) []TopicRate {
	t.mu.Lock()
	now := t.now()
	t.advance(now)
	current, previous := maps.Clone(t.current), t.previous // nothing writes to previous
	t.mu.Unlock()
	seconds := span(now, time.Duration(now))
	var out []TopicRate
	add := func(key topicKey, a, b weight) {
		if key.tenant == tenant {
			out = append(out, TopicRate{key.topic, float64(a.messages+b.messages) / seconds, float64(a.bytes+b.bytes) / seconds})
		}
	}
	for key, w := range current {
		add(key, w, previous[key])
	}
	for key, w := range previous {
		if _, added := current[key]; !added {
			add(key, w, weight{})
		}
	}
	return out
}
