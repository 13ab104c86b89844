package delivery

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// markSuback is what a SUBACK may take in the middle, when the cluster has nothing else to do.
const markSuback = 5 * time.Millisecond

// BenchmarkSuback measures the SUBACKs of one probe after the other.
func BenchmarkSuback(b *testing.B) {
	harness.FullOnly(b)
	for _, nodes := range []int{3, 5} {
		b.Run(fmt.Sprintf("%d nodes", nodes), func(b *testing.B) {
			c := harness.Start(b, harness.Options{Nodes: nodes})
			harness.WaitLeaders(b, c)
			for b.Loop() {
				p := newProber(b, c, 500, false)
				p.run1(b, harness.Seed(b))
				harness.Report(b, "suback-p50", p.suback.Take().At(.5), markSuback)
			}
		})
	}
}

// TestProbe: a publish that follows a SUBACK, on another node, arrives: exact and wildcard filters, shares,
// durable and transient sessions, filters that others subscribe to and give up at the same time; on three
// nodes and on five, where most gateways hold nothing of a shard. I5. `make probe` asks 10,000 times each.
func TestProbe(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	count, sizes := 500, []int{3}
	if harness.FullScenario() {
		count, sizes = 10_000, []int{3, 5}
	}
	count = harness.EnvInt(t, "FLOTILLA_PROBES", count)
	for _, nodes := range sizes {
		t.Run(fmt.Sprintf("%d nodes", nodes), func(t *testing.T) {
			seed := harness.Seed(t)
			c := harness.Start(t, harness.Options{Nodes: nodes})
			harness.WaitLeaders(t, c)
			one := newProber(t, c, count/20, false)
			one.run1(t, seed)
			t.Logf("one after the other: SUBACK %s; PUBLISH to arrival %s", one.suback.Take(), one.arrival.Take())
			p := newProber(t, c, count, false)
			p.runMany(t, seed)
			t.Logf("%d at a time: SUBACK %s; PUBLISH to arrival %s; %s", probeWorkers, p.suback.Take(), p.arrival.Take(), p)
			if p.ends[probeMissed].Load() > 0 || p.promised() < p.count {
				t.Errorf("without faults every probe must arrive: %s", p)
			}
			harness.Healthy(t, c)
		})
	}
}

// TestProbeUnderFaults: the same while nodes are killed, paused for longer than a lease, and started again.
// What got both acknowledgements must arrive: in a durable session also after its connection broke, in a
// transient one while it lives.
func TestProbeUnderFaults(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	count, sizes, faults := 300, []int{3}, 2
	if harness.FullScenario() {
		count, sizes, faults = 10_000, []int{3, 5}, 24
	}
	count, faults = harness.EnvInt(t, "FLOTILLA_PROBES", count), harness.EnvInt(t, "FLOTILLA_PROBE_FAULTS", faults)
	for _, nodes := range sizes {
		t.Run(fmt.Sprintf("%d nodes", nodes), func(t *testing.T) {
			seed := harness.Seed(t)
			c := harness.Start(t, harness.Options{Nodes: nodes})
			p := newProber(t, c, count, true)
			var done atomic.Bool
			ctx, cancel := context.WithCancel(t.Context())
			var wg sync.WaitGroup
			defer wg.Wait()
			defer cancel()
			for i := range probeWorkers {
				wg.Go(func() {
					p.work(ctx, i, seed, func() bool { return done.Load() && p.promised() >= p.count })
				})
			}
			tour := p.hurtAll(ctx, rand.New(rand.NewPCG(seed, 99)), faults)
			done.Store(true)
			wg.Wait()
			t.Logf("%s; %s; SUBACK %s; PUBLISH to arrival %s", tour, p, p.suback.Take(), p.arrival.Take())
			if n := p.ends[probeMissed].Load(); n > 0 {
				t.Errorf("I5: %d of %d acknowledged publishes were missed", n, p.promised())
			}
			if p.promised() < p.count {
				t.Errorf("only %d probes were promised, want %d", p.promised(), p.count)
			}
			c.WaitAgreement(t, harness.Patience)
		})
	}
}

// probeWorkers is how many probes are under way at a time.
const probeWorkers = 16

// run1 probes one after the other.
func (p *prober) run1(t testing.TB, seed uint64) {
	p.work(t.Context(), 0, seed, func() bool { return t.Failed() || p.promised() >= p.count })
}

// runMany probes with all workers.
func (p *prober) runMany(t *testing.T, seed uint64) {
	var wg sync.WaitGroup
	for i := range probeWorkers {
		wg.Go(func() { p.work(t.Context(), i+1, seed, func() bool { return t.Failed() || p.promised() >= p.count }) })
	}
	wg.Wait()
}

// hurtAll kills and pauses nodes one after the other; each time it waits until the cluster is whole again.
func (p *prober) hurtAll(ctx context.Context, rng *rand.Rand, faults int) string {
	t := p.t
	t.Helper()
	kills, pauses := 0, 0
	for i := range faults {
		before := p.promised()
		if err := harness.Until(ctx, harness.Patience, "probes between two faults", func(context.Context) error {
			if p.promised() < before+20 {
				return fmt.Errorf("%d", p.promised()-before)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		n := p.c.Nodes[rng.IntN(len(p.c.Nodes))]
		if i%3 == 0 {
			if l := p.c.Leader(ctx, 0); l != nil {
				n = l
			}
		}
		down := time.Duration(rng.Int64N(int64(2 * time.Second)))
		if rng.IntN(3) == 0 && harness.FullScenario() {
			down += harness.LossTime
		}
		what := "killed"
		if i%2 == 0 {
			kills++
			p.must(n.Kill())
			harness.Pause(ctx, down)
			p.must(n.Launch())
		} else {
			what, pauses = "paused", pauses+1
			p.must(n.Pause())
			harness.Pause(ctx, down)
			p.must(n.Resume())
		}
		if err := n.Ready(ctx, harness.HealTimeout); err != nil {
			t.Fatal(err)
		}
		if harness.FullScenario() {
			t.Logf("%s %s for %v: %d promised so far", n.ID, what, down.Round(time.Millisecond), p.promised())
		}
	}
	return fmt.Sprintf("%d kills, %d pauses", kills, pauses)
}

func (p *prober) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}
