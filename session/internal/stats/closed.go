package stats

import (
	"math"
	"sync"
	"time"
)

const (
	// maxClosed and maxClosedIDBytes limit the clients that Closed keeps for one interval, and the total length
	// of their IDs. Beyond them, a new client replaces a quiet one.
	maxClosed        = 2048
	maxClosedIDBytes = 1 << 20
	// evictionSample is the number of clients among which the quietest is replaced.
	evictionSample = 8
	// messageWeight is the number of bytes that one message counts as when clients are compared.
	messageWeight = 256
)

// Closed adds up, for each client, the recent inbound traffic of its closed connections. T describes a
// connection. The zero value is ready.
type Closed[T any] struct {
	mu sync.Mutex
	// Guarded by mu from here on.
	current, previous closedClients[T]
	interval          uint32
}

type clientKey struct{ tenant, id string }

// closedClients holds the traffic of one interval.
type closedClients[T any] struct {
	clients map[clientKey]closedClient[T]
	idBytes int
}

type closedClient[T any] struct {
	weight
	last *T
}

// Add records the meter of a connection that has closed, unless it has counted no message recently. It calls
// describe without holding a lock.
func (c *Closed[T]) Add(now int64, tenant, clientID string, in Meter, describe func() T) {
	in.Add(now, 0)
	if in.current.messages == 0 && in.previous.messages == 0 {
		return
	}
	key, last := clientKey{tenant, clientID}, describe()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance(now)
	in.advance(int64(c.interval) * int64(Window)) // another caller may have begun the next interval
	c.current.add(key, in.current, &last)
	c.previous.add(key, in.previous, &last)
}

func (c *Closed[T]) advance(now int64) {
	switch interval := uint32(now / int64(Window)); {
	case interval == c.interval+1:
		c.previous, c.current, c.interval = c.current, closedClients[T]{}, interval
	case interval > c.interval:
		c.previous, c.current, c.interval = closedClients[T]{}, closedClients[T]{}, interval
	}
}

func (c *closedClients[T]) add(key clientKey, n counts, last *T) {
	if n == (counts{}) {
		return
	}
	old, known := c.clients[key]
	sum := weight{old.messages + uint64(n.messages), old.bytes + uint64(n.bytes)}
	if !known {
		for len(c.clients) >= maxClosed || c.idBytes >= maxClosedIDBytes {
			c.evict()
		}
		c.idBytes += len(key.id)
	}
	if c.clients == nil {
		c.clients = make(map[clientKey]closedClient[T])
	}
	c.clients[key] = closedClient[T]{sum, last}
}

func (w weight) score() uint64 { return w.messages*messageWeight + w.bytes }

// evict removes the quietest client of a random sample. A new client is admitted however little it has sent,
// so that one with many small connections can accumulate its traffic.
func (c *closedClients[T]) evict() {
	var quietest clientKey
	lowest, sampled := uint64(math.MaxUint64), 0
	for key, client := range c.clients {
		if client.score() < lowest {
			quietest, lowest = key, client.score()
		}
		if sampled++; sampled == evictionSample {
			break
		}
	}
	delete(c.clients, quietest)
	c.idBytes -= len(quietest.id)
}

// Each calls f, in no order and without holding a lock, with the last connection and the rates of each client of
// a tenant. It returns the period that the rates cover.
func (c *Closed[T]) Each(now int64, tenant string, f func(last T, messageRate, byteRate float64)) time.Duration {
	seconds := span(now, time.Duration(now))
	for _, client := range c.totals(now, tenant) {
		f(*client.last, float64(client.messages)/seconds, float64(client.bytes)/seconds)
	}
	return time.Duration(seconds * float64(time.Second))
}

func (c *Closed[T]) totals(now int64, tenant string) map[string]closedClient[T] {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance(now)
	totals := make(map[string]closedClient[T])
	for _, interval := range []closedClients[T]{c.previous, c.current} {
		for key, client := range interval.clients {
			if key.tenant == tenant {
				client.messages += totals[key.id].messages
				client.bytes += totals[key.id].bytes
				totals[key.id] = client
			}
		}
	}
	return totals
}
