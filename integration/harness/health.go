package harness

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// LossTime is above lease and margin: a node that is away for longer is marked down, and its sessions with
// it.
const LossTime = 6 * time.Second

// HealTimeout bounds I27: a leader within 10 s, caught up within 60 s, and the start of the processes.
const HealTimeout = 75 * time.Second

// WaitReplicas waits until every group has want voters, all of them members, and a leader.
func WaitReplicas(t testing.TB, at *Node, want int, members []string) {
	t.Helper()
	WaitSlowly(t, 3*time.Minute, fmt.Sprintf("every group to have %d replicas of %v", want, members), func(ctx context.Context) error {
		groups, err := at.Groups(ctx)
		if err != nil {
			return err
		}
		if len(groups) < 2 {
			return fmt.Errorf("%s knows %d groups", at.ID, len(groups))
		}
		for _, g := range groups {
			if g.Leader == nil {
				return fmt.Errorf("group %d has no leader", g.ID)
			}
			if g.Kind == "shard" && len(g.Replicas) != want {
				return fmt.Errorf("group %d has replicas %v", g.ID, g.Replicas)
			}
			for _, r := range g.Replicas {
				if !slices.Contains(members, r) {
					return fmt.Errorf("group %d has replicas %v", g.ID, g.Replicas)
				}
			}
		}
		return nil
	})
}

// WaitMembers waits until the cluster calls all these nodes ready: a node that joins serves clients before it
// is a full member.
func WaitMembers(t testing.TB, at *Node, members []string) {
	t.Helper()
	WaitSlowly(t, Patience, fmt.Sprintf("the cluster to call %v ready", members), func(ctx context.Context) error {
		s, err := at.Status(ctx)
		if err != nil {
			return err
		}
		ready := map[string]bool{}
		for _, n := range s.Nodes {
			ready[n.ID] = n.State == "ready"
		}
		for _, id := range members {
			if !ready[id] {
				return fmt.Errorf("%s is not, of %+v", id, s.Nodes)
			}
		}
		return nil
	})
}

// WaitLeaders waits until every group has a leader everywhere: what an election costs is no figure of a
// SUBACK.
func WaitLeaders(t testing.TB, c *Cluster) {
	t.Helper()
	WaitSlowly(t, Patience, "every group to have a leader", func(ctx context.Context) error {
		for _, n := range c.Nodes {
			groups, err := n.Groups(ctx)
			if err != nil {
				return err
			}
			for _, g := range groups {
				if g.Leader == nil {
					return fmt.Errorf("group %d has none on %s", g.ID, n.ID)
				}
			}
		}
		return nil
	})
}

// Memories prints what the nodes hold.
func Memories(c *Cluster) string {
	var list []string
	for _, n := range c.Nodes {
		now, peak := n.Memory()
		list = append(list, fmt.Sprintf("%s %d MiB (peak %d)", n.ID, now>>20, peak>>20))
	}
	return strings.Join(list, ", ")
}

// Healthy fails the test if a node has ended or a connection has met a panic, whose stack it prints.
func Healthy(t testing.TB, c *Cluster) {
	t.Helper()
	for _, n := range c.Nodes {
		if !n.Running() {
			t.Fatalf("node %s ended by itself:\n%s", n.ID, strings.Join(n.Tail(), "\n"))
		}
		m, err := n.Metrics(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if panics := m.Sum("flotilla_connection_panics_total"); panics > 0 {
			t.Errorf("node %s: %v connections met a panic:\n%s", n.ID, panics, loggedPanics(t.Context(), n, int(panics)))
		}
	}
}

// panicLogTime is how long the line of a counted panic may take. It may never come: a node drops lines when
// they are too many.
const panicLogTime = 2 * time.Second

// loggedPanics prints the panics in a node's log with their stacks. They are seldom among its last lines, and
// CI keeps nothing but the output of the test.
func loggedPanics(ctx context.Context, n *Node, counted int) string {
	var events []Event
	err := Until(ctx, panicLogTime, "the panics to be logged", func(context.Context) error {
		if events = n.Events("client.panic"); len(events) < counted {
			return fmt.Errorf("the log has %d of %d", len(events), counted)
		}
		return nil
	})
	var text strings.Builder
	for _, e := range events {
		fmt.Fprintf(&text, "%s, %s of client %q: %v\n%s\n",
			e.String("ts"), e.String("where"), e.String("client"), e.Fields["op"], e.String("stack"))
	}
	if err != nil {
		text.WriteString(err.Error())
	}
	return text.String()
}
