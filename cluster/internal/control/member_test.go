package control_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

// TestGrowAndShrink takes a cluster from one node to four and back to two, with a durable session that must
// lose nothing on the way: one node leaves alive, one dead.
func TestGrowAndShrink(t *testing.T) { clustertest.Simulate(t, testGrowAndShrink) }

func testGrowAndShrink(t *testing.T) {
	n1 := clustertest.Start(t, clustertest.MemberConfig(t, "n1"))
	defer func() { clustertest.Stop(t, n1) }()
	clustertest.WaitReady(t, n1)
	var in clustertest.Inbox
	sub := clustertest.Dial(t, n1, "sub", false, in.OnMessage)
	clustertest.Subscribe(t, sub, "grow/#", 1)
	pub := clustertest.Dial(t, n1, "pub", true, nil)
	var want []string
	say := func(what string) {
		t.Helper()
		clustertest.Publish(t, pub, "grow/"+what, what, 1)
		want = append(want, "grow/"+what+"="+what)
		in.WaitFor(t, want...)
	}
	say("alone")

	nodes := map[string]*cluster.Node{"n1": n1}
	var n4cfg cluster.Config
	for _, id := range []string{"n2", "n3", "n4"} {
		cfg := clustertest.MemberConfig(t, id, n1)
		if id == "n4" {
			n4cfg = cfg
			cfg.Fatal = func(err error) {
				if !errors.Is(err, cluster.ErrIdentity) {
					t.Errorf("n4: %v", err)
				}
			}
		}
		nodes[id] = clustertest.Start(t, cfg)
		clustertest.WaitReady(t, nodes[id])
		say("with " + id)
	}
	clustertest.WaitPlaced(t, n1, 3)
	say("grown")
	// What was there before the others came is on them now.
	other := clustertest.Dial(t, nodes["n3"], "reader", true, nil)
	clustertest.Publish(t, other, "grow/from-n3", "x", 1)
	want = append(want, "grow/from-n3=x")
	in.WaitFor(t, want...)

	// A removal that is alive: it goes by itself, and its process ends.
	op, err := n1.RemoveNode(t.Context(), "n4", "", false)
	if err != nil {
		t.Fatal(err)
	}
	if again, err := n1.RemoveNode(t.Context(), "n4", "", false); err != nil || again.ID != op.ID {
		t.Errorf("asked again: %+v, %v", again, err)
	}
	var g *view.Refusal
	if _, err := n1.RemoveNode(t.Context(), "n3", "", false); !errors.As(err, &g) || g.Code != view.CodeOperationInProgress {
		t.Errorf("a second operation: %v", err)
	}
	clustertest.WaitOperation(t, n1, op.ID, "done")
	clustertest.WaitPlaced(t, n1, 3, "n4")
	clustertest.Stop(t, nodes["n4"])
	say("without n4")
	// Neither its data directory nor its id comes back.
	fatal := make(chan error, 1)
	again := n4cfg
	again.Fatal = func(err error) {
		select {
		case fatal <- err:
		default:
		}
	}
	old := clustertest.Start(t, again)
	if err := waitErr(t, fatal); !errors.Is(err, cluster.ErrIdentity) {
		t.Errorf("n4 with its old directory: %v", err)
	}
	old.Kill()
	again.DataDir = t.TempDir()
	empty := clustertest.Start(t, again)
	if err := waitErr(t, fatal); !errors.Is(err, cluster.ErrIdentity) {
		t.Errorf("n4 with an empty directory: %v", err)
	}
	empty.Kill()

	// One that is dead for good.
	nodes["n3"].Kill()
	clustertest.WaitFor(t, 20*time.Second, "n3 to be down", func() string {
		for _, s := range n1.Status(t.Context()).Nodes {
			if s.ID == "n3" && s.State != "down" {
				return s.State
			}
		}
		return ""
	})
	if op, err = n1.RemoveNode(t.Context(), "n3", "", false); err != nil {
		t.Fatal(err)
	}
	if len(op.Warnings) == 0 {
		t.Error("no warning that two nodes are left for three replicas")
	}
	clustertest.WaitOperation(t, n1, op.ID, "done")
	clustertest.WaitPlaced(t, n1, 2, "n3", "n4")
	say("two left")
	if _, err := n1.RemoveNode(t.Context(), "n9", "", false); !errors.As(err, &g) || g.Code != view.CodeNotFound {
		t.Errorf("an unknown node: %v", err)
	}
	clustertest.Stop(t, nodes["n2"])
}

func waitErr(t testing.TB, ch <-chan error) error {
	t.Helper()
	select {
	case err := <-ch:
		return err
	case <-time.After(20 * time.Second):
		t.Fatal("the node was not refused")
		return nil
	}
}

// TestJoinIsGuarded: ids are given once, tokens are counted, and whoever was removed stays out (I25).
func TestJoinIsGuarded(t *testing.T) { clustertest.Simulate(t, testJoinIsGuarded) }

func testJoinIsGuarded(t *testing.T) {
	n1 := clustertest.Start(t, clustertest.MemberConfig(t, "n1"))
	defer func() { clustertest.Stop(t, n1) }()
	clustertest.WaitReady(t, n1)
	refused := func(cfg cluster.Config) error {
		t.Helper()
		failed := make(chan error, 1)
		cfg.Fatal = func(err error) { failed <- err }
		n := clustertest.Start(t, cfg)
		defer n.Kill()
		select {
		case err := <-failed:
			return err
		case <-time.After(10 * time.Second):
			t.Fatal("the node was not refused")
			return nil
		}
	}
	if err := refused(clustertest.MemberConfig(t, "n1", n1)); !errors.Is(err, cluster.ErrIdentity) {
		t.Errorf("a second n1: %v", err)
	}
	// A token is listed until it expires.
	if _, err := n1.CreateToken(t.Context(), 1, time.Second); err != nil {
		t.Fatal(err)
	}
	if ts := n1.Tokens(); len(ts) != 1 {
		t.Errorf("tokens %+v, want the new one", ts)
	}
	clustertest.WaitFor(t, 10*time.Second, "the token to expire", func() string {
		if ts := n1.Tokens(); len(ts) != 0 {
			return fmt.Sprintf("tokens %+v", ts)
		}
		return ""
	})
	token, err := n1.CreateToken(t.Context(), 1, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	bad := clustertest.MemberConfig(t, "n2", n1)
	bad.JoinToken = token.Token + "x"
	if err := refused(bad); !errors.Is(err, cluster.ErrIdentity) {
		t.Errorf("a wrong token: %v", err)
	}
	good := clustertest.MemberConfig(t, "n2", n1)
	good.JoinToken = token.Token
	n2 := clustertest.Start(t, good)
	clustertest.WaitReady(t, n2)
	if ts := n1.Tokens(); len(ts) != 1 || ts[0].Uses != 0 || ts[0].Token != "" {
		t.Errorf("tokens %+v", ts)
	}
	late := clustertest.MemberConfig(t, "n3", n1)
	late.JoinToken = token.Token
	if err := refused(late); !errors.Is(err, cluster.ErrIdentity) {
		t.Errorf("a used token: %v", err)
	}
	if err := n2.RevokeToken(t.Context(), token.ID); err != nil {
		t.Error(err)
	}
	// n2's disk is lost: its id does not come back.
	clustertest.Stop(t, n2)
	if err := refused(clustertest.MemberConfig(t, "n2", n1)); !errors.Is(err, cluster.ErrIdentity) {
		t.Errorf("n2 with an empty disk: %v", err)
	}
}

// TestNamesakesJoin: of two nodes that ask for one id at once, one gets it.
func TestNamesakesJoin(t *testing.T) {
	t.Parallel()
	n1 := clustertest.Start(t, clustertest.MemberConfig(t, "n1"))
	defer func() { clustertest.Stop(t, n1) }()
	clustertest.WaitReady(t, n1)
	refused := make(chan error, 2)
	var both []*cluster.Node
	for range 2 {
		cfg := clustertest.MemberConfig(t, "n2", n1)
		cfg.Fatal = func(err error) { refused <- err }
		n := clustertest.Start(t, cfg)
		defer n.Kill()
		both = append(both, n)
	}
	select {
	case err := <-refused:
		if !errors.Is(err, cluster.ErrIdentity) {
			t.Error(err)
		}
	case <-time.After(20 * time.Second):
		t.Fatal("both were let in")
	}
	clustertest.WaitFor(t, 20*time.Second, "the other one to serve", func() string {
		for _, n := range both {
			if !slices.ContainsFunc(n.ReadyChecks(), func(c view.Check) bool { return !c.OK }) {
				return ""
			}
		}
		return "none does"
	})
}
