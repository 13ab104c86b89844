package control

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/lease"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// TestReconcilerSeesWhatWasDecidedMeanwhile_I28: a removal that an operator cancelled while the control
// leader looked whether it could end stays cancelled, and a node that came back meanwhile is not taken out
// with the lease that it has just got (I5).
func TestReconcilerSeesWhatWasDecidedMeanwhile_I28(t *testing.T) {
	for name, meanwhile := range map[string]func(c *Control, l *leader, op command.Operation) error{
		"cancelled": func(c *Control, l *leader, op command.Operation) error {
			_, err := c.cancelOperation(t.Context(), l, c.groups.View(), op.ID)
			return err
		},
		"back": func(c *Control, _ *leader, _ command.Operation) error { return register(t, c, "n2") },
	} {
		c, l, _ := soleLeader(t, "n1", "n2")
		op := c.newOperation("remove", "n2", "", 2)
		if _, err := c.begin(t.Context(), l, op, command.NodeRemoving, nil, false, nil); err != nil {
			t.Fatal(err)
		}
		r, v := &reconciler{c: c, l: l}, c.groups.View()
		if err := meanwhile(c, l, op); err != nil {
			t.Fatal(err)
		}
		before := c.groups.View()
		r.endRemoval(t.Context(), v, v.Nodes["n2"])
		if c.groups.View() != before {
			t.Errorf("%s: the removal went on: n2 is %s", name, c.groups.View().Nodes["n2"].State)
		}
		if name == "back" {
			continue
		}
		if run, ok := c.groups.View().Running(); ok {
			t.Errorf("%s: %+v runs again", name, run)
		}
	}
}

// TestNobodyRegistersInTheMomentOfItsRemoval_I5: of a registration and the end of a removal that are under
// way at a time, one waits.
func TestNobodyRegistersInTheMomentOfItsRemoval_I5(t *testing.T) {
	c, _, log := soleLeader(t, "n1", "n2")
	if !c.leases.Bar("n2") {
		t.Fatal("nobody registers, and the removal waits")
	}
	if err := register(t, c, "n2"); !errors.Is(err, errLeaving) {
		t.Errorf("registered while the removal was committed: %v", err)
	}
	c.leases.Unbar("n2")
	log.applied = func() {
		if c.leases.Bar("n2") {
			t.Error("the removal ends while the node registers")
		}
	}
	if err := register(t, c, "n2"); err != nil {
		t.Error(err)
	}
}

// TestLeaderThatIsNoneRenewsNothing_I5: a control leader that was paused has a successor, and does not know
// it. He gives a node up a lease after his election, whatever the old one has promised to it since.
func TestLeaderThatIsNoneRenewsNothing_I5(t *testing.T) {
	c, l, _ := soleLeader(t, "n1", "n2")
	if err := register(t, c, "n2"); err != nil {
		t.Fatal(err)
	}
	inc := c.groups.View().Nodes["n2"].Incarnation
	before, _ := c.leases.LastSeen("n2")
	l.confirm = func(context.Context) error { return raftfsm.ErrNotLeader }
	_, err := c.grant(t.Context(), command.Node{ID: "n2"}, lease.Request{Incarnation: inc})
	if !errors.Is(err, errNotControlLeader) {
		t.Errorf("a lease was renewed without a majority: %v", err)
	}
	if now, _ := c.leases.LastSeen("n2"); now != before {
		t.Error("the node counts as heard of")
	}
}

// TestRegistrationBeginsAFullLease_I5: a node that was down for long is up as soon as its registration is
// applied. The control leader, which last saw it before that, does not give it up in the moment until it
// hears so: the node would route by a table for which nobody waits.
func TestRegistrationBeginsAFullLease_I5(t *testing.T) {
	c, _, log := soleLeader(t, "n1", "n2")
	c.leases.Renew("n2", time.Now().Add(-time.Hour))
	log.applied = func() {
		if lost := c.leases.Lost(placement.AllUp(c.groups.View()), 5*time.Second, time.Now()); len(lost) > 0 {
			t.Errorf("%v lost the lease that begins now", lost)
		}
	}
	if err := register(t, c, "n2"); err != nil {
		t.Fatal(err)
	}
	log.applied()
}

// TestLeaderForgetsWhoWasDownBefore_I28: a node that was down when this one led the control group last, and
// is down for a moment now, keeps its replicas.
func TestLeaderForgetsWhoWasDownBefore_I28(t *testing.T) {
	c, l, _ := soleLeader(t, "n1", "n2")
	c.lost.now(c.groups.View())
	c.lost.since["n2"] = time.Now().Add(-2 * c.lost.after) // then this node led no more, and n2 came back
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	c.reconcile(ctx, l) // the next leadership, a short one
	if c.lost.now(c.groups.View())["n2"] {
		t.Errorf("n2 counts as lost for %v as soon as it is down", c.lost.after)
	}
}

// TestLeadershipsComeToRest_I28: wherever replicas are, and whoever leads, each move leaves the cluster more
// even, and the moves end: also when the node that leads most has nobody to give to, or one that leaves can
// give nothing away.
func TestLeadershipsComeToRest_I28(t *testing.T) {
	for seed := range uint64(500) {
		rng := rand.New(rand.NewPCG(seed, 0))
		v := &state.ControlView{Nodes: map[string]*state.NodeInfo{}, Placement: map[uint32][]string{}}
		for i := range 3 + rng.IntN(4) {
			id := fmt.Sprint("n", i)
			v.Nodes[id] = &state.NodeInfo{Node: command.Node{ID: id}, Up: true, State: command.NodeReady}
			if rng.IntN(6) == 0 {
				v.Nodes[id].State = command.NodeDraining
			}
		}
		nodes, infos := slices.Sorted(maps.Keys(v.Nodes)), map[uint32]group.Info{}
		for shard := range uint32(16) {
			rng.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
			info := group.Info{Leader: nodes[0]}
			for _, id := range nodes[:1+rng.IntN(3)] {
				v.Placement[shard] = append(v.Placement[shard], id)
				info.Members = append(info.Members, group.Member{ID: id, Voter: true})
			}
			infos[shard] = info
		}
		moves := 0
		for ; moves < 100; moves++ {
			shard, to, _ := nextLeader(v, infos, nil)
			if to == "" {
				break
			}
			info := infos[shard]
			info.Leader = to
			infos[shard] = info
		}
		if moves > len(infos)*2 {
			t.Fatalf("seed %d: %d moves", seed, moves)
		}
		leads := map[string]int{}
		for _, info := range infos {
			leads[info.Leader]++
		}
		for shard, info := range infos {
			for _, id := range v.Placement[shard] {
				if v.Nodes[id].State == command.NodeReady && (leads[info.Leader]-leads[id] > 1 || v.Nodes[info.Leader].State != command.NodeReady) {
					t.Fatalf("seed %d: %s keeps shard %d, which %s could lead: %v", seed, info.Leader, shard, id, leads)
				}
			}
		}
	}
}

// TestCancelledRemovalTakesNoReplicaAway_I26: a removal is cancelled while the control leader asks whether
// the next replica may go. That one stays, too: the node is a member again, and the shard would have one
// replica less until all of it is copied back.
func TestCancelledRemovalTakesNoReplicaAway_I26(t *testing.T) {
	c, l, _ := soleLeader(t, "n1", "n2", "n3")
	for _, id := range []string{"n1", "n2", "n3"} {
		if err := register(t, c, id); err != nil {
			t.Fatal(err)
		}
	}
	op := c.newOperation("remove", "n2", "", 2)
	if _, err := c.begin(t.Context(), l, op, command.NodeRemoving, nil, false, nil); err != nil {
		t.Fatal(err)
	}
	r, v := &reconciler{c: c, l: l}, c.groups.View()
	if _, err := c.cancelOperation(t.Context(), l, c.groups.View(), op.ID); err != nil {
		t.Fatal(err)
	}
	r.place(t.Context(), v, placement.Move{Shard: 1, Replicas: []string{"n1", "n3"}, Drop: "n2"})
	if got := c.groups.View().Placement[1]; got != nil {
		t.Errorf("n2 is %s, and its replica goes: %v", c.groups.View().Nodes["n2"].Status(), got)
	}
}
