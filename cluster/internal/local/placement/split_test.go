package placement

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// splittable returns a cluster with one shard that owns all slots.
func splittable(replicas int, nodes ...string) *state.ControlView {
	v := placementView(1, replicas, nodes...)
	v.Slots = slices.Repeat([]uint32{1}, router.Slots)
	return v
}

func splitShard(v *state.ControlView, shard uint32) *state.ControlView {
	s, nodes := v.NextSplit(shard), (&Placer{View: v}).Child(shard)
	v = v.AfterSplit(&s)
	v.Placement[s.Child] = nodes
	return v
}

func TestChildGoesToTheEmptiestNodesOfEachZone(t *testing.T) {
	v := splittable(3, "a1", "b1", "c1")
	for _, id := range []string{"a1", "b1", "c1", "a2", "a3", "b2"} {
		addNode(v, id, id[:1])
	}
	if got := (&Placer{View: v}).Child(1); !slices.Equal(got, []string{"a2", "b2", "c1"}) {
		t.Errorf("the child is placed on %v", got)
	}
}

func TestPlacementWeighsSlots(t *testing.T) {
	v := splitShard(splitShard(splittable(1, "n1"), 1), 2) // shard 1 has as many slots as 2 and 3 together
	addNode(v, "n2", "")
	v.Placement = map[uint32][]string{1: {"n1"}, 2: {"n1"}, 3: {"n2"}}
	settle(t, &Placer{View: v})
	if want := map[uint32][]string{1: {"n1"}, 2: {"n2"}, 3: {"n2"}}; !maps.EqualFunc(v.Placement, want, slices.Equal) {
		t.Errorf("placement %v, want %v", v.Placement, want)
	}
}

// TestPlacementSettlesAfterSplits: the moves end, and no node then has more slots than the emptiest one by more
// than the widest shard.
func TestPlacementSettlesAfterSplits(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		v := splittable(3, "n0", "n1", "n2")
		for range rapid.IntRange(1, 12).Draw(t, "steps") {
			if rapid.Bool().Draw(t, "join") {
				addNode(v, fmt.Sprint("n", len(v.Nodes)), "")
			} else {
				v = splitShard(v, rapid.Uint32Range(1, v.Shards).Draw(t, "shard"))
			}
		}
		p := &Placer{View: v}
		settle(t, p)
		if m, ok := p.Next(); ok {
			t.Fatalf("still moving: %+v", m)
		}
		widest := 0
		for shard := range v.Placement {
			widest = max(widest, weights(v)(shard))
		}
		if counts := slices.Collect(maps.Values(p.Counts())); slices.Max(counts)-slices.Min(counts) > widest {
			t.Fatalf("counts %v, and the widest shard weighs %d", counts, widest)
		}
	})
}

func TestPendingGroup(t *testing.T) {
	v := splittable(3, "n1", "n2", "n3", "n4", "n5")
	v.Placement[2] = []string{"n3", "n4", "n5"}
	p := &Placer{View: v}
	if m, ok := p.Next(); ok || !slices.Equal(p.Child(1), v.Placement[2]) || p.Counts()["n4"] != 0 {
		t.Errorf("move %+v, child on %v, counts %v", m, p.Child(1), p.Counts())
	}
	if v.Nodes["n4"].Up = false; Stranded(v) != 0 {
		t.Error("stranded with a majority")
	}
	if v.Nodes["n5"].Up = false; Stranded(v) != 2 || len(Without(v, 2).Placement) != 1 || len(v.Placement) != 2 {
		t.Errorf("stranded %d, placement %v", Stranded(v), v.Placement)
	}
}
