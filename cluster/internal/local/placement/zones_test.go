package placement

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// zonedView returns a cluster without a placement. Each letter is one node, n1 first, in the zone of that
// name. A capital letter is a gateway-only node, and "-" is a store without a zone.
func zonedView(zones string) *state.ControlView {
	v := placementView(0, 3)
	for i, z := range strings.Split(zones, "") {
		id := fmt.Sprint("n", i+1)
		addNode(v, id, strings.Trim(strings.ToLower(z), "-"))
		if z != strings.ToLower(z) {
			v.Nodes[id].Roles = []string{local.RoleGateway}
		}
	}
	return v
}

func ids(v *state.ControlView) []string { return slices.Sorted(maps.Keys(v.Nodes)) }

func records(v *state.ControlView) (nodes []command.Node) {
	for _, id := range ids(v) {
		nodes = append(nodes, v.Nodes[id].Node)
	}
	return nodes
}

// drawView draws one, two, uneven or many zones, with nodes that have none and gateway-only nodes.
func drawView(t *rapid.T) *state.ControlView {
	letters := rapid.SampledFrom([]string{"-", "a", "ab", "abc", "aaabc", "abcde", "ab-", "abcABC", "-A"}).Draw(t, "letters")
	return zonedView(rapid.StringOfN(rapid.RuneFrom([]rune(letters)), 1, 9, -1).Draw(t, "zones"))
}

// disturb takes some nodes down and drains others.
func disturb(t *rapid.T, v *state.ControlView) {
	for _, id := range ids(v) {
		switch rapid.IntRange(0, 7).Draw(t, "fate") {
		case 6:
			v.Nodes[id].State = command.NodeDrained
		case 7:
			v.Nodes[id].Up = false
		}
	}
}

// perZone counts nodes by zone, independently of the code under test.
func perZone(v *state.ControlView, nodes []string) map[string]int {
	n := map[string]int{}
	for _, id := range nodes {
		if z := v.Nodes[id].Zone; z != "" {
			n[z]++
		} else {
			n[id]++
		}
	}
	return n
}

// fullestZone returns how many of the nodes the loss of one zone can take.
func fullestZone(v *state.ControlView, nodes []string) int {
	return slices.Max(append(slices.Collect(maps.Values(perZone(v, nodes))), 0))
}

// bestSpread returns the smallest fullestZone that any n of the nodes can have.
func bestSpread(v *state.ControlView, nodes []string, n int) int {
	for limit := 0; ; limit++ {
		fit := 0
		for _, k := range perZone(v, nodes) {
			fit += min(k, limit)
		}
		if fit >= min(n, len(nodes)) {
			return limit
		}
	}
}

// checkSpread wants each shard spread as well as the zones allow, and even counts within each zone.
func checkSpread(t rapid.TB, v *state.ControlView) {
	t.Helper()
	p := &Placer{View: v}
	stores, _ := eligible(v)
	for shard, nodes := range v.Placement {
		if len(nodes) < min(int(v.Replicas), len(stores)) || fullestZone(v, nodes) > bestSpread(v, stores, len(nodes)) && isAll(v, nodes, isStore) {
			t.Fatalf("shard %d is on %v, zones %v", shard, nodes, perZone(v, nodes))
		}
	}
	counts, zoneless := p.Counts(), fullestZone(v, ids(v)) == 1
	for _, a := range stores {
		for _, b := range stores {
			if (zoneless || sameZone(v, a, b)) && counts[a] > counts[b]+1 {
				t.Fatalf("%s has far more replicas than %s: %v", a, b, counts)
			}
		}
	}
}

func isAll(v *state.ControlView, nodes []string, is func(*state.ControlView, string) bool) bool {
	return !slices.ContainsFunc(nodes, func(id string) bool { return !is(v, id) })
}

// TestInitialPlacementIsSpread_I34: a new cluster starts with the placement that the placer wants.
func TestInitialPlacementIsSpread_I34(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		v := drawView(t)
		v.Replicas = rapid.Uint32Range(1, 5).Draw(t, "replicas")
		for i, nodes := range Initial(records(v), rapid.IntRange(1, 16).Draw(t, "shards"), int(v.Replicas)) {
			v.Placement[uint32(i+1)] = nodes
			if !isAll(v, nodes, isStore) {
				t.Fatalf("shard %d is on %v", i+1, nodes)
			}
		}
		checkSpread(t, v)
		if m, ok := (&Placer{View: v}).Next(); ok {
			t.Fatalf("the new cluster starts with %+v", m)
		}
	})
}

// TestAnyPlacementIsRepaired_I34: from any placement, such as that of an older version, the moves end. Only one
// shard at a time has an extra replica, no move makes a zone more critical, and none touches a node that is
// down. Once all nodes are back, the spread is the best possible.
func TestAnyPlacementIsRepaired_I34(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		v := drawView(t)
		v.Replicas = rapid.Uint32Range(1, uint32(min(5, len(v.Nodes)))).Draw(t, "replicas")
		for shard := range rapid.Uint32Range(1, 12).Draw(t, "shards") {
			v.Placement[shard+1] = rapid.Permutation(ids(v)).Draw(t, "nodes")[:v.Replicas]
		}
		disturb(t, v)
		checkMoves(t, v)
		for _, rec := range v.Nodes {
			rec.Up, rec.State = true, command.NodeReady
		}
		checkMoves(t, v)
		checkSpread(t, v)
	})
}

func checkMoves(t *rapid.T, v *state.ControlView) {
	was := maps.Clone(v.Placement)
	seen := map[string]bool{fmt.Sprint(was): true}
	moves := settle(t, &Placer{View: v})
	for pair := range slices.Chunk(moves, 2) {
		add, drop := pair[0], pair[len(pair)-1]
		if add.Add == "" || drop.Drop == "" || add.Shard != drop.Shard || add.Add == drop.Drop {
			t.Fatalf("%+v is not one move", pair)
		}
		if before := was[add.Shard]; !isAll(v, before, Up) || fullestZone(v, drop.Replicas) > fullestZone(v, before) {
			t.Fatalf("%+v weakens the shard on %v", pair, before)
		}
		was[add.Shard] = drop.Replicas
		if seen[fmt.Sprint(was)] {
			t.Fatalf("%+v returns to an earlier placement", pair)
		}
		seen[fmt.Sprint(was)] = true
	}
}

// threeZones returns a cluster whose eight shards are on its first three nodes.
func threeZones(zones string) *state.ControlView {
	v := zonedView(zones)
	for shard := range uint32(8) {
		v.Placement[shard+1] = []string{"n1", "n2", "n3"}
	}
	return v
}

func TestNewNodesGetTheirShare(t *testing.T) {
	for zones, want := range map[string]string{
		"abca":    "map[n1:4 n2:8 n3:8 n4:4]",
		"abcabc":  "map[n1:4 n2:4 n3:4 n4:4 n5:4 n6:4]",
		"abcaaab": "map[n1:2 n2:4 n3:8 n4:2 n5:2 n6:2 n7:4]", // the emptiest nodes can take no more
		"abcd":    "map[n1:6 n2:6 n3:6 n4:6]",
		"aabb":    "map[n1:6 n2:6 n3:6 n4:6]",
	} {
		p := &Placer{View: threeZones(zones)}
		settle(t, p)
		if got := fmt.Sprint(p.Counts()); got != want {
			t.Errorf("zones %s: %s, want %s", zones, got, want)
		}
	}
}

// TestRemovalMovesOneShardAtATime_I34: the replicas of a leaving node stay in its zone, even if the operator
// names a replacement elsewhere, and each shard drops its old replica before the next one is copied.
func TestRemovalMovesOneShardAtATime_I34(t *testing.T) {
	v := threeZones("abcab")
	v.Nodes["n1"].State = command.NodeRemoving
	for i, m := range settle(t, &Placer{View: v, Prefer: "n5"})[:16] {
		if m.Shard != uint32(i/2+1) || i%2 == 0 && m.Add != "n4" || i%2 == 1 && m.Drop != "n1" {
			t.Fatalf("step %d is %+v", i, m)
		}
	}
}

func TestSurplusReplicaThatIsDownGoesFirst_I26(t *testing.T) {
	v := zonedView("abca")
	v.Placement[1] = ids(v)
	v.Nodes["n2"].Up = false
	if m, _ := (&Placer{View: v}).Next(); m.Drop != "n2" {
		t.Errorf("%+v leaves two of three replicas up", m)
	}
}

func TestReplicasLeaveAFormerStore(t *testing.T) {
	v := threeZones("Abca")
	if m, ok := (&Placer{View: v, Paused: true}).Next(); ok {
		t.Errorf("%+v after a cancelled rebalance", m)
	}
	p := &Placer{View: v}
	settle(t, p)
	if got := p.Counts(); got["n1"] != 0 || got["n4"] != 8 {
		t.Errorf("replicas per node: %v", got)
	}
}
