package failover

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/probe"
)

const (
	probeInterval = 250 * time.Millisecond
	probeTimeout  = 5 * time.Second
	// remedyTime is how long a ready node may be unusable.
	remedyTime = 10 * time.Second
	// noticeTime is how long probes may fail through a node that calls the cluster healthy.
	noticeTime = 5 * time.Second
)

// sample is a readiness check of a node and, if it passed, a probe of one shard.
type sample struct {
	probe.Result
	began time.Time
	ready bool
	// green means that the node called the cluster healthy while the probe was failing.
	green bool
}

// probes sends probes through every ready node to one shard after the other. It does not wait for their results,
// because timeouts would then be underrepresented.
type probes struct {
	nodes []*harness.Node
	// stop waits for the probes in flight.
	stop func()

	mu      sync.Mutex
	shards  []probe.Shard // guarded by mu
	samples []sample      // guarded by mu
}

func statusOf(t *testing.T, n *harness.Node) (s view.Status) {
	t.Helper()
	harness.Wait(t, harness.Patience, "the status of "+n.ID, func(ctx context.Context) error {
		return n.Do(ctx, http.MethodGet, "/api/v1/status", nil, &s)
	})
	return s
}

// startProbes takes the nodes in turn, and waits for gap between two of them.
func startProbes(t *testing.T, c *harness.Cluster, gap time.Duration) *probes {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	p := &probes{nodes: slices.Clone(c.Nodes), stop: func() { cancel(); wg.Wait() }}
	p.shards = probe.Shards(statusOf(t, c.Nodes[0]).Groups)
	t.Cleanup(p.stop)
	wg.Go(func() {
		for turn := 0; ctx.Err() == nil; turn++ {
			for i, n := range p.nodes {
				wg.Go(func() { p.take(t.Context(), n, turn+i) })
				harness.Pause(ctx, gap)
			}
		}
	})
	return p
}

func (p *probes) take(ctx context.Context, n *harness.Node, turn int) {
	p.mu.Lock()
	shard := p.shards[turn%len(p.shards)]
	p.mu.Unlock()
	s := sample{Result: probe.Result{Node: probe.Node{ID: n.ID, URL: n.MQTTAddr()}}, began: time.Now()}
	check, cancel := context.WithTimeout(ctx, time.Second) // the default of a Kubernetes readiness probe
	defer cancel()
	if s.ready = n.Readyz(check) == nil; s.ready {
		green := sync.OnceValue(func() bool {
			status, err := n.Status(ctx)
			return err == nil && status.Healthy
		})
		early := time.AfterFunc(time.Second, func() { green() }) // the fault may be over when the probe times out
		s.Result = (&probe.Prober{Timeout: probeTimeout}).One(ctx, s.Node, shard)
		if !early.Stop() || s.Err != nil {
			s.green = green()
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.samples = append(p.samples, s)
}

// since returns the finished samples that began at or after a time, in the order in which they began.
func (p *probes) since(from time.Time) []sample {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := slices.DeleteFunc(slices.Clone(p.samples), func(s sample) bool { return s.began.Before(from) })
	slices.SortFunc(out, func(a, b sample) int { return a.began.Compare(b.began) })
	return out
}

// waitServed waits until every node serves every shard, including those of recent splits. Its samples separate
// the outages of consecutive faults.
func (p *probes) waitServed(t *testing.T) {
	t.Helper()
	shards := probe.Shards(statusOf(t, p.nodes[0]).Groups)
	var nodes []probe.Node
	for _, n := range p.nodes {
		nodes = append(nodes, probe.Node{ID: n.ID, URL: n.MQTTAddr()})
	}
	harness.Wait(t, harness.HealTimeout, "I27: every node to serve every shard", func(ctx context.Context) error {
		began, results := time.Now(), (&probe.Prober{Timeout: harness.Standstill}).All(ctx, nodes, shards)
		for _, r := range results {
			if r.Err != nil {
				harness.Pause(ctx, probeInterval)
				return fmt.Errorf("shard %d through %s: %w", r.Shard, r.Node.ID, r.Err)
			}
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		p.shards = shards
		for _, r := range results {
			p.samples = append(p.samples, sample{Result: r, began: began, ready: true})
		}
		return nil
	})
}

// longestOutage returns the longest run of bad probes of one shard through one ready node, and its last sample.
func longestOutage(samples []sample, bad func(sample) bool) (longest time.Duration, last sample) {
	open := map[string]map[uint32]time.Time{}
	for _, s := range samples {
		if !s.ready || open[s.Node.ID] == nil {
			open[s.Node.ID] = map[uint32]time.Time{}
		}
		switch first, ok := open[s.Node.ID][s.Shard]; {
		case !bad(s):
			delete(open[s.Node.ID], s.Shard)
		case !ok:
			open[s.Node.ID][s.Shard] = s.began
		case s.began.Sub(first) > longest:
			longest, last = s.began.Sub(first), s
		}
	}
	return longest, last
}

func (s sample) failed() bool { return s.Err != nil }

func (s sample) String() string {
	return fmt.Sprintf("shard %d through %s at %s: %v", s.Shard, s.Node.ID, s.began.Format("15:04:05.000"), s.Err)
}

// check stops the probes, and compares readiness and health with their results.
func (p *probes) check(t *testing.T) {
	t.Helper()
	p.stop()
	samples := p.since(time.Time{})
	unusable, last := longestOutage(samples, sample.failed)
	harness.Within(t, fmt.Sprintf("the outage of a ready node (%v)", last), unusable, remedyTime)
	unnoticed, last := longestOutage(samples, func(s sample) bool { return s.failed() && s.green })
	harness.Within(t, fmt.Sprintf("the outage of a healthy cluster (%v)", last), unnoticed, noticeTime)
	t.Logf("%d probes; the longest outage of a ready node took %v, and of a healthy cluster %v", len(samples), unusable, unnoticed)
}

func TestLongestOutage(t *testing.T) {
	// One sample a second: x fails and o succeeds on shard 1, 2 succeeds on shard 2, and - is not ready.
	for history, want := range map[string]int{"ooo": 0, "oxxxo": 2, "xxoxx": 1, "x2x2x": 4, "xx-xx": 1} {
		var samples []sample
		for i, c := range history {
			s := sample{began: time.Unix(int64(i), 0), ready: c != '-'}
			s.Shard = map[rune]uint32{'x': 1, 'o': 1, '2': 2}[c]
			if c == 'x' {
				s.Err = errors.New("timed out")
			}
			samples = append(samples, s)
		}
		if got, _ := longestOutage(samples, sample.failed); got != time.Duration(want)*time.Second {
			t.Errorf("%s: %v, want %d s", history, got, want)
		}
	}
}
