package trace

import (
	"encoding/base64"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

const (
	// samplerBytes bounds the messages of one watch that wait on a node: about 30,000 small ones.
	samplerBytes = 8 << 20
	// sampleAfter is the number of waiting messages from which a message replaces the last one of its topic.
	sampleAfter = 256
	// shortPayload is what a sampler keeps of a payload once it is half full, so that large messages leave
	// space for the other topics.
	shortPayload = 256
	// batchBytes bounds the messages of one record.
	batchBytes = 96 << 10
)

// sample is a message that shares no memory with the broker.
type sample struct {
	topic, client, payload string
	at                     time.Time
	size                   int // of the whole payload
	qos                    byte
	retain                 bool
	skipped                uint64
}

// slot names the samples that may replace each other. A message without RETAIN must not hide a change of the
// retained message.
type slot struct {
	topic  string
	retain bool
}

func (s *sample) slot() slot { return slot{s.topic, s.retain} }

// bytes estimates the memory of a waiting sample.
func (s *sample) bytes() int { return 200 + len(s.topic) + len(s.client) + len(s.payload) }

// value describes s for a reader. A character that the cut has split does not make a text binary.
func (s *sample) value(payloads bool) view.TopicValue {
	v := view.TopicValue{
		Topic: s.topic, At: s.at.UTC(), Client: s.client, QoS: s.qos, Retain: s.retain, PayloadBytes: s.size, Skipped: s.skipped,
	}
	if !payloads {
		return v
	}
	text := s.payload
	if v.Truncated = len(text) < s.size; v.Truncated {
		for i := len(text) - 1; i >= 0 && i > len(text)-utf8.UTFMax; i-- {
			if !utf8.FullRuneInString(text[i:]) {
				text = text[:i]
				break
			}
		}
	}
	if utf8.ValidString(text) {
		v.Payload = text
	} else {
		v.PayloadBase64 = base64.StdEncoding.EncodeToString([]byte(s.payload))
	}
	return v
}

// sampler is the queue of a watch on one node. While the reader keeps up, it passes every message. Otherwise each
// topic keeps its place in the queue and gets its newest value, so a busy topic cannot displace a quiet one.
type sampler struct {
	wake chan struct{} // has a value after an add

	mu      sync.Mutex
	queue   []*sample        // guarded by mu, as are the fields below
	last    map[slot]*sample // the last one in queue
	bytes   int
	dropped uint64 // messages for which there was no space
}

func newSampler() *sampler {
	return &sampler{wake: make(chan struct{}, 1), last: map[slot]*sample{}}
}

// add never waits for the reader.
func (q *sampler) add(s sample) {
	q.mu.Lock()
	q.addLocked(s)
	q.mu.Unlock()
	select {
	case q.wake <- struct{}{}:
	default: // the reader has yet to see the previous signal
	}
}

func (q *sampler) addLocked(s sample) {
	if q.bytes > samplerBytes/2 && len(s.payload) > shortPayload {
		s.payload = strings.Clone(s.payload[:shortPayload])
	}
	full, last := q.bytes >= samplerBytes*7/8, q.last[s.slot()] // the rest lets waiting values grow
	switch {
	case last == nil && full:
		q.dropped++
	case last == nil || !full && len(q.queue) < sampleAfter:
		waiting := s
		q.queue, q.last[s.slot()] = append(q.queue, &waiting), &waiting
		q.bytes += s.bytes()
	case s.at.Before(last.at): // the outcomes of two messages can overtake each other
		last.skipped++
	default:
		if q.bytes+s.bytes()-last.bytes() > samplerBytes {
			s.client, s.payload = "", ""
		}
		s.topic, s.skipped = last.topic, last.skipped+1
		q.bytes += s.bytes() - last.bytes()
		*last = s
	}
}

// take removes the oldest messages, and returns them with the number of those that were dropped meanwhile.
func (q *sampler) take() (batch []*sample, dropped uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for size := 0; len(q.queue) > 0 && size < batchBytes; {
		s := q.queue[0]
		q.queue[0], q.queue = nil, q.queue[1:]
		if q.last[s.slot()] == s {
			delete(q.last, s.slot())
		}
		batch, size, q.bytes = append(batch, s), size+s.bytes(), q.bytes-s.bytes()
	}
	dropped, q.dropped = q.dropped, 0
	return batch, dropped
}
