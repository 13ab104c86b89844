package failover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/integration/traffic"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/probe"
)

// The nodes that a cell's fault hits.
const (
	onLeader   = "leader"
	onFollower = "follower"
	onAll      = "all"
)

const (
	baselineTime   = 4 * time.Second
	healthInterval = 2 * time.Second
	// cellProbeGap keeps the load low enough for several cells to share a machine.
	cellProbeGap = 160 * time.Millisecond
	// returnTime exceeds the longest time for which a recovered node stays out of service.
	returnTime = 5 * time.Minute
)

// cell is one partial failure of one cluster.
type cell struct {
	fault  partialFault
	size   int
	on     string
	length time.Duration
	// short is the form of CI, which ignores latency.
	short bool

	*harness.Cluster
	t            *testing.T
	victim, peer *harness.Node
	// shard is led by the victim and has a replica on its peer.
	shard               probe.Shard
	restarts, bulkBytes atomic.Int64
	abandoned           atomic.Bool // a node has exited for good
	row                 cellRow
}

// cellRow has the columns of the result table.
type cellRow struct{ succeeded, lastFailure, median, unready, acked, recovery, health string }

// TestBrokenLink is the cell of the matrix that runs in CI.
func TestBrokenLink(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	(&cell{fault: partialFaults()[0], size: 3, on: onFollower, length: remedyTime + 4*time.Second, short: true}).run(t)
}

// TestPartialFailures runs the matrix of integration/FAULTS.md and writes faults-out/partial-failures.md.
func TestPartialFailures(t *testing.T) {
	if !harness.FullScenario() || !harness.DiskObeys() {
		t.Skip("takes a minute for each cell: run make partial-failures")
	}
	length := time.Duration(harness.EnvInt(t, "FLOTILLA_PARTIAL_SECONDS", 60)) * time.Second
	if length < remedyTime+healthInterval {
		t.Fatalf("FLOTILLA_PARTIAL_SECONDS must be at least %v", remedyTime+healthInterval)
	}
	var cells []*cell
	for _, size := range []int{3, 5} {
		for _, f := range partialFaults() {
			cells = append(cells, &cell{fault: f, size: size, on: onLeader, length: length},
				&cell{fault: f, size: size, on: onFollower, length: length})
		}
		stall := partialFault{name: "disk-stalled", inject: diskOrder(harness.DiskStall)}
		cells = append(cells, &cell{fault: stall, size: size, on: onAll, length: min(length, 30*time.Second)})
	}
	var mu sync.Mutex
	var rows []string
	t.Cleanup(func() { t.Logf("\n%s", writeMatrix(t, rows)) })
	for _, c := range cells {
		name := fmt.Sprintf("%s-%d-%s", c.fault.name, c.size, c.on)
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			t.Cleanup(func() {
				mu.Lock()
				defer mu.Unlock()
				rows = append(rows, c.tableRow(name))
				writeMatrix(t, rows) // an interrupted run keeps its results
			})
			c.run(t)
		})
	}
}

func (c *cell) tableRow(name string) string {
	result, r := "passed", c.row
	if c.t.Failed() {
		result = "FAILED"
	} else if c.t.Skipped() {
		result = "skipped"
	}
	return "| " + strings.Join([]string{name, result, c.length.String(), r.succeeded, r.lastFailure, r.median, r.unready,
		r.acked, fmt.Sprint(c.restarts.Load()), r.recovery, r.health}, " | ") + " |\n"
}

func writeMatrix(t *testing.T, rows []string) string {
	slices.Sort(rows)
	table := "| Cell | Result | Fault | Successful probes after 10 s | Last failed probe | Median (healthy) | Not ready | " +
		"Acknowledged | Restarts | Recovery | Health |\n" + strings.Repeat("|---", 11) + "|\n" + strings.Join(rows, "")
	dir := filepath.Join("..", "..", "faults-out")
	if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, "partial-failures.md"), []byte(table), 0o644)); err != nil {
		t.Error(err)
	}
	return table
}

// report fails the test on an error. Any goroutine may call it.
func (c *cell) report(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Error(err)
	}
}

func (c *cell) affected() []*harness.Node {
	switch {
	case c.on == onAll:
		return c.Nodes
	case c.fault.link:
		return []*harness.Node{c.victim, c.peer}
	}
	return []*harness.Node{c.victim}
}

func (c *cell) run(t *testing.T) {
	c.t = t
	c.Cluster = harness.New(t, harness.Options{Nodes: c.size, Proxied: c.fault.link})
	if c.fault.tmpfs {
		c.mountVolumes()
	}
	c.StartAll(t)
	for setting := range strings.FieldsSeq(os.Getenv("FLOTILLA_PARTIAL_SETTINGS")) {
		key, value, _ := strings.Cut(setting, "=")
		harness.MustCommand(t, c.Nodes[0], "settings", "set", key, value, "-y")
	}
	plan := traffic.MixedPlan(time.Second)
	plan.Publishers, plan.Subscribers = plan.Publishers[2:7], plan.Subscribers[:c.size] // still one on every node
	tr := traffic.Start(t, traffic.Endpoints(c.Cluster), harness.Seed(t), plan)
	harness.Wait(t, 2*harness.Patience, "a healthy cluster in which the victim leads a shard", c.chooseVictim)
	for _, n := range c.Nodes {
		background(t, func(ctx context.Context) { c.supervise(ctx, n) })
	}
	stopBulk := func() {}
	if c.fault.bulk {
		stopBulk = background(t, c.bulkLoad)
	}
	p := startProbes(t, c.Cluster, cellProbeGap)
	harness.Pause(t.Context(), baselineTime)
	baseline, began := p.since(time.Time{}), time.Now()

	t.Logf("%s: %s of %s", began.Format("15:04:05.000"), c.fault.name, ids(c.affected()))
	tr.Fault(ids(c.affected()), c.fault.name)
	c.bulkBytes.Store(0)
	heal := background(t, func(ctx context.Context) { c.fault.inject(ctx, c) })
	answers := c.watchHealth()
	stopBulk()
	if c.fault.bulk {
		t.Logf("bulk load during the fault: %.2f MB/s", float64(c.bulkBytes.Load())/1e6/time.Since(began).Seconds())
	}
	p.stop() // the end of the fault must not rescue the last probes
	heal()
	healed := time.Now()
	slow := c.checkProbes(baseline, p, began)
	c.checkHealth(answers, p.since(began), began, slow)

	harness.Wait(t, returnTime, "the cluster to recover without an operator", c.recovered)
	p.waitServed(t)
	c.row.recovery = tenths(time.Since(healed))
	tr.Fault("", "healed")
	p.check(t)
	tr.Drain(90 * time.Second)
	c.row.acked = fmt.Sprint(tr.Acked())
	c.WaitAgreement(t, harness.Patience)
	harness.Healthy(t, c.Cluster)
}

func tenths(d time.Duration) string { return fmt.Sprintf("%.1f s", d.Seconds()) }

// chooseVictim picks the leader of a shard, and as its peer a follower of that shard and of the control group.
func (c *cell) chooseVictim(ctx context.Context) error {
	harness.Pause(ctx, probeInterval)
	s := statusOf(c.t, c.Nodes[0])
	if !s.Healthy {
		return fmt.Errorf("not healthy: %q", s.Reasons)
	}
	control := *s.Groups[0].Leader
	for _, g := range s.Groups[1:] {
		for _, peer := range g.Replicas {
			if (*g.Leader == control) == (c.on == onLeader) && peer != *g.Leader && peer != control {
				c.victim, c.peer, c.shard = c.Node(*g.Leader), c.Node(peer), probe.Shards([]view.Group{g})[0]
				return nil
			}
		}
	}
	return errors.New("the shard leaders have not spread yet")
}

func (c *cell) recovered(ctx context.Context) error {
	if c.abandoned.Load() {
		return harness.Never(errors.New("a node has exited"))
	}
	for _, n := range c.Nodes {
		if s, err := n.Status(ctx); err != nil || !s.Healthy {
			harness.Pause(ctx, probeInterval)
			return errors.Join(err, fmt.Errorf("%s reports %q", n.ID, s.Reasons))
		}
	}
	return nil
}

// tally counts the probes among the samples and returns their median. A failed probe counts as a timeout.
func tally(samples []sample) (succeeded, total int, median time.Duration) {
	var delays harness.Delays
	for _, s := range samples {
		if s.failed() {
			delays.Add(probeTimeout)
		} else if s.ready {
			succeeded++
			delays.Add(s.Took)
		}
	}
	all := delays.Take()
	return succeeded, len(all), all.At(0.5).Round(100 * time.Microsecond)
}

// checkProbes checks the probes that began after the time for a remedy, and reports whether they were too slow.
func (c *cell) checkProbes(baseline []sample, p *probes, began time.Time) (slow bool) {
	var last sample
	unready := map[string]string{}
	for _, s := range p.since(began) {
		if s.failed() {
			last, c.row.lastFailure = s, tenths(s.began.Sub(began))
		}
		if !s.ready && unready[s.Node.ID] == "" {
			unready[s.Node.ID] = s.Node.ID + " at " + tenths(s.began.Sub(began))
		}
	}
	_, _, healthy := tally(baseline)
	succeeded, total, median := tally(p.since(began.Add(remedyTime)))
	c.row.unready = strings.Join(slices.Sorted(maps.Values(unready)), ", ")
	c.row.succeeded, c.row.median = fmt.Sprint(succeeded, " of ", total), fmt.Sprintf("%v (%v)", median, healthy)
	if total == 0 && c.on != onAll {
		c.t.Errorf("no node was ready after %v", remedyTime)
	}
	if 100*succeeded < 99*total {
		c.t.Errorf("%s probes through ready nodes succeeded after %v, want 99 %%; the last failure: %v", c.row.succeeded, remedyTime, last)
	}
	if slow = !c.short && median > 3*healthy+c.fault.subackWait; slow {
		c.t.Errorf("the median probe took %v, want at most three times %v plus %v", median, healthy, c.fault.subackWait)
	}
	return slow
}

// healthAnswer is what one node reported during the fault.
type healthAnswer struct {
	at      time.Time
	reasons []string
	err     error
}

// watchHealth polls all nodes for the length of the fault, and returns their answers by node index.
func (c *cell) watchHealth() [][]healthAnswer {
	ctx, cancel := context.WithTimeout(c.t.Context(), c.length)
	defer cancel()
	answers := make([][]healthAnswer, len(c.Nodes))
	var wg sync.WaitGroup
	for i, n := range c.Nodes {
		wg.Go(func() {
			for ; ctx.Err() == nil; harness.Pause(ctx, healthInterval) {
				at := time.Now()
				if s, err := n.Status(ctx); ctx.Err() == nil {
					answers[i] = append(answers[i], healthAnswer{at, s.Reasons, err})
				}
			}
		})
	}
	wg.Wait()
	return answers
}

// names reports whether a reason names the victim, or both ends of the link. A slow link may also show as the
// lag of either end.
func (c *cell) names(reason string) bool {
	victim, peer := strings.Contains(reason, c.victim.ID), strings.Contains(reason, c.peer.ID)
	if c.fault.bulk {
		return victim || peer
	}
	return victim && (peer || !c.fault.link)
}

// checkHealth requires every node to name the fault whenever clients are affected, once the time for a remedy
// has passed. Only a node that is faulty itself may fail to respond.
func (c *cell) checkHealth(answers [][]healthAnswer, samples []sample, began time.Time, slow bool) {
	affectedFrom := func(from time.Time) bool {
		return slow || slices.ContainsFunc(samples, func(s sample) bool {
			return (s.failed() || !s.ready) && s.began.After(from) && s.began.Before(from.Add(healthInterval))
		})
	}
	for i, n := range c.Nodes {
		for _, a := range answers[i] {
			if j := slices.IndexFunc(a.reasons, c.names); j >= 0 {
				c.row.health = a.reasons[j]
				continue
			}
			excused := a.err != nil && !c.fault.link && slices.Contains(c.affected(), n)
			if !excused && a.at.Sub(began) >= remedyTime && affectedFrom(a.at.Add(-healthInterval)) && affectedFrom(a.at) {
				c.t.Errorf("after %s, health on %s does not name %s: %q, error %v", tenths(a.at.Sub(began)), n.ID, ids(c.affected()), a.reasons, a.err)
				break
			}
		}
	}
}
