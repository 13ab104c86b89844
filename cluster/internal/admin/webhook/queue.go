package webhook

import (
	"encoding/json"
	"slices"
	"sync"
)

const (
	// queueEvents and queueBytes bound what waits for one receiver. Beyond them the oldest events are lost.
	queueEvents, queueBytes = 100_000, 16 << 20
	// batchEvents and batchBytes bound the events of one request.
	batchEvents, batchBytes = 500, 512 << 10
)

// loss is what a receiver has missed and was not told yet.
type loss struct {
	counted   int64
	uncounted bool
}

// queue holds the encoded events that wait for one receiver.
type queue struct {
	met    *metrics
	filled chan struct{} // signals that a whole batch may wait
	closed chan struct{} // closed after the last event

	mu sync.Mutex
	// Below mu:
	events []json.RawMessage
	bytes  int
	lost   loss
}

func newQueue(met *metrics) *queue {
	return &queue{met: met, filled: make(chan struct{}, 1), closed: make(chan struct{})}
}

func (q *queue) add(e json.RawMessage) {
	q.mu.Lock()
	q.events = append(q.events, e)
	q.bytes += len(e)
	for len(q.events) > queueEvents || q.bytes > queueBytes {
		q.removeLocked(1)
		q.lost.counted++
		q.met.lost.Inc()
	}
	q.met.queued.Set(float64(q.bytes))
	q.mu.Unlock()
	if q.hasBatch() {
		select {
		case q.filled <- struct{}{}:
		default: // the signal is there already
		}
	}
}

// lose notes events that the receiver will not get. A negative number means that nobody can count them.
func (q *queue) lose(n int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if n < 0 {
		q.lost.uncounted = true
		return
	}
	q.lost.counted += n
	q.met.lost.Add(float64(n))
}

func (q *queue) hasBatch() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.events) >= batchEvents || q.bytes >= batchBytes
}

// take removes the oldest batch, and the loss that came before it.
func (q *queue) take() (lost loss, batch []json.RawMessage) {
	q.mu.Lock()
	defer q.mu.Unlock()
	lost, q.lost = q.lost, loss{}
	n := 0
	for size := 0; n < min(len(q.events), batchEvents); n++ {
		if size += len(q.events[n]); size > batchBytes && n > 0 {
			break
		}
	}
	batch = slices.Clone(q.events[:n])
	q.removeLocked(n)
	q.met.queued.Set(float64(q.bytes))
	return lost, batch
}

func (q *queue) removeLocked(n int) {
	for _, e := range q.events[:n] {
		q.bytes -= len(e)
	}
	clear(q.events[:n])
	q.events = q.events[n:]
}
