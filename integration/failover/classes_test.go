package failover

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/integration/traffic"
)

// faultClass is one class of integration/FAULTS.md: faults of one kind, chosen by the seed.
type faultClass struct {
	id, name string
	// disk: it needs a binary that can inject disk faults (build tag planted).
	disk   bool
	injure func(r *ward) string
	// nodes has the flags of each node, for a class that needs a cluster of its own.
	nodes [][]string
	// extend adds further nodes to that cluster, once it is bootstrapped.
	extend func(*testing.T, *harness.Cluster)
}

// ward is a cluster under traffic and one class of faults.
type ward struct {
	*rig
	class   faultClass
	refused int
	// zoneOrder is the order in which F30 takes the zones.
	zoneOrder []int
}

// faultClasses lists what this machine allows. F9 (clocks) is played by the simulation: a static binary's
// clock cannot be moved without moving the machine's. F19 (membership) has TestMembership.
func faultClasses() []faultClass {
	return []faultClass{
		{id: "F1", name: "kill a follower", injure: (*ward).killFollower},
		{id: "F2", name: "kill a leader", injure: (*ward).killLeader},
		{id: "F3", name: "kill a gateway", injure: (*ward).killGateway},
		{id: "F4", name: "kill a majority or all", injure: (*ward).killMany},
		{id: "F5", name: "pause a leader", injure: (*ward).pauseLeader},
		{id: "F6", name: "pause a follower", injure: (*ward).pauseFollower},
		{id: "F7", name: "partition", injure: (*ward).part},
		{id: "F8", name: "bad links", injure: (*ward).badLinks},
		{id: "F10", name: "power loss", disk: true, injure: (*ward).powerLoss},
		{id: "F11", name: "torn last write", injure: (*ward).tornWrite},
		{id: "F12", name: "bit flip at rest", injure: (*ward).flipBit},
		{id: "F13", name: "truncated file", injure: (*ward).truncate},
		{id: "F14", name: "empty disk, same identity", injure: (*ward).emptyDisk},
		{id: "F15", name: "disk full, no descriptors", disk: true, injure: (*ward).full},
		{id: "F16", name: "I/O errors", disk: true, injure: (*ward).ioErrors},
		{id: "F17", name: "slow and stalled disk", disk: true, injure: (*ward).stalledDisk},
		{id: "F18", name: "snapshot install", injure: (*ward).longAway},
		{id: "F19", name: "drain and return", injure: (*ward).drainOne},
		{id: "F20", name: "leadership transfer", injure: (*ward).transfer},
		{id: "F21", name: "rolling restart", injure: (*ward).rolling},
		{id: "F22", name: "clients break", injure: (*ward).clientsBreak},
		{id: "F23", name: "garbage on the ports", injure: (*ward).garbage},
		{id: "F24", name: "little memory, little CPU", injure: (*ward).starve},
		{id: "F25", name: "two at once", injure: (*ward).composite},
		{id: "F26", name: "older disk, others away", injure: (*ward).olderDisk},
		{id: "F27", name: "a copy beside the original", injure: (*ward).copyBeside},
		{id: "F30", name: "loss of a zone", nodes: zonedNodes(), injure: (*ward).loseZone},
		{id: "F31", name: "loss of all gateways", nodes: gatewayNodes(), injure: (*ward).loseGateways},
		{id: "F32", name: "kills during splits", nodes: splittingNodes(), injure: (*ward).killDuringSplit},
		{id: "F33", name: "all gateways replaced", nodes: make([][]string, 3), extend: addEphemeralGateways, injure: (*ward).replaceGateways},
	}
}

// TestFaultClasses runs the classes of faults one after the other on one cluster, each with traffic and a
// history of its own, and writes what came of each as JSON and as a table (faults-out/classes.json, .md).
// Knobs: FLOTILLA_FAULTS=1 is the hour form; otherwise FLOTILLA_ROTATION chooses a tenth of the classes;
// FLOTILLA_CLASSES (F1,F7), FLOTILLA_CLASS_ROUNDS, FLOTILLA_FAULT_NODES, FLOTILLA_FAULT_INTERVAL_MS,
// FLOTILLA_SEED.
func TestFaultClasses(t *testing.T) {
	harness.Long(t)
	rounds, everyMS, classes := 1, 30, chosenClasses(t)
	if os.Getenv("FLOTILLA_FAULTS") != "" {
		rounds, everyMS = 24, 10
	}
	rounds = harness.EnvInt(t, "FLOTILLA_CLASS_ROUNDS", rounds)
	interval := time.Duration(harness.EnvInt(t, "FLOTILLA_FAULT_INTERVAL_MS", everyMS)) * time.Millisecond
	seed := harness.Seed(t)
	nodes := harness.EnvInt(t, "FLOTILLA_FAULT_NODES", 3)
	bin := rigBinary(t, classes)
	report := &checker.ClassReport{Seed: seed, Version: describe(), Started: time.Now(), Cores: runtime.NumCPU(), Load: harness.Load()}
	flags := append(twinFlags(), "--set", "raft.snapshot_after=1MiB")
	c := harness.Start(t, harness.Options{Nodes: nodes, Proxied: true, Bin: bin, Flags: flags})
	for i, class := range faultClasses() {
		if !slices.Contains(classes, class.id) {
			continue
		}
		row := checker.ClassRow{Class: class.id, Name: class.name, Nodes: nodes, Skipped: "it did not finish"}
		t.Run(class.id, func(t *testing.T) {
			row = runClass(t, class.cluster(t, c, bin), class, seed+uint64(i)*1000, rounds, interval)
		})
		report.Rows = append(report.Rows, row)
		report.Took = time.Since(report.Started)
		keepReport(t, report)
	}
	t.Logf("\n%s", report.Markdown())
}

// chosenClasses returns the classes of this run: those that FLOTILLA_CLASSES names, all in the long form, or else
// those whose turn it is.
func chosenClasses(t *testing.T) []string {
	t.Helper()
	var all []string
	for _, class := range faultClasses() {
		all = append(all, class.id)
	}
	if list := os.Getenv("FLOTILLA_CLASSES"); list != "" {
		named := strings.Split(list, ",")
		for _, id := range named {
			if !slices.Contains(all, id) {
				t.Fatalf("FLOTILLA_CLASSES: there is no class %q, only %v", id, all)
			}
		}
		return named
	}
	if os.Getenv("FLOTILLA_FAULTS") != "" {
		return all
	}
	return harness.Rotate(t, "fault classes", all)
}

// rigBinary returns a binary that can inject disk faults, if one of the classes needs that and the binary of the
// other tests cannot. Otherwise it returns "", which stands for that binary.
func rigBinary(t *testing.T, classes []string) string {
	t.Helper()
	needed := slices.ContainsFunc(faultClasses(), func(c faultClass) bool { return c.disk && slices.Contains(classes, c.id) })
	if !needed || harness.DiskObeys() {
		return ""
	}
	return harness.PlantedBinary(t)
}

// describe names what is tested.
func describe() string {
	out, err := exec.Command("git", "describe", "--tags", "--always", "--dirty").Output()
	if err != nil {
		return "unknown"
	}
	return strings.TrimSpace(string(out))
}

// keepReport writes what there is, so that a run that is cut short leaves something, too.
func keepReport(t *testing.T, r *checker.ClassReport) {
	t.Helper()
	dir := filepath.Join("..", "..", "faults-out")
	b, err := json.MarshalIndent(r, "", "  ")
	if err == nil {
		err = os.MkdirAll(dir, 0o755)
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "classes.json"), append(b, '\n'), 0o644)
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "classes.md"), []byte(r.Markdown()), 0o644)
	}
	if err != nil {
		t.Error(err)
	}
}

// runClass hurts the cluster some times in one way, drains, and says what the history shows.
func runClass(t *testing.T, c *harness.Cluster, class faultClass, seed uint64, rounds int, interval time.Duration) checker.ClassRow {
	p := traffic.MixedPlan(interval)
	p.Name = strings.ToLower(class.id)
	for _, n := range c.Nodes {
		revive(t, n)
	}
	added := planBroadcasts(t, c, &p, seed/1000%2 == 0) // the seeds of the classes are 1000 apart
	r := &ward{class: class, rig: &rig{t: t, c: c, rng: rand.New(rand.NewPCG(seed, 9)), tr: traffic.Start(t, traffic.Endpoints(c), seed, p)}}
	faults, checkTwins := 0, startTwins(t, c)
	finishStreams := startStreams(t, c, r.tr.Rec, p.Name, seed)
	probing := startProbes(t, c, probeInterval/time.Duration(len(c.Nodes)))
	absent := r.tr.Subscribers[len(p.Subscribers)-added:]
	for round := range rounds {
		r.mustRun()
		if added > 0 && round%2 == 0 {
			r.leaveToLogs(absent)
		}
		faults++
		what := class.injure(r)
		took := r.heal()
		r.tr.Fault("", "healed")
		probing.waitServed(t)
		for _, s := range absent {
			s.Back()
		}
		t.Logf("%s %s: whole again after %v, %d acknowledged so far", class.id, what, took.Round(time.Millisecond), r.tr.Acked())
		harness.Pause(t.Context(), time.Duration(r.rng.Int64N(int64(time.Second))))
	}
	probing.check(t)
	finishStreams()
	report := r.tr.Drain(90 * time.Second)
	checkTwins()
	c.WaitAgreement(t, harness.Patience)
	c.WaitBalance(t)
	mine := func(f string) bool { return strings.HasPrefix(f, class.id+" ") }
	return checker.Row(class.id, class.name, len(c.Nodes), faults, r.refused, report, checker.Gaps(r.tr.Rec.Events(), mine))
}

// revive brings a node up that an earlier class left down.
func revive(t *testing.T, n *harness.Node) {
	t.Helper()
	if n.Paused() {
		_ = n.Resume()
	}
	if err := n.Disk(harness.DiskWell); err != nil {
		t.Fatal(err)
	}
	if !n.Running() {
		if err := n.Launch(); err != nil {
			t.Fatal(err)
		}
	}
	n.WaitReady(t)
}

func (r *ward) mustRun() {
	r.t.Helper()
	for _, n := range r.c.Nodes {
		if !n.Running() {
			r.t.Fatalf("node %s ended by itself:\n%s", n.ID, strings.Join(n.Tail(), "\n"))
		}
	}
}

// note puts a fault into the history.
func (r *ward) note(what string, nodes ...*harness.Node) string {
	r.tr.Fault(ids(nodes), r.class.id+" "+what)
	return what + " " + ids(nodes)
}

func (r *ward) any() *harness.Node { return r.c.Nodes[r.rng.IntN(len(r.c.Nodes))] }

// leader is the leader of a group that the seed draws, follower somebody else.
func (r *ward) leader() *harness.Node {
	return r.victim([]faultKind{killControl, killShard}[r.rng.IntN(2)])
}

func (r *ward) follower() *harness.Node {
	l := r.c.Leader(r.t.Context(), 0)
	for {
		if n := r.any(); n != l {
			return n
		}
	}
}

// between is a time that the seed draws.
func (r *ward) between(least, most time.Duration) time.Duration {
	return least + time.Duration(r.rng.Int64N(int64(most-least)+1))
}

func (r *ward) wait(least, most time.Duration) { harness.Pause(r.t.Context(), r.between(least, most)) }

// down kills nodes, waits, does something to what they left, and starts them.
func (r *ward) down(what string, meanwhile func(n *harness.Node) error, victims ...*harness.Node) string {
	r.t.Helper()
	said := r.note(what, victims...)
	r.must(harness.KillAll(victims...))
	r.wait(0, 2*time.Second)
	for _, v := range victims {
		if meanwhile != nil {
			r.must(meanwhile(v))
		}
		r.must(v.Launch())
	}
	return said
}

// damaged is down for what a node may refuse to start with: then it ends with 9 or 10 and a sentence, and
// gets its disk back.
func (r *ward) damaged(what string, n *harness.Node, damage func() (string, error)) string {
	r.t.Helper()
	said := r.note(what, n)
	r.must(n.Kill())
	whole := filepath.Join(r.c.Dir, n.ID+".whole")
	r.must(os.RemoveAll(whole))
	r.must(n.Copy(whole))
	detail, err := damage()
	r.must(err)
	r.must(n.Launch())
	for began := time.Now(); n.Running() && time.Since(began) < harness.HealTimeout; {
		if n.Ready(r.t.Context(), 2*time.Second) == nil {
			return said + detail + ": it serves"
		}
	}
	if n.Running() {
		r.t.Fatalf("I24: %s %s: node %s neither serves nor refuses to start:\n%s", said, detail, n.ID, strings.Join(n.Tail(), "\n"))
	}
	code := n.WaitExit(r.t, time.Second)
	if code != 9 && code != 10 {
		r.t.Errorf("I24: %s %s: node %s ended with %d, want 9 or 10:\n%s", said, detail, n.ID, code, strings.Join(n.Tail(), "\n"))
	}
	r.refused++
	r.must(n.Put(whole))
	r.must(n.Launch())
	return fmt.Sprintf("%s%s: it refused with %d", said, detail, code)
}
