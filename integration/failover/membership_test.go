package failover

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/integration/traffic"
)

// growth is a cluster that changes its members under traffic.
type growth struct {
	t     testing.TB
	c     *harness.Cluster
	tr    *traffic.Traffic
	steps []memberStep
}

// memberStep is one thing that an operator did, or that happened to a node.
type memberStep struct {
	what     string
	from, to int64 // of the recorder's clock
	commands int
}

// command is member, and counts: an operator types at most one command a step.
func (g *growth) command(at *harness.Node, args ...string) {
	g.t.Helper()
	step := &g.steps[len(g.steps)-1]
	if step.commands++; step.commands > 1 {
		g.t.Errorf("%s: more than one command", step.what)
	}
	harness.MustCommand(g.t, at, append(args, "-y", "--wait")...)
}

// step does something to the membership, says how long it took, and marks it in the history. Afterwards the
// members are ready and every group has its replicas on them; one with a ~ may keep replicas without being
// ready.
func (g *growth) step(what string, replicas int, members string, f func()) {
	g.t.Helper()
	start, acked := time.Now(), g.tr.Acked()
	g.tr.Fault("", what)
	g.steps = append(g.steps, memberStep{what: what, from: g.tr.Rec.Now()})
	f()
	var ready, holders []string
	for _, id := range strings.Fields(members) {
		id, away := strings.CutSuffix(id, "~")
		if holders = append(holders, id); !away {
			ready = append(ready, id)
		}
	}
	harness.WaitMembers(g.t, g.c.Node(ready[0]), ready)
	harness.WaitReplicas(g.t, g.c.Node(ready[0]), replicas, holders)
	took, done := time.Since(start), g.tr.Acked()-acked
	g.steps[len(g.steps)-1].to = g.tr.Rec.Now()
	g.tr.Fault("", what+" done")
	g.t.Logf("%s: %v, %d acknowledged meanwhile (%.0f/s)", what, took.Round(time.Millisecond), done, float64(done)/took.Seconds())
	if done == 0 {
		g.t.Errorf("%s: nothing was acknowledged meanwhile", what)
	}
}

// pauses are the longest times between two acknowledgements of each publisher in each step, whatever its
// length.
func (g *growth) pauses() map[string][]checker.Gap {
	acks := map[string][]int64{}
	for _, e := range g.tr.Rec.Events() {
		if e.Kind == checker.Publish && e.QoS > 0 && e.End != 0 && e.Err == "" && e.Code < 0x80 {
			acks[e.Client] = append(acks[e.Client], e.End)
		}
	}
	out := map[string][]checker.Gap{}
	for publisher, list := range acks {
		slices.Sort(list)
		for _, s := range g.steps {
			longest := int64(0)
			for i := 1; i < len(list); i++ {
				if list[i] > s.from && list[i-1] < s.to {
					longest = max(longest, list[i]-list[i-1])
				}
			}
			out[s.what] = append(out[s.what], checker.Gap{Fault: s.what, Publisher: publisher, For: time.Duration(longest)})
		}
	}
	return out
}

// figures prints the pauses of each step, and returns the 99th percentile of those that an operator makes. The
// death of a node is no step of an operator: what it costs is printed beside.
func (g *growth) figures() time.Duration {
	t, all := g.t, []checker.Gap(nil)
	pauses := g.pauses()
	for _, s := range g.steps {
		t.Logf("%s: longest time between two acknowledgements of a publisher: %s", s.what, checker.Quantiles(pauses[s.what]))
		if s.commands > 0 || strings.HasPrefix(s.what, "grow") {
			all = append(all, pauses[s.what]...)
		}
	}
	slices.SortFunc(all, func(a, b checker.Gap) int { return cmp.Compare(a.For, b.For) })
	t.Logf("all steps of the operator: %s", checker.Quantiles(all))
	return all[int(.99*float64(len(all)))].For
}

const (
	// markGap is what a step of an operator may keep a publisher waiting.
	markGap = 2 * time.Second
	// offered is what the publishers of the full form send each second.
	offered = 2000
)

// membershipPlan: the full form has clients that cost little, so that the machine is left to the brokers.
func membershipPlan() traffic.Plan {
	if !harness.FullScenario() {
		return traffic.MixedPlan(20 * time.Millisecond)
	}
	p := traffic.MixedPlan(0)
	p.Publishers = []traffic.Library{traffic.Raw, traffic.Raw, traffic.Raw3, traffic.Raw3, traffic.Raw, traffic.Raw, traffic.Raw, traffic.Raw} // in turn QoS 1 and QoS 2
	p.Subscribers = []traffic.Library{traffic.Raw, traffic.Raw}                                                                                // QoS 2 and QoS 1
	p.Interval = time.Duration(len(p.Publishers)) * time.Second / offered
	return p
}

// TestMembership grows a cluster under traffic and takes a node out; the full form begins with one node and
// also removes one that is dead and replaces one: nothing is lost, nothing comes twice with QoS 2, every
// group has its three replicas again. I28.
func TestMembership(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	changeMembers(t)
}

// BenchmarkMembership measures how long the steps of TestMembership keep publishers waiting.
func BenchmarkMembership(b *testing.B) {
	harness.FullOnly(b)
	for b.Loop() {
		gap, rate := changeMembers(b)
		harness.Report(b, "gap-p99", gap, markGap)
		b.ReportMetric(rate, "acks/s")
		if rate < .9*offered {
			b.Errorf("only %.0f of %d messages a second were acknowledged", rate, offered)
		}
	}
}

// changeMembers returns the 99th percentile of the publishers' pauses, and the acknowledgements per second.
func changeMembers(t testing.TB) (gap time.Duration, rate float64) {
	seed := harness.Seed(t)
	nodes := 3
	if harness.FullScenario() {
		nodes = 1
	}
	c := harness.Start(t, harness.Options{Nodes: nodes})
	for len(c.Nodes) < nodes+1 || harness.FullScenario() && len(c.Nodes) < 5 {
		c.Add(t)
	}
	g := &growth{t: t, c: c, tr: traffic.Start(t, traffic.Endpoints(c), seed, membershipPlan())}
	start := time.Now()
	if harness.FullScenario() {
		g.full()
	} else {
		n1, n2, n4 := c.Nodes[0], c.Nodes[1], c.Nodes[3]
		g.step("grow from three to four", 3, "n1 n2 n3 n4", func() { n4.Start(t) })
		g.step("remove a node that lives", 3, "n1 n3 n4", func() { g.command(n1, "node", "remove", "-y", "n2") })
		c.Forget(t, n2)
	}
	took := time.Since(start)
	g.tr.Drain(90 * time.Second)
	c.WaitAgreement(t, harness.Patience)
	c.WaitBalance(t)
	return g.figures(), float64(g.tr.Acked()) / took.Seconds()
}

// full are the steps of the full form: one node, three, five, one taken out alive, one dead, one replaced.
func (g *growth) full() {
	t, c := g.t, g.c
	n1, n2, n3, n4, n5 := c.Nodes[0], c.Nodes[1], c.Nodes[2], c.Nodes[3], c.Nodes[4]
	start := func(nodes ...*harness.Node) func() {
		return func() {
			for _, n := range nodes {
				n.Start(t)
			}
		}
	}
	g.step("grow from one to three", 3, "n1 n2 n3", start(n2, n3))
	g.step("grow from three to five", 3, "n1 n2 n3 n4 n5", start(n4, n5))
	g.step("drain a node that lives", 3, "n1 n2~ n3 n4 n5", func() { g.command(n1, "node", "drain", "n2") })
	g.step("remove the drained node", 3, "n1 n3 n4 n5", func() { g.command(n1, "node", "remove", "-y", "n2") })
	c.Forget(t, n2)
	g.step("a node dies for good", 3, "n1 n3~ n4 n5", func() {
		if err := n3.Kill(); err != nil {
			t.Fatal(err)
		}
	})
	g.step("remove the dead node", 3, "n1 n4 n5", func() { g.command(n1, "node", "remove", "-y", "n3") })
	c.Forget(t, n3)
	n6 := c.Add(t)
	g.step("a node joins", 3, "n1 n4 n5 n6", func() { n6.Start(t) })
	g.step("replace a node", 3, "n1 n4 n6", func() { g.command(n1, "node", "replace", "-y", "n5", "--with", "n6") })
	c.Forget(t, n5)
}
