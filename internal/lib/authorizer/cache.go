package authorizer

import (
	"cmp"
	"container/list"
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unique"
)

const (
	// retryAfter is how long a failed request is not repeated. Otherwise each message of a backlog would wait
	// for its own timeout.
	retryAfter = time.Second
	// staleRetryAfter replaces it while an expired answer applies, so that its client is rarely delayed.
	staleRetryAfter = 10 * time.Second
	// maxAttempts bounds the requests for one question while the cache is cleared again and again.
	maxAttempts = 4
	// entryBytes estimates the memory of an entry without its strings.
	entryBytes = 400
)

// Limits bound a Cache.
type Limits struct {
	// TTL is how long an answer applies. Default 1 minute.
	TTL time.Duration
	// Stale is how much longer it applies while the service fails.
	Stale time.Duration
	// Bytes bounds the memory. A full cache evicts its oldest answers. Default 64 MiB.
	Bytes int64
}

// Cache has the answers of a service on one node. All methods are safe for concurrent use.
type Cache struct {
	Service
	limits  Limits
	metrics *metrics

	mu       sync.RWMutex
	entries  map[key]*entry      // guarded by mu
	order    list.List           // guarded by mu: the entries, oldest first
	bytes    int64               // guarded by mu
	requests map[*entry]struct{} // guarded by mu: those in flight, which Clear invalidates too
}

type key struct {
	client unique.Handle[Client]
	Question
}

// entry is immutable once it is stored, except for removed.
type entry struct {
	key
	Answer
	staleUntil time.Time
	element    *list.Element
	removed    atomic.Bool
}

func (e *entry) bytes() int64 { return int64(entryBytes + len(e.Topic) + e.client.Value().bytes()) }

func (e *entry) applies() bool { return e != nil && !e.removed.Load() && time.Until(e.Until) > 0 }

// New returns an empty cache.
func New(s Service, l Limits) *Cache {
	l.TTL, l.Bytes = cmp.Or(l.TTL, time.Minute), cmp.Or(l.Bytes, 64<<20)
	return &Cache{Service: s, limits: l, metrics: newMetrics(), entries: map[key]*entry{}, requests: map[*entry]struct{}{}}
}

// Clear removes the answers for some clients, and returns their number. Requests in flight are repeated.
func (c *Cache) Clear(selects func(Client) bool) (n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for e := range c.requests {
		if selects(e.client.Value()) {
			e.removed.Store(true)
		}
	}
	for _, e := range c.entries {
		if selects(e.client.Value()) {
			c.removeLocked(e)
			n++
		}
	}
	return n
}

func (c *Cache) removeLocked(e *entry) {
	e.removed.Store(true)
	delete(c.entries, e.key)
	c.order.Remove(e.element)
	c.bytes -= e.bytes()
}

// request calls the service, and stores its answer. ok is false if Clear has invalidated that meanwhile.
func (c *Cache) request(ctx context.Context, k key) (a Answer, ok bool) {
	k.Topic = strings.Clone(k.Topic) // it may be a small part of a long filter
	e, start := &entry{key: k}, time.Now()
	c.mu.Lock()
	c.requests[e] = struct{}{}
	c.mu.Unlock()
	if e.Err = context.Cause(ctx); e.Err == nil {
		e.Result, e.Err = c.Decide(ctx, k.client.Value(), k.Question)
	}
	if e.Result == Unclear {
		e.Result, e.Unclear = Ignore, true
	}
	abandoned := e.Err != nil && ctx.Err() != nil // this says nothing about the service
	if !abandoned {
		c.metrics.observe(e.Result, time.Since(start))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if delete(c.requests, e); e.removed.Load() {
		return Answer{}, false
	}
	switch now, old := time.Now(), c.entries[k]; {
	case e.Err == nil:
		e.Until, e.staleUntil = now.Add(c.limits.TTL), now.Add(c.limits.TTL+c.limits.Stale)
	case old != nil && old.Err == nil && now.Before(old.staleUntil):
		e.Answer, e.staleUntil = old.Answer, old.staleUntil
		e.Until = now.Add(min(staleRetryAfter, c.limits.TTL, old.staleUntil.Sub(now)))
	default:
		e.Until, e.staleUntil = now.Add(retryAfter), now.Add(retryAfter)
	}
	if !abandoned {
		c.storeLocked(e)
	}
	return e.Answer, true
}

func (c *Cache) storeLocked(e *entry) {
	if old := c.entries[e.key]; old != nil {
		c.removeLocked(old)
	}
	c.bytes += e.bytes()
	for now := time.Now(); c.order.Len() > 0; {
		oldest := c.order.Front().Value.(*entry)
		if c.bytes <= c.limits.Bytes && now.Before(oldest.staleUntil) {
			break
		}
		c.removeLocked(oldest)
	}
	// Failures are evicted first, so that they do not displace the answers that bridge an outage.
	if c.entries[e.key] = e; e.Err != nil {
		e.element = c.order.PushFront(e)
	} else {
		e.element = c.order.PushBack(e)
	}
}

// View is the part of a cache that concerns one client. All methods are safe for concurrent use.
type View struct {
	cache  *Cache
	client unique.Handle[Client]
	last   atomic.Pointer[entry] // most clients repeat one topic, and need no lock for it
}

// For returns the view of a client.
func (c *Cache) For(client Client) *View {
	return &View{cache: c, client: unique.Make(c.Reduce(client))}
}

// Client returns the client of the view.
func (v *View) Client() Client { return v.client.Value() }

// Cached returns the result for a question without calling the service. It does not allocate.
func (v *View) Cached(publish bool, topic []byte, qos byte, retain bool) Result {
	return v.CachedAnswer(publish, topic, qos, retain).Result
}

// CachedAnswer is Cached with the whole answer.
func (v *View) CachedAnswer(publish bool, topic []byte, qos byte, retain bool) Answer {
	e := v.last.Load()
	if e != nil && e.Topic == string(topic) && e.QoS == qos && e.Publish == publish && e.Retain == retain && e.applies() {
		return e.Answer
	}
	v.cache.mu.RLock()
	e = v.cache.entries[key{v.client, Question{string(topic), qos, publish, retain}}]
	v.cache.mu.RUnlock()
	if !e.applies() {
		return Answer{}
	}
	v.last.Store(e)
	return e.Answer
}

// Ask returns the cached answer, or else calls the service. Once ctx has ended, it uses only the cache.
func (v *View) Ask(ctx context.Context, q Question) Answer {
	k := key{v.client, q}
	for range maxAttempts {
		v.cache.mu.RLock()
		e := v.cache.entries[k]
		v.cache.mu.RUnlock()
		if e.applies() {
			return e.Answer
		}
		if a, ok := v.cache.request(ctx, k); ok {
			return a
		}
	}
	return Answer{Until: time.Now().Add(retryAfter), Err: errCleared}
}
