package msgtime

import (
	"context"
	"maps"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

const (
	// Refresh is how often a node reads the clocks of a peer, and how often a busy leader records them.
	Refresh = 2 * time.Second
	// maxAge is how long a reading is used. It bounds the effect of clocks that run at different rates.
	maxAge = time.Minute
	// slowReply is the round trip above which a request is repeated, because it may have waited for the link.
	slowReply = 100 * time.Millisecond
)

// sample is what the clocks of a process showed at one moment, in ms.
type sample struct {
	process      uint64 // random
	uptime, wall int64
}

func (s sample) append(b []byte) []byte {
	return wire.Uint(wire.Uint(wire.Uint(b, s.process), uint64(s.uptime)), uint64(s.wall))
}

func decodeSample(d *wire.Dec) sample {
	return sample{process: d.Uint(), uptime: int64(d.Uint()), wall: int64(d.Uint())}
}

// reading is a sample that was taken between two uptimes of this process.
type reading struct {
	sample
	from, to int64
}

// Clocks holds what a process knows of its own clocks and those of its peers.
type Clocks struct {
	node    string
	process uint64
	began   time.Time
	wall    func() int64

	mu       sync.Mutex
	readings map[string]reading
	asking   map[string]bool
	// followed has the incarnation of each node for which Follow last returned true.
	followed map[string]uint64
}

// NewClocks returns the Clocks of a new process. wall returns the node's wall clock in unix ms.
func NewClocks(node string, wall func() int64) *Clocks {
	return &Clocks{
		node: node, process: rand.Uint64(), began: time.Now(), wall: wall,
		readings: map[string]reading{}, asking: map[string]bool{}, followed: map[string]uint64{},
	}
}

// Uptime returns the monotonic time since NewClocks, in ms.
func (c *Clocks) Uptime() int64 { return time.Since(c.began).Milliseconds() }

func (c *Clocks) own() sample { return sample{process: c.process, uptime: c.Uptime(), wall: c.wall()} }

// Answer handles wire.AskClocks.
func (c *Clocks) Answer(context.Context, *wire.Dec) ([]byte, error) { return c.own().append(nil), nil }

// Begin reports whether the clocks of a node should be read now. If so, the caller must call Read.
func (c *Clocks) Begin(node string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r, ok := c.readings[node]; node == c.node || c.asking[node] || ok && c.Uptime()-r.to < Refresh.Milliseconds() {
		return false
	}
	c.asking[node] = true
	return true
}

// Follow is Begin for a node whose stamps may arrive at any time. It asks for a reading when the node has a new
// incarnation, and before the last one is too old to use.
func (c *Clocks) Follow(node string, incarnation uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	r, ok := c.readings[node]
	if node == c.node || c.asking[node] || ok && c.followed[node] == incarnation && c.Uptime()-r.to < maxAge.Milliseconds()/2 {
		return false
	}
	c.asking[node], c.followed[node] = true, incarnation
	return true
}

// Forget drops the readings of the nodes for which gone returns true.
func (c *Clocks) Forget(gone func(node string) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.readings, func(node string, _ reading) bool { return gone(node) })
	maps.DeleteFunc(c.followed, func(node string, _ uint64) bool { return gone(node) })
}

// Read reads the clocks of a node. request sends wire.AskClocks to it. A failure leaves the previous reading.
func (c *Clocks) Read(node string, request func() ([]byte, error)) {
	r, err := c.take(request)
	if err == nil && r.to-r.from > slowReply.Milliseconds() {
		r, err = c.take(request)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.asking, node)
	maps.DeleteFunc(c.readings, func(_ string, old reading) bool { return !c.recent(old) })
	if err == nil {
		c.readings[node] = r
	} else {
		delete(c.followed, node)
	}
	maps.DeleteFunc(c.followed, func(id string, _ uint64) bool { _, ok := c.readings[id]; return !ok && !c.asking[id] })
}

func (c *Clocks) take(request func() ([]byte, error)) (reading, error) {
	from := c.Uptime()
	raw, err := request()
	if err != nil {
		return reading{}, err
	}
	d := wire.Dec{B: raw}
	r := reading{sample: decodeSample(&d), from: from - 1, to: c.Uptime() + 1} // both nodes round down
	return r, d.Err()
}

func (c *Clocks) recent(r reading) bool { return c.Uptime()-r.to < maxAge.Milliseconds() }

// latest returns the latest reading of a node, which may be this one.
func (c *Clocks) latest(node string) (reading, bool) {
	if node == c.node {
		s := c.own()
		return reading{sample: s, from: s.uptime, to: s.uptime}, true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	r, ok := c.readings[node]
	return r, ok && c.recent(r)
}
