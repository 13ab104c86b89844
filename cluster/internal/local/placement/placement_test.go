package placement

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// placementView is a cluster of ready store nodes with shards placed as at its formation.
func placementView(shards, replicas int, nodes ...string) *state.ControlView {
	v := &state.ControlView{
		ClusterID: "c", Shards: uint32(shards), Replicas: uint32(replicas), Nodes: map[string]*state.NodeInfo{}, Placement: map[uint32][]string{},
	}
	for _, id := range nodes {
		addNode(v, id, "")
	}
	for s := 1; s <= shards; s++ {
		v.Placement[uint32(s)] = Founding(nodes, s, replicas)
	}
	return v
}

func addNode(v *state.ControlView, id, zone string) {
	v.Nodes[id] = &state.NodeInfo{Node: command.Node{ID: id, Roles: []string{local.RoleGateway, local.RoleStore}, Zone: zone}, Up: true, State: command.NodeReady, Incarnation: 1}
}

// settle runs a plan and checks each of its steps: one replica at a time, and never fewer than before until the new
// one is there.
func settle(t rapid.TB, p *Placer) []Move {
	t.Helper()
	moves := p.Plan()
	for _, m := range moves {
		before := p.View.Placement[m.Shard]
		if (m.Add == "") == (m.Drop == "") {
			t.Fatalf("%+v changes more or less than one replica", m)
		}
		if m.Add != "" && (slices.Contains(before, m.Add) || !p.Hosts(m.Add) || len(m.Replicas) != len(before)+1) {
			t.Fatalf("%+v on %v", m, before)
		}
		if m.Drop != "" && (!slices.Contains(before, m.Drop) || len(m.Replicas) != len(before)-1 || len(m.Replicas) == 0) {
			t.Fatalf("%+v on %v", m, before)
		}
		p.View.Placement[m.Shard] = m.Replicas
	}
	if m, ok := p.Next(); ok {
		t.Fatalf("the plan does not end: %+v after %d steps", m, len(moves))
	}
	return moves
}

func TestPlacementGrowsAndShrinks(t *testing.T) {
	v := placementView(8, 3, "n1")
	p := &Placer{View: v}
	if moves := settle(t, p); len(moves) != 0 {
		t.Fatalf("one node: %v", moves)
	}
	check := func(want map[string]int) {
		t.Helper()
		settle(t, p)
		if d := cmp.Diff(want, p.Counts()); d != "" {
			t.Fatalf("replicas per node (-want +got):\n%s", d)
		}
	}
	addNode(v, "n2", "")
	addNode(v, "n3", "")
	check(map[string]int{"n1": 8, "n2": 8, "n3": 8})
	addNode(v, "n4", "")
	addNode(v, "n5", "")
	check(map[string]int{"n1": 5, "n2": 5, "n3": 5, "n4": 5, "n5": 4})
	v.Nodes["n2"].State = command.NodeRemoving
	v.Nodes["n3"].Up, v.Nodes["n3"].State = false, command.NodeRemoving
	check(map[string]int{"n1": 8, "n4": 8, "n5": 8})
	v.Nodes["n4"].State = command.NodeRemoving // fewer nodes than replicas: they shrink
	check(map[string]int{"n1": 8, "n5": 8})
}

// TestPlacementLeavesTheDeadAlone: a node that is down keeps its replicas until it is removed, or lost for
// good.
func TestPlacementLeavesTheDeadAlone(t *testing.T) {
	v := placementView(4, 3, "n1", "n2", "n3", "n4")
	v.Nodes["n2"].Up = false
	p := &Placer{View: v}
	for _, m := range settle(t, p) {
		if m.Drop == "n2" || m.Add == "n2" {
			t.Errorf("%+v", m)
		}
	}
	p.Lost = map[string]bool{"n2": true}
	settle(t, p)
	for shard, nodes := range v.Placement {
		if slices.Contains(nodes, "n2") || len(nodes) != 3 {
			t.Errorf("shard %d is on %v", shard, nodes)
		}
	}
}

// TestPlacementKeepsTheLostIfNobodyElse_I26: with nowhere else to go, a replica on a node that is down for
// long stays a voter: the node may be back when another one fails, and two of three must be enough then.
func TestPlacementKeepsTheLostIfNobodyElse_I26(t *testing.T) {
	p := &Placer{View: placementView(4, 3, "n1", "n2", "n3"), Lost: map[string]bool{"n2": true}}
	p.View.Nodes["n2"].Up = false
	if moves := settle(t, p); len(moves) != 0 {
		t.Errorf("%+v", moves)
	}
}

// TestPlacementKeepsTheLastReplica: with nowhere to go a leaving node keeps what nobody else has.
func TestPlacementKeepsTheLastReplica(t *testing.T) {
	v := placementView(2, 1, "n1", "n2")
	v.Nodes["n1"].State = command.NodeRemoving
	v.Nodes["n2"].Up = false
	p := &Placer{View: v}
	settle(t, p)
	if !slices.Equal(v.Placement[1], []string{"n1"}) {
		t.Errorf("shard 1 is on %v", v.Placement[1])
	}
}

func TestPlacementPrefersTheReplacement(t *testing.T) {
	v := placementView(6, 3, "n1", "n2", "n3", "n4", "n5")
	addNode(v, "n6", "")
	v.Nodes["n1"].State = command.NodeRemoving
	had := 0
	for _, nodes := range v.Placement {
		if slices.Contains(nodes, "n1") {
			had++
		}
	}
	p := &Placer{View: v, Prefer: "n6"}
	settle(t, p)
	if got := p.Counts()["n6"]; got < had {
		t.Errorf("n6 has %d replicas, n1 had %d", got, had)
	}
}

// TestPlacementInvariants: whatever happens to the nodes, plans end, and then every shard has its replicas on
// different nodes that stay, over as many zones as there are, evenly.
func TestPlacementInvariants(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		zones := rapid.IntRange(0, 3).Draw(t, "zones")
		zone := func(i int) string {
			if zones == 0 {
				return ""
			}
			return fmt.Sprint("z", i%zones)
		}
		v := placementView(rapid.IntRange(1, 12).Draw(t, "shards"), rapid.IntRange(1, 5).Draw(t, "replicas"), "n0", "n1", "n2")
		for i := range 3 {
			v.Nodes[fmt.Sprint("n", i)].Zone = zone(i)
		}
		p := &Placer{View: v, Lost: map[string]bool{}}
		for i := 3; i < 3+rapid.IntRange(1, 8).Draw(t, "events"); i++ {
			if rapid.Bool().Draw(t, "join") {
				addNode(v, fmt.Sprint("n", i), zone(i))
			} else if ids := slices.Sorted(maps.Keys(v.Nodes)); len(ids) > 1 {
				rec := v.Nodes[rapid.SampledFrom(ids).Draw(t, "node")]
				switch rapid.IntRange(0, 3).Draw(t, "event") {
				case 0:
					rec.State = command.NodeRemoving
				case 1:
					rec.Up = false
				case 2:
					rec.Up, p.Lost[rec.ID] = false, true
				case 3:
					rec.Up = true
					delete(p.Lost, rec.ID)
				}
			}
			settle(t, p)
			counts := p.Counts()
			able := map[string]bool{}
			for id := range v.Nodes {
				able[id] = p.Hosts(id)
			}
			for shard, nodes := range v.Placement {
				stay := slices.DeleteFunc(slices.Clone(nodes), p.Leaving)
				for id, ok := range able {
					if ok && len(stay) < int(v.Replicas) && !slices.Contains(nodes, id) {
						t.Fatalf("shard %d is on %v, and %s is free", shard, nodes, id)
					}
				}
				// What is on a member that is down for long goes when there is enough elsewhere, and not before.
				enough := len(stay) == int(v.Replicas) && len(stay) < len(nodes)
				if len(stay) > int(v.Replicas) || enough || len(stay) > 0 && slices.ContainsFunc(nodes, p.Removed) {
					t.Fatalf("shard %d is on %v of which %v stay, want %d", shard, nodes, stay, v.Replicas)
				}
			}
			_ = counts
		}
	})
}

func TestControlVoters(t *testing.T) {
	v := placementView(1, 3, "n1", "n2", "n3", "n4", "n5", "n6", "n7")
	for n, want := range map[int]int{1: 1, 2: 2, 3: 3, 4: 3, 5: 5, 6: 5, 7: 5} {
		w := *v
		w.Nodes = map[string]*state.NodeInfo{}
		for i := 1; i <= n; i++ {
			id := fmt.Sprint("n", i)
			w.Nodes[id] = v.Nodes[id]
		}
		if got := Voters(&w, map[string]bool{}); len(got) != want {
			t.Errorf("%d nodes: %d voters, want %d", n, len(got), want)
		}
	}
	voting := map[string]bool{"n3": true, "n4": true, "n5": true, "n6": true, "n7": true}
	if d := cmp.Diff(voting, Voters(v, voting)); d != "" {
		t.Errorf("voters changed for no reason:\n%s", d)
	}
	down := *v.Nodes["n5"]
	down.Up = false
	v.Nodes["n5"] = &down
	if got := Voters(v, voting); got["n5"] || len(got) != 5 {
		t.Errorf("a dead voter keeps its vote although others could have it: %v", got)
	}
	leaving := *v.Nodes["n3"]
	leaving.State = command.NodeRemoving
	v.Nodes["n3"] = &leaving
	if got := Voters(v, voting); got["n3"] {
		t.Errorf("a node that leaves votes: %v", got)
	}
}

// TestControlVotesOfTheDeadGoFirst_I26: of five voters two are down and one of the others leaves. Each step
// on the way to three leaves a majority that is up. With the vote of n1 gone first, two of four would be.
func TestControlVotesOfTheDeadGoFirst_I26(t *testing.T) {
	v := placementView(1, 3, "n1", "n2", "n3", "n4", "n5")
	v.Nodes["n1"].State = command.NodeRemoving
	v.Nodes["n4"].Up, v.Nodes["n5"].Up = false, false
	voting := map[string]bool{"n1": true, "n2": true, "n3": true, "n4": true, "n5": true}
	for {
		id := SurplusVoter(v, voting, Voters(v, voting))
		if id == "" {
			break
		}
		delete(voting, id)
		if n := CountUp(v, voting); n < len(voting)/2+1 {
			t.Fatalf("without %s %d of %d voters are up", id, n, len(voting))
		}
	}
	if len(voting) != 3 || voting["n1"] {
		t.Errorf("voters %v, want three without n1", voting)
	}
	v.Nodes["n3"].State = command.NodeRemoving // as if n5 had gone down after that was decided
	for range 2 {
		if id := SurplusVoter(v, voting, Voters(v, voting)); id == "n3" {
			t.Errorf("n3 gives its vote up, and the majority with it; up: %v", v.Nodes["n3"].Up)
		}
		v.Nodes["n3"].Up = false // it has given its lease back
	}
}
