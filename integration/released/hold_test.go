package released

import (
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

func TestHoldUnderFaults(t *testing.T) {
	harness.Long(t)
	old, current := releasedBinary(t), harness.Binary(t)
	t.Parallel()
	flags := []string{"--set", "settings.shards=1", "--set", "drain.lb_delay=0s"}
	start := func(t *testing.T, nodes int) (*operator, *harness.Node) {
		c := harness.Start(t, harness.Options{Nodes: nodes, Flags: flags, Bin: old})
		return &operator{c: c}, c.Nodes[0]
	}

	t.Run("the survivor of a recovery was upgraded before the hold", func(t *testing.T) {
		o, n := start(t, 2)
		restartWith(t, current, n)
		restartWith(t, current, o.c.Nodes[1], holdVariable)
		o.c.KillAll(t)
		if code, out := command(t, "cluster", "recover", "--data-dir", n.DataDir, "--yes-i-lose-data"); code != 0 {
			t.Fatal(out)
		}
		restartWith(t, current, n)
		o.expectLevel(t, releasedLevel, true)
		check(t, n.Kill())
		restartWith(t, old, n)
	})

	t.Run("the release joins after finalize, or starts after a crash", func(t *testing.T) {
		o, n := start(t, 1)
		restartWith(t, current, n, holdVariable)
		o.run(t, "cluster", "finalize", "-y")
		added := o.c.Add(t)
		expectTooOld(t, old, added)
		o.run(t, "cluster", "health", "--wait", "30s") // the added node has not become a member
		check(t, n.Kill())
		expectTooOld(t, old, n)
		restartWith(t, current, n)
	})

	t.Run("only ephemeral gateways have the old level", func(t *testing.T) {
		o, n := start(t, 1)
		before := o.c.Add(t, "--role", "gateway", "--ephemeral")
		restartWith(t, old, before)
		restartWith(t, current, n)
		holder := o.c.Add(t, "--role", "gateway", "--ephemeral")
		check(t, holder.LaunchWith(holdVariable))
		holder.WaitExit(t, patience)
		if log := strings.Join(holder.Tail(), "\n"); !strings.Contains(log, "permanent node") {
			t.Errorf("the gateway does not explain its exit:\n%s", log)
		}
		o.expectLevel(t, releasedLevel, false)
	})
}

func expectTooOld(t *testing.T, old string, n *harness.Node) {
	t.Helper()
	n.Use(old)
	check(t, n.Launch())
	if code := n.WaitExit(t, patience); code != 9 {
		t.Errorf("the release exits with code %d on %s, want 9", code, n.ID)
	}
}
