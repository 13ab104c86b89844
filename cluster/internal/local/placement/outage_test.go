package placement

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// bootstrap places the shards as a new cluster does, and returns its voters once they have settled.
func bootstrap(t rapid.TB, v *state.ControlView, shards int) (voting map[string]bool) {
	for i, nodes := range Initial(records(v), shards, int(v.Replicas)) {
		v.Placement[uint32(i+1)] = nodes
	}
	order := VoterOrder(records(v))
	voting = set(order[:min(len(order), MaxVoters)]...)
	settleVoters(t, v, voting)
	return voting
}

// TestZoneIsDownForLongAndReturns_I26_I34: each step keeps a majority up, no shard is left with an extra voter,
// and the replicas and votes return with the zone.
func TestZoneIsDownForLongAndReturns_I26_I34(t *testing.T) {
	for _, c := range []struct {
		zones    string
		replicas uint32
	}{
		{"abc", 3}, {"abca", 3}, {"aabbcc", 3}, {"aabbc", 3}, {"abcccc", 3}, {"abcdd", 3},
		{"aabbcc", 5}, {"aabbc", 5}, {"aaabbbccc", 5}, {"aaabbbcc", 7},
	} {
		for zone := range perZone(zonedView(c.zones), ids(zonedView(c.zones))) {
			v := zonedView(c.zones)
			v.Replicas = c.replicas
			voting, lost := bootstrap(t, v, 8), set()
			for id, rec := range v.Nodes {
				rec.Up, lost[id] = rec.Zone != zone, rec.Zone == zone
			}
			settleVoters(t, v, voting)
			for _, m := range settle(t, &Placer{View: v, Lost: lost}) {
				if 2*CountUp(v, set(m.Replicas...)) <= len(m.Replicas) {
					t.Errorf("%v without %s: %+v leaves no majority up", c, zone, m)
				}
			}
			if nodes := v.Placement[1]; len(nodes) != int(c.replicas) {
				t.Errorf("%v without %s: shard 1 stays on %v", c, zone, nodes)
			}
			for _, rec := range v.Nodes {
				rec.Up = true
			}
			settleVoters(t, v, voting)
			settle(t, &Placer{View: v})
			checkSpread(t, v)
			if !tolerant(v, sorted(voting)) {
				t.Errorf("%v after the return of %s: voters %v", c, zone, sorted(voting))
			}
		}
	}
}

func TestRestartInAnotherZone_I34(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		v := zonedView(rapid.StringOfN(rapid.RuneFrom([]rune("abc")), 3, 8, -1).Draw(t, "zones"))
		v.Replicas = rapid.SampledFrom([]uint32{1, 3, 5}).Draw(t, "replicas")
		voting := bootstrap(t, v, 8)
		for range 3 {
			id := rapid.SampledFrom(ids(v)).Draw(t, "node")
			v.Nodes[id].Up = false
			settleVoters(t, v, voting)
			if moves := settle(t, &Placer{View: v}); slices.ContainsFunc(moves, func(m Move) bool { return m.Drop == id }) {
				t.Fatalf("a restart of %s moves its replicas: %+v", id, moves)
			}
			v.Nodes[id].Up, v.Nodes[id].Zone = true, rapid.SampledFrom([]string{"a", "b", "c", "d", ""}).Draw(t, "zone")
			settleVoters(t, v, voting)
			settle(t, &Placer{View: v})
			checkSpread(t, v)
			if len(perZone(v, ids(v))) >= 3 && !tolerant(v, sorted(voting)) {
				t.Fatalf("voters by zone: %v", perZone(v, sorted(voting)))
			}
		}
	})
}

func TestZoneNamesIgnoreCaseAndSurroundingSpace_I34(t *testing.T) {
	plain, typed := zonedView("aaabc--"), zonedView("aaabc--")
	for id, zone := range map[string]string{"n2": "A", "n3": " a\n", "n6": " ", "n7": " "} {
		typed.Nodes[id].Zone = zone
	}
	if got, want := bootstrap(t, typed, 8), bootstrap(t, plain, 8); !maps.Equal(got, want) {
		t.Errorf("voters %v, want %v", got, want)
	}
	if !maps.EqualFunc(typed.Placement, plain.Placement, slices.Equal) {
		t.Errorf("placement %v, want %v", typed.Placement, plain.Placement)
	}
}
