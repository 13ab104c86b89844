package lookup

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

const (
	// maxInFlight is the number of requests that may be in flight to one holder. Later lookups wait and go out
	// together, so batches grow with the load.
	maxInFlight = 2
	// A request has at most batchTopics topics, and about batchBytes bytes.
	batchTopics = 1024
	batchBytes  = 256 << 10
	// The timeout of a request follows the response time of its holder, within these bounds.
	minTimeout = 250 * time.Millisecond
	maxTimeout = 4 * time.Second
	// probeEvery is how often a holder that has failed is tested with an empty request.
	probeEvery = time.Second
	// retryPause separates two rounds through all nodes that may have the routes.
	retryPause = 50 * time.Millisecond
)

// Node is the node on which a Client runs.
type Node interface {
	// Plan returns the plan of the current view.
	Plan() *Plan
	// Map returns the version of the slot map by which the node routes. It is above 0.
	Map() uint32
	// Serves reports whether the node holds its node lease. Lookups fail while it does not.
	Serves() bool
	// Limit is how long a lookup is retried.
	Limit() time.Duration
	// Ask sends a request to a node, which may be this one.
	Ask(ctx context.Context, node string, q byte, body []byte) ([]byte, error)
	// Go runs fn on a goroutine that is joined when the node stops.
	Go(fn func())
}

// Client sends lookups to holders. It caches no results, so there is nothing to invalidate.
type Client struct {
	ctx  context.Context // the lifetime of the node
	node Node
	met  *Metrics

	mu      sync.Mutex
	holders map[string]*holder
	paused  []*lookup // waiting for the next round
}

// holder is the client's state for one other node.
type holder struct {
	name     string
	waiting  []*lookup // not sent yet
	inFlight int
	timeout  time.Duration
	// suspect is set from a failed request to the next response. Lookups prefer other holders meanwhile.
	suspect bool
	probing bool
	probeAt time.Time
}

// lookup is the search for the subscribers of one topic.
type lookup struct {
	tenant, topic string
	sending       func()
	finished      func(*Result, error)
	began         time.Time
	tried         []string // the nodes that were asked in this round
}

// NewClient returns a Client that works until ctx ends.
func NewClient(ctx context.Context, node Node, m *Metrics) *Client {
	return &Client{ctx: ctx, node: node, met: m, holders: map[string]*holder{}}
}

// Start begins a lookup, and does not block. Another goroutine calls sending before each attempt, and then finished
// once. The result is valid for the messages that the caller had at the last attempt, and for no later ones (I5).
func (c *Client) Start(tenant, topic string, sending func(), finished func(*Result, error)) {
	c.dispatch(&lookup{tenant: tenant, topic: topic, sending: sending, finished: finished, began: time.Now()})
}

// dispatch queues a lookup for the next node to ask, or for the next round if all have been asked.
func (c *Client) dispatch(l *lookup) {
	holders, others := c.node.Plan().candidates(l.tenant, l.topic)
	c.mu.Lock()
	defer c.mu.Unlock()
	h := c.pickLocked(holders, others, l.tried)
	if h == nil {
		l.tried = nil
		if c.paused = append(c.paused, l); len(c.paused) == 1 {
			c.node.Go(c.resume)
		}
		return
	}
	if h.waiting = append(h.waiting, l); h.inFlight < maxInFlight && len(h.waiting) == 1 {
		h.inFlight++
		c.node.Go(func() { c.send(h) })
	}
}

// pickLocked prefers healthy holders to suspect ones, and those to nodes that should not have the routes.
func (c *Client) pickLocked(holders, others, tried []string) *holder {
	var suspect *holder
	for _, name := range holders {
		if h := c.holderLocked(name); !slices.Contains(tried, name) {
			if !h.suspect {
				return h
			}
			c.probeLocked(h)
			if suspect == nil {
				suspect = h
			}
		}
	}
	if suspect != nil {
		return suspect
	}
	for _, name := range others {
		if h := c.holderLocked(name); h.suspect {
			c.probeLocked(h)
		} else if !slices.Contains(tried, name) {
			return h
		}
	}
	return nil
}

func (c *Client) holderLocked(name string) *holder {
	h := c.holders[name]
	if h == nil {
		h = &holder{name: name, timeout: minTimeout}
		c.holders[name] = h
	}
	return h
}

// probeLocked finds out whether a suspect holder answers again, without making a publish wait for it.
func (c *Client) probeLocked(h *holder) {
	if h.probing || time.Now().Before(h.probeAt) {
		return
	}
	h.probing = true
	c.node.Go(func() {
		_, _ = c.request(h, wire.AskLookup, nil, maxTimeout) // request records the outcome
		c.mu.Lock()
		defer c.mu.Unlock()
		h.probing, h.probeAt = false, time.Now().Add(probeEvery)
	})
}

// request sends one request, and records whether and how fast the holder answered.
func (c *Client) request(h *holder, q byte, body []byte, timeout time.Duration) ([]byte, error) {
	ctx, cancel := context.WithTimeout(c.ctx, timeout)
	defer cancel()
	began := time.Now()
	resp, err := c.node.Ask(ctx, h.name, q, body)
	c.mu.Lock()
	defer c.mu.Unlock()
	if h.suspect = err != nil; err == nil || ctx.Err() != nil {
		h.timeout = min(max(3*time.Since(began), minTimeout), maxTimeout)
	}
	return resp, err
}

// send sends the waiting lookups of a holder until none is left. The caller has counted it in h.inFlight.
func (c *Client) send(h *holder) {
	var body []byte
	for {
		batch, timeout := c.take(h)
		if len(batch) == 0 {
			return
		}
		body = body[:0:0] // a request that has timed out may still refer to the old bytes
		for _, l := range batch {
			l.sending()
			body = appendTopic(body, l.tenant, l.topic)
		}
		c.met.requests.Inc()
		resp, err := c.request(h, wire.AskLookup, body, timeout)
		var results []Result
		if err == nil {
			results, err = decodeResults(resp, len(batch))
		}
		if err != nil {
			c.failOver(h, batch)
			continue
		}
		c.deliver(h, batch, results)
	}
}

// take returns the next batch for a holder. If there is none, the caller no longer counts as in flight.
func (c *Client) take(h *holder) ([]*lookup, time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, size := 0, 0
	for ; n < min(len(h.waiting), batchTopics) && size < batchBytes; n++ {
		size += len(h.waiting[n].tenant) + len(h.waiting[n].topic)
	}
	batch := h.waiting[:n:n]
	if h.waiting = h.waiting[n:]; len(h.waiting) == 0 {
		h.waiting = nil
	}
	if n == 0 {
		h.inFlight--
	}
	return batch, h.timeout
}

// deliver passes on the results that this node can use, and retries the other lookups.
func (c *Client) deliver(h *holder, batch []*lookup, results []Result) {
	version, now, ok := c.node.Map(), time.Now(), 0
	for i, l := range batch {
		if results[i].Map != version { // refused, or one of the two nodes has not switched to a new slot map yet
			l.tried = append(l.tried, h.name)
			c.retry(l)
			continue
		}
		ok++
		c.met.duration.Observe(now.Sub(l.began).Seconds())
		l.finished(&results[i], nil)
	}
	c.met.ok.Add(float64(ok))
}

// failOver moves the lookups of a failed request to other nodes, and those that were waiting behind it.
func (c *Client) failOver(h *holder, batch []*lookup) {
	c.mu.Lock()
	batch, h.waiting = append(batch, h.waiting...), nil
	c.mu.Unlock()
	for _, l := range batch {
		l.tried = append(l.tried, h.name)
		c.retry(l)
	}
}

// retry dispatches a lookup again, unless it has failed for good.
func (c *Client) retry(l *lookup) {
	var err error
	switch {
	case c.ctx.Err() != nil:
		err = local.ErrStopped
	case !c.node.Serves():
		err = local.ErrLeaseLost
	case time.Since(l.began) >= c.node.Limit():
		err = ErrNoHolder
	default:
		c.met.retries.Inc()
		c.dispatch(l)
		return
	}
	c.met.failed.Inc()
	l.finished(nil, err)
}

// resume begins the next round of the lookups that no node has answered.
func (c *Client) resume() {
	_ = local.Sleep(c.ctx, retryPause) // retry notices that the node stops
	c.mu.Lock()
	paused := c.paused
	c.paused = nil
	c.mu.Unlock()
	for _, l := range paused {
		c.retry(l)
	}
}

// Prune forgets the nodes that have left the cluster.
func (c *Client) Prune(member func(node string) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, h := range c.holders {
		if h.inFlight == 0 && !member(name) {
			delete(c.holders, name)
		}
	}
}
