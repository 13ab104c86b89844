package clustertest

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
)

// WaitReady waits until the nodes pass all readiness checks.
func WaitReady(t testing.TB, nodes ...*cluster.Node) {
	t.Helper()
	for _, n := range nodes {
		WaitFor(t, 30*time.Second, "node "+n.ID()+" to be ready", func() string {
			for _, c := range n.ReadyChecks() {
				if !c.OK {
					return c.Name + ": " + c.Detail
				}
			}
			return ""
		})
	}
}

// WaitFor polls until lack returns "".
func WaitFor(t testing.TB, limit time.Duration, what string, lack func() string) {
	t.Helper()
	testkit.Eventually(t, limit, what, func() error {
		if why := lack(); why != "" {
			return errors.New(why)
		}
		return nil
	})
}

// WaitPlaced waits until every shard has a leader and the given number of replicas. No replica may be on a
// node listed in not.
func WaitPlaced(t testing.TB, n *cluster.Node, replicas int, not ...string) {
	t.Helper()
	WaitFor(t, 60*time.Second, fmt.Sprint(replicas, " replicas of each shard"), func() string {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		for _, g := range n.Status(ctx).Groups {
			if g.Kind != "shard" {
				continue
			}
			if len(g.Replicas) != replicas || g.Leader == nil {
				return fmt.Sprintf("group %d is on %v", g.ID, g.Replicas)
			}
			for _, id := range g.Replicas {
				for _, bad := range not {
					if id == bad {
						return fmt.Sprintf("group %d is on %v", g.ID, g.Replicas)
					}
				}
			}
		}
		return ""
	})
}

// WaitOperation waits until an operation of the cluster has a state.
func WaitOperation(t testing.TB, n *cluster.Node, id, state string) {
	t.Helper()
	WaitFor(t, 60*time.Second, "operation "+id+" to be "+state, func() string {
		for _, o := range n.Operations() {
			if o.ID == id && o.State == state {
				return ""
			} else if o.ID == id {
				return o.State + ": " + o.Progress
			}
		}
		return "it is not known"
	})
}
