package released

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

const upgradeAdvice = "stop all nodes, or finalize 0.6.0 first"

// startWithoutLast starts all nodes but the last one, checks that they serve at the given level, and returns that node.
func startWithoutLast(t *testing.T, o *operator, level int) *harness.Node {
	t.Helper()
	last := len(o.c.Nodes) - 1
	(&harness.Cluster{Nodes: o.c.Nodes[:last]}).StartAll(t)
	if got := featureLevel(t, o); got != level {
		t.Fatalf("the cluster serves at feature level %d, want %d", got, level)
	}
	reader := connect(t, o.c.Nodes[0], "minority-reader")
	reader.subscribe(t, "minority", 1)
	connect(t, o.c.Nodes[1], "minority-writer").publish(t, message("minority", "served", 1))
	reader.wait(t, 1)
	return o.c.Nodes[last]
}

// awaitUpgraded waits until the cluster has the level of this version and its replicas agree.
func awaitUpgraded(t *testing.T, o *operator) {
	t.Helper()
	awaitCurrentLevel(t, o)
	// An ephemeral gateway of a sample counts as an unreachable replica until its lease has expired.
	harness.Wait(t, patience, "the replicas to agree", func(context.Context) error {
		if code, out := o.try(t, "cluster", "verify"); code != 0 {
			return errors.New(out)
		}
		return nil
	})
}

// awaitAdvice waits until the log of n explains why an older node is refused.
func awaitAdvice(t *testing.T, n *harness.Node) {
	t.Helper()
	harness.Wait(t, patience, n.ID+" to explain the refusal", func(context.Context) error {
		if !strings.Contains(strings.Join(n.Tail(), "\n"), upgradeAdvice) {
			return errors.New("its log does not")
		}
		return nil
	})
}

// TestLevelHeldByTheReleaseCountsAsOld lets the latest release hold a cluster at the level of the release before it.
func TestLevelHeldByTheReleaseCountsAsOld(t *testing.T) {
	harness.Long(t)
	old := releasedBinary(t)
	t.Parallel()
	const heldLevel = cluster.OldestLevel - 1
	o := agreedOn(t, heldLevel, heldLevel, heldLevel)
	n := o.c.Nodes
	for _, node := range n {
		node.Use(old)
		check(t, node.LaunchWith(holdVariable))
	}
	o.c.StartAll(t)
	o.expectLevel(t, heldLevel, true)
	reader := connect(t, n[2], "held-reader")
	reader.subscribe(t, "held", 1)
	check(t, reader.Close())
	connect(t, n[2], "held-writer").publish(t, message("held", "kept", 1))

	check(t, n[0].Kill())
	n[0].Use(harness.Binary(t))
	check(t, n[0].Launch())
	awaitAdvice(t, n[0])
	if n[0].Readyz(t.Context()) == nil {
		t.Fatal("an upgraded node serves beside the older ones")
	}

	check(t, n[1].Kill())
	restartWith(t, harness.Binary(t), n[1])
	n[0].WaitReady(t)
	o.expectLevel(t, cluster.KnownFeatureLevel, false)
	if m := connect(t, n[0], "held-reader").wait(t, 1)[0]; string(m.Payload) != "kept" {
		t.Errorf("the session has %q", m.Payload)
	}

	check(t, n[2].Kill())
	restartWith(t, harness.Binary(t), n[2])
	awaitUpgraded(t, o)
}

// TestKilledReleasesUpgrade runs the programs that FLOTILLA_OLD_RELEASES lists: see doc.go.
func TestKilledReleasesUpgrade(t *testing.T) {
	releases := strings.FieldsFunc(os.Getenv("FLOTILLA_OLD_RELEASES"), func(r rune) bool { return r == ',' || r == ' ' })
	if len(releases) == 0 {
		t.Skip("needs FLOTILLA_OLD_RELEASES: see doc.go")
	}
	for _, release := range releases {
		t.Run(filepath.Base(release), func(t *testing.T) {
			old := release
			if !filepath.IsAbs(release) {
				old = harness.ReleasedBinary(t, release)
			}
			t.Run("all nodes", func(t *testing.T) { upgradeKilled(t, old, false) })
			t.Run("one node missing", func(t *testing.T) { upgradeKilled(t, old, true) })
		})
	}
}

func upgradeKilled(t *testing.T, old string, oneMissing bool) {
	c := harness.Start(t, harness.Options{Nodes: 3, Bin: old, Flags: []string{"--set", "settings.shards=3", "--set", "raft.snapshot_after=64KiB"}})
	o := &operator{c: c}
	level := featureLevel(t, o)
	var readers []string // enough for every shard to have one
	for i := range 12 {
		readers = append(readers, fmt.Sprintf("stream-reader-%d", i))
		reader := connect(t, c.Nodes[i%3], readers[i])
		reader.subscribe(t, "stream", 1)
		check(t, reader.Close())
	}
	acknowledged := killUnderTraffic(t, c)
	for _, n := range c.Nodes {
		n.Use(harness.Binary(t))
	}
	switch {
	case !oneMissing:
		c.StartAll(t)
	case level >= cluster.OldestLevel:
		startWithoutLast(t, o, level)
	default:
		late := startWithoutLast(t, o, cluster.KnownFeatureLevel)
		late.Use(old)
		check(t, late.Launch())
		awaitAdvice(t, c.Nodes[0])
		check(t, late.Kill())
		late.Use(harness.Binary(t))
	}
	for i, id := range readers {
		if i == len(readers)/2 { // the other readers ask the node that was missing
			c.StartAll(t)
			awaitUpgraded(t, o)
		}
		running := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *harness.Node) bool { return !n.Running() })
		expectStream(t, connect(t, running[len(running)-1], id), acknowledged)
	}
	o.run(t, "cluster", "verify", "--deep")
	t.Logf("%d messages were acknowledged at feature level %d", acknowledged, level)
}

// killUnderTraffic kills all nodes during a stream, and returns how many of its messages were acknowledged.
func killUnderTraffic(t *testing.T, c *harness.Cluster) int {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	total := make(chan int, 1)
	go func() { total <- stream(ctx, c.Nodes) }()
	harness.Pause(ctx, 5*time.Second)
	c.KillAll(t)
	stop()
	acknowledged := <-total
	if acknowledged == 0 {
		t.Fatal("nothing was acknowledged")
	}
	return acknowledged
}
