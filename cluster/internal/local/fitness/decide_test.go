package fitness

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"
)

// world runs Decide on every node. Each sees the reports of the previous round.
type world struct {
	nodes    []string
	groups   [][]string
	states   map[string]State
	verdicts map[string]Verdict
	results  map[string]*Result
	changes  int
	now      time.Duration
	layout   func(*Cluster)
}

// fault changes the reports of one round.
type fault func(map[string]*Report)

func newWorld(stores, gateways int) *world {
	w := &world{states: map[string]State{}, verdicts: map[string]Verdict{}, results: map[string]*Result{}}
	for i := range stores + gateways {
		w.nodes = append(w.nodes, fmt.Sprint("n", i+1))
	}
	w.groups = [][]string{w.nodes[:min(stores, 5)]}
	for i := range stores {
		var voters []string
		for j := range min(3, stores) {
			voters = append(voters, w.nodes[(i+j)%stores])
		}
		w.groups = append(w.groups, voters)
	}
	w.run(settleTime + Interval)
	return w
}

func (w *world) run(d time.Duration, faults ...fault) {
	for range d / Interval {
		w.now += Interval
		c := Cluster{Reports: map[string]*Report{}, Groups: w.groups, Gateways: map[string]bool{}, LostAfter: 5 * time.Second}
		for _, id := range w.nodes {
			c.Reports[id] = &Report{Node: id, Available: true, LeadsControl: id == "n2", Verdict: w.verdicts[id]}
			c.Gateways[id] = true
		}
		if w.layout != nil {
			w.layout(&c)
		}
		all := maps.Clone(c.Reports)
		for _, f := range faults {
			left := maps.Clone(all)
			f(left)
			maps.DeleteFunc(c.Reports, func(id string, _ *Report) bool { return left[id] == nil })
		}
		before := w.verdicts
		w.verdicts = map[string]Verdict{}
		for id := range c.Reports {
			c.Self = id
			w.states[id], w.results[id] = Decide(w.states[id], &c, Interval)
			if w.verdicts[id] = w.results[id].Own; w.verdicts[id].Level != before[id].Level {
				w.changes++
			}
		}
	}
}

func (w *world) unfit() (out string) {
	for _, id := range w.nodes {
		if v := w.verdicts[id]; v.Level != Fit {
			out += fmt.Sprint(id, " ", v.Level, " ", v.Cause, ";")
		}
	}
	return out
}

func (w *world) expect(t *testing.T, want string) {
	t.Helper()
	if got := w.unfit(); got != want {
		t.Fatalf("at %v the verdicts are %q, want %q", w.now, got, want)
	}
}

func link(from string, l Link) fault {
	return func(r map[string]*Report) { r[from].Links = append(r[from].Links, l) }
}
func cut(a, b string) fault { return link(a, Link{Peer: b, Delay: time.Minute}) }
func dead(n string) fault   { return func(r map[string]*Report) { delete(r, n) } }
func fsync(n string, d time.Duration) fault {
	return func(r map[string]*Report) { r[n].Fsync = Latency{d, d} }
}
func space(n string, s Space) fault { return func(r map[string]*Report) { r[n].Space = s } }
func late(n string, working bool) fault {
	return func(r map[string]*Report) {
		r[n].Scheduling, r[n].Working = Latency{2 * lateTimer, 2 * lateTimer}, working
	}
}

func lag(leader, n string, age time.Duration) fault {
	return func(r map[string]*Report) { r[leader].Lags = append(r[leader].Lags, Lag{Node: n, Age: age}) }
}

func TestVerdicts(t *testing.T) {
	const half = time.Second / 2
	for name, c := range map[string]struct {
		stores, gateways int
		faults           []fault
		want             string
	}{
		"a broken link":             {3, 0, []fault{cut("n1", "n3")}, "n3 out_of_service link_down;"},
		"to the control leader":     {3, 0, []fault{cut("n1", "n2")}, "n1 out_of_service link_down;"},
		"two of the control leader": {5, 0, []fault{cut("n1", "n2"), cut("n2", "n5")}, "n2 out_of_service link_down;"},
		"to a dead node":            {3, 0, []fault{cut("n1", "n3"), dead("n3")}, ""},
		"the only link":             {2, 0, []fault{cut("n1", "n2")}, ""},
		"between gateways":          {3, 2, []fault{cut("n4", "n5")}, "n5 out_of_service link_down;"},
		"a lossy link":              {3, 0, []fault{link("n1", Link{Peer: "n3", Delay: half})}, "n3 not_ready link_slow;"},
		"a link full of publishes":  {3, 0, []fault{link("n1", Link{Peer: "n3", Delay: 4 * half, Loaded: true})}, "n3 not_ready link_slow;"},
		"a slow disk":               {3, 0, []fault{fsync("n1", half)}, "n1 not_ready disk_slow;"},
		"which the quorum needs":    {3, 0, []fault{fsync("n1", half), dead("n3")}, ""},
		"two slow disks":            {3, 0, []fault{fsync("n1", half), fsync("n2", half)}, ""},
		"a stalled disk":            {3, 0, []fault{fsync("n2", time.Minute)}, "n2 out_of_service disk_stalled;"},
		"a small disk":              {3, 0, []fault{space("n1", 1)}, "n1 follower_only disk_short;"},
		"a full disk":               {3, 0, []fault{space("n1", SpaceFull)}, "n1 out_of_service disk_low;"},
		"a starved node":            {3, 0, []fault{late("n1", false)}, "n1 not_ready cpu_starved;"},
		"a busy node":               {3, 0, []fault{late("n1", true), link("n2", Link{Peer: "n1", Delay: half})}, ""},
		"lag in a common stall": {3, 0, []fault{
			lag("n1", "n3", time.Minute), fsync("n1", time.Minute), fsync("n2", time.Minute), fsync("n3", time.Minute),
		}, ""},
		"a lagging replica":          {3, 0, []fault{lag("n3", "n1", 6*half)}, "n1 not_ready replica_lag;"},
		"lag because of a cut":       {3, 0, []fault{lag("n3", "n1", time.Minute), cut("n1", "n3")}, "n3 out_of_service link_down;"},
		"a cut beside a faulty node": {3, 0, []fault{fsync("n1", half), cut("n1", "n3")}, "n1 out_of_service link_down;"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(c.stores, c.gateways)
			w.run(6*time.Second, c.faults...)
			w.expect(t, c.want)
			w.run(40 * time.Second)
			w.expect(t, "")
		})
	}
}

func TestAFaultShorterThanTheNodeLeaseDisconnectsNobody(t *testing.T) {
	w := newWorld(3, 0)
	w.run(4500*time.Millisecond, cut("n1", "n3"))
	w.run(4 * time.Second)
	w.expect(t, "n3 not_ready link_down;")
	w.run(2 * time.Second)
	w.expect(t, "")
}

func TestAPauseInTheLoadOfALinkDisconnectsNobody(t *testing.T) {
	w := newWorld(3, 0)
	w.run(time.Minute, link("n1", Link{Peer: "n3", Delay: 2 * SlowLink, Loaded: true}))
	w.run(time.Second, link("n1", Link{Peer: "n3", Delay: 2 * SlowLink}))
	w.expect(t, "n3 not_ready link_slow;")
}

func TestTheLastDiskToRecoverIsNotBlamed(t *testing.T) {
	w := newWorld(3, 0)
	w.run(30*time.Second, fsync("n1", time.Minute), fsync("n2", time.Minute), fsync("n3", time.Minute))
	if got := w.results["n1"].Reasons(); len(got) != 3 {
		t.Errorf("health reports %q", got)
	}
	w.run(time.Second, fsync("n3", time.Minute))
	if w.run(time.Minute); w.changes != 0 {
		t.Errorf("the verdicts changed %d times", w.changes)
	}
}

func TestAFlappingLinkDoesNotMakeItsNodeFlap(t *testing.T) {
	for _, up := range []time.Duration{time.Second, 4 * time.Second, 15 * time.Second} {
		w := newWorld(3, 0)
		for range 50 {
			w.run(6*time.Second, cut("n1", "n3"))
			w.run(up)
		}
		if w.expect(t, "n3 out_of_service link_down;"); w.changes > 8 {
			t.Errorf("up for %v: the verdict changed %d times", up, w.changes)
		}
	}
}

func TestEquallySlowNodesStayFit(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for _, mean := range []time.Duration{20 * time.Millisecond, 100 * time.Millisecond, 3 * time.Second} {
		sample := func() Latency { return Latency{time.Duration(rng.ExpFloat64() * float64(mean)), mean} }
		w := newWorld(3, 0)
		w.run(10*time.Minute, func(reports map[string]*Report) {
			for _, id := range w.nodes {
				reports[id].Fsync, reports[id].Scheduling = sample(), sample()
			}
		})
		if w.changes != 0 {
			t.Errorf("a mean of %v changed the verdicts %d times", mean, w.changes)
		}
	}
}

func (w *world) randomFault(rng *rand.Rand) fault {
	i := rng.IntN(len(w.nodes))
	a, b := w.nodes[i], w.nodes[(i+1+rng.IntN(len(w.nodes)-1))%len(w.nodes)]
	all := []fault{
		cut(a, b), cut(a, b), link(a, Link{Peer: b, Delay: 2 * SlowLink}), dead(a), fsync(a, time.Second), fsync(a, time.Minute),
		space(a, 1), space(a, SpaceFull), late(a, false), lag(a, b, time.Minute), unreached(a, b, a),
	}
	return all[rng.IntN(len(all))]
}

// checkAffordable requires a fit voter in each group that has a running one, and a ready node. Slowness alone
// must leave half of the nodes ready.
func (w *world) checkAffordable(t *testing.T, seed uint64) {
	t.Helper()
	running := func(id string) bool { _, ok := w.verdicts[id]; return ok }
	for _, voters := range w.groups {
		if slices.ContainsFunc(voters, running) &&
			!slices.ContainsFunc(voters, func(id string) bool { return running(id) && w.verdicts[id].Level == Fit }) {
			t.Fatalf("seed %d: no voter of %v may lead: %s", seed, voters, w.unfit())
		}
	}
	ready := maps.Clone(w.verdicts)
	maps.DeleteFunc(ready, func(_ string, v Verdict) bool { return v.Level >= NotReady })
	least := (len(w.verdicts) + 1) / 2
	if slices.ContainsFunc(w.nodes, func(id string) bool { return w.verdicts[id].Cause.isOutage() }) {
		least = 1
	}
	if len(ready) < least {
		t.Fatalf("seed %d: %d of %d nodes are ready: %s", seed, len(ready), len(w.verdicts), w.unfit())
	}
}

// TestProperties adds up to four random faults. The verdicts must be affordable in every round, come to rest, and
// end after the faults.
func TestProperties(t *testing.T) {
	seeds, remedied := uint64(120), uint64(0)
	if testing.Short() {
		seeds = 30
	}
	for seed := range seeds {
		rng := rand.New(rand.NewPCG(seed, 0))
		w := newWorld(2+rng.IntN(5), rng.IntN(3))
		var faults []fault
		for range 1 + rng.IntN(4) {
			faults = append(faults, w.randomFault(rng))
			for range rng.IntN(40) {
				w.run(Interval, faults...)
				w.checkAffordable(t, seed)
			}
		}
		w.run(80*time.Second, faults...)
		w.checkAffordable(t, seed)
		before := w.changes
		if w.run(40*time.Second, faults...); w.changes != before {
			t.Fatalf("seed %d: the verdicts still change: %s", seed, w.unfit())
		}
		if w.unfit() != "" {
			remedied++
		}
		w.run(70 * time.Second)
		w.expect(t, "")
	}
	if remedied < seeds/2 {
		t.Errorf("only %d of %d runs had a verdict", remedied, seeds)
	}
}

func TestReportEncoding(t *testing.T) {
	want := &Report{
		Node: "n1", Start: 1, Seq: 2, Verdict: Verdict{NotReady, DiskSlow, "slow"}, Available: true, Working: true, InReserve: true,
		Fsync: Latency{3, 4}, Free: 5, Space: 2, Scheduling: Latency{6, 7}, LinkDelay: 8, Pauses: 12,
		Links: []Link{{"n2", 9, true, 13, "n1"}}, Lags: []Lag{{"n3", 10, 11, true}}, NoClients: true,
		Spared: 2, Refusals: []Refusal{{"t", "#", true}}, Stored: StoredOverfull, Stopping: 14,
	}
	b := want.Append(nil)
	const released = "\x02n1\x01\x02\x02\x09disk_slow\x04slow\x01\x00\x01\x05\x02\x03\x04\x06\x07\x08" +
		"\x01\x02n2\x09\x01\x01\x02n3\x0a\x0b\x01\x0c\x01\x0d\x02n1\x01\x02\x01\x01t\x01#\x01\x00\x02\x0e"
	if string(b) != released {
		t.Errorf("%q differs from the encoding of release 0.6.0", b)
	}
	for end := range b {
		if _, err := DecodeReport(b[:end]); err == nil {
			t.Errorf("%d of %d bytes decode as a report", end, len(b))
		}
	}
	if got, err := DecodeReport(append(b, "a later field"...)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestALargeLagIsNotWaitedForTwice(t *testing.T) {
	for l, want := range map[Lag]string{
		{"n3", 32 << 20, farBehind / 2, true}: "n3 not_ready replica_lag;",
		{"n3", 32 << 20, farBehind / 4, true}: "",
		{"n3", 1 << 20, farBehind, true}:      "",
	} {
		w := newWorld(3, 0)
		w.run(Interval, func(r map[string]*Report) { r["n1"].Lags = []Lag{l} })
		w.expect(t, want)
	}
	for _, cause := range []fault{late("n3", true), fsync("n3", slowFsync)} {
		w := newWorld(3, 0)
		w.run(Interval, cause, func(r map[string]*Report) { r["n1"].Lags = []Lag{{"n3", 32 << 20, farBehind, true}} })
		w.expect(t, "")
	}
}
