package sys

import (
	"math"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// sums adds up the samples of all nodes. The last sample of a node stays until the next arrives, so that sums
// of counters never fall.
type sums struct {
	nodes   map[string]*nodeSums
	retired Counters // of the ephemeral gateways that are forgotten
	shards  map[uint32]shardFigures
	maximum int // most clients at once
	loads   loads
	taken   time.Time
}

type nodeSums struct {
	last sample
	base Counters // of the processes before the last one
	up   bool
}

// totals are the sums over the cluster.
type totals struct {
	Connected, Disconnected, Maximum int
	Subscriptions, Retained, Shares  int
	Inflight                         int
	StoredMessages, StoredBytes      uint64
	Expired                          uint64
	Counters                         Counters
}

func newSums() *sums {
	return &sums{nodes: map[string]*nodeSums{}, shards: map[uint32]shardFigures{}}
}

// take notes the samples of one round.
func (b *sums) take(samples map[string]*sample, v *state.ControlView, now time.Time) {
	var delta Counters
	for id, s := range samples {
		n := b.nodes[id]
		switch {
		case n == nil:
			// The first sample of a node covers an unknown time, so it adds nothing to the load.
			n = new(nodeSums)
			b.nodes[id] = n
		case n.last.Run != s.Run:
			n.base = n.base.plus(n.last.Counters)
			delta = delta.plus(s.Counters)
		default:
			delta = delta.plus(s.Counters.minus(n.last.Counters))
		}
		n.last = *s
		for shard, figures := range s.Shards {
			if old, ok := b.shards[shard]; !ok || figures.Term >= old.Term {
				b.shards[shard] = figures
			}
		}
	}
	for id, n := range b.nodes {
		rec := v.Nodes[id]
		_, answered := samples[id]
		n.up = answered || rec != nil && rec.Up
		if !answered && v.Forgotten(id) {
			b.retired = b.retired.plus(n.base).plus(n.last.Counters)
			delete(b.nodes, id)
		}
	}
	if !b.taken.IsZero() {
		b.loads.add(delta, now.Sub(b.taken))
	}
	b.taken = now
	b.maximum = max(b.maximum, b.totals().Connected)
}

func (b *sums) totals() totals {
	t := totals{Maximum: b.maximum, Counters: b.retired}
	for _, n := range b.nodes {
		t.Counters = t.Counters.plus(n.base).plus(n.last.Counters)
		if n.up {
			t.Connected += n.last.Connected
			t.Inflight += n.last.Inflight
		}
	}
	for _, s := range b.shards {
		t.Disconnected += s.Offline
		t.Subscriptions += s.Subscriptions
		t.Retained += s.Retained
		t.Shares += s.Shares
		t.Inflight += s.Inbound
		t.StoredMessages += uint64(s.Retained) + s.Inbox
		t.StoredBytes += s.RetainedBytes + s.InboxBytes
		t.Expired += s.Expired
	}
	return t
}

// each calls fn with every pair of counters.
func (c *Counters) each(o *Counters, fn func(c, o *uint64)) {
	fn(&c.PacketsIn, &o.PacketsIn)
	fn(&c.PacketsOut, &o.PacketsOut)
	fn(&c.PublishIn, &o.PublishIn)
	fn(&c.PublishOut, &o.PublishOut)
	fn(&c.Dropped, &o.Dropped)
	fn(&c.BytesIn, &o.BytesIn)
	fn(&c.BytesOut, &o.BytesOut)
	fn(&c.Connections, &o.Connections)
	fn(&c.Sockets, &o.Sockets)
}

func (c Counters) plus(o Counters) Counters {
	c.each(&o, func(c, o *uint64) { *c += *o })
	return c
}

func (c Counters) minus(o Counters) Counters {
	c.each(&o, func(c, o *uint64) { *c -= min(*c, *o) })
	return c
}

// loads are moving averages of counts a minute over 1, 5 and 15 minutes, like a load average. Each round is
// weighted by its length.
type loads [3]load

type load struct {
	PacketsIn, PacketsOut, PublishIn, PublishOut, Dropped float64
	BytesIn, BytesOut, Connections, Sockets               float64
}

// loadSpans name the averages and give their times.
func loadSpans() [3]loadSpan {
	return [3]loadSpan{{"1min", time.Minute}, {"5min", 5 * time.Minute}, {"15min", 15 * time.Minute}}
}

type loadSpan struct {
	name string
	time time.Duration
}

func (l *loads) add(delta Counters, took time.Duration) {
	if took <= 0 {
		return
	}
	for i, span := range loadSpans() {
		old := math.Exp(-took.Seconds() / span.time.Seconds())
		avg := func(to *float64, count uint64) {
			perMinute := float64(count) / took.Minutes()
			*to = perMinute + old*(*to-perMinute)
		}
		a := &l[i]
		avg(&a.PacketsIn, delta.PacketsIn)
		avg(&a.PacketsOut, delta.PacketsOut)
		avg(&a.PublishIn, delta.PublishIn)
		avg(&a.PublishOut, delta.PublishOut)
		avg(&a.Dropped, delta.Dropped)
		avg(&a.BytesIn, delta.BytesIn)
		avg(&a.BytesOut, delta.BytesOut)
		avg(&a.Connections, delta.Connections)
		avg(&a.Sockets, delta.Sockets)
	}
}
