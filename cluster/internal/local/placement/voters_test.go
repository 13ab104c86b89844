package placement

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func set(ids ...string) map[string]bool {
	out := map[string]bool{}
	for _, id := range ids {
		out[id] = true
	}
	return out
}

func sorted(nodes map[string]bool) []string { return slices.Sorted(maps.Keys(nodes)) }

func tolerant(v *state.ControlView, voters []string) bool {
	return 2*fullestZone(v, voters) < len(voters)
}

// settleVoters applies changes to voting until there are none, and returns the voters after each. It fails if
// a change costs the majority or returns to an earlier set of voters.
func settleVoters(t rapid.TB, v *state.ControlView, voting map[string]bool) (steps [][]string) {
	t.Helper()
	for seen := set(); ; {
		if seen[fmt.Sprint(voting)] {
			t.Fatalf("the voters oscillate: %v", steps)
		}
		seen[fmt.Sprint(voting)] = true
		id, promote := NextVoterChange(v, voting, func(id string) bool { return Up(v, id) })
		switch {
		case id == "":
			return steps
		case promote:
			voting[id] = true
		default:
			delete(voting, id)
		}
		steps = append(steps, sorted(voting))
		if 2*CountUp(v, voting) <= len(voting) {
			t.Fatalf("no majority is up after %v", steps)
		}
	}
}

func TestVotersByRoleAndZone_I34_I35(t *testing.T) {
	for _, c := range []struct{ name, zones, voting, down, want string }{
		{"two more nodes in one zone", "abcaa", "n1 n2 n3", "", "n1 n2 n3"},
		{"an older version let them vote", "abcaa", "n1 n2 n3 n4 n5", "", "n1 n2 n3"},
		{"two more nodes in two zones", "abcab", "n1 n2 n3", "", "n1 n2 n3 n4 n5"},
		{"one of them is down", "abcab", "n1 n2 n3", "n5", "n1 n2 n3"},
		{"a zone had no voter", "aaabbbccc", "n1 n2 n3 n4 n5", "", "n1 n2 n4 n5 n7"},
		{"a restart does not grow the group", "abcaaa", "n1 n2 n3", "n2", "n1 n3 n4"},
		{"two zones", "aaabbb", "n1 n2 n3", "", "n1 n2 n3 n4 n5"},
		{"gateways join", "---AAAAA", "n1 n2 n3", "", "n1 n2 n3"},
		{"a store restarts", "---AAAAA", "n1 n2 n3", "n3", "n1 n2 n3"},
		{"gateways had the majority", "---AAAAA", "n1 n2 n4 n5 n6", "", "n1 n2 n3"},
		{"a gateway stands in for a store", "---AAAAA", "n1 n2 n4 n5 n6", "n3", "n1 n2 n4"},
		{"one store", "-AA", "n1 n2 n3", "", "n1"},
		{"the only store is down", "-AAA", "n2 n3 n4", "n1", "n2 n3 n4"},
		{"no store yet", "ABC", "n1", "", "n1 n2 n3"},
	} {
		v, voting := zonedView(c.zones), set(strings.Fields(c.voting)...)
		if c.down != "" {
			v.Nodes[c.down].Up = false
		}
		settleVoters(t, v, voting)
		if got := strings.Join(sorted(voting), " "); got != c.want {
			t.Errorf("%s: voters %s, want %s", c.name, got, c.want)
		}
	}
}

// TestAnyVotersAreRepaired_I34_I35: from any voters that have a majority up, the changes end. Once all nodes are
// back, only stores vote, and they survive the loss of a zone if the stores are in three zones.
func TestAnyVotersAreRepaired_I34_I35(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		v := drawView(t)
		order := rapid.Permutation(ids(v)).Draw(t, "order")
		voting := set(order[:rapid.IntRange(1, min(len(order), MaxVoters+1)).Draw(t, "voters")]...)
		disturb(t, v)
		if 2*CountUp(v, voting) > len(voting) {
			settleVoters(t, v, voting)
		}
		for _, rec := range v.Nodes {
			rec.Up = true
		}
		before := sorted(voting)
		steps := settleVoters(t, v, voting)
		stores, _ := eligible(v)
		if len(stores) == 0 {
			return
		}
		after, threeZones := sorted(voting), len(perZone(v, stores)) >= 3
		if !isAll(v, after, isStore) || len(after) < min(len(stores), 3) || len(after) > 2 && len(after)%2 == 0 || threeZones && !tolerant(v, after) {
			t.Fatalf("voters %v, zones %v", after, perZone(v, after))
		}
		for _, voters := range steps { // a change of one voter passes through an even size, which may be weaker
			if threeZones && isAll(v, before, isStore) && tolerant(v, before) && len(voters)%2 == 1 && !tolerant(v, voters) {
				t.Fatalf("from %v through %v", before, steps)
			}
		}
	})
}

func TestVotersGrowInPairs_I34(t *testing.T) {
	v := zonedView("abcab")
	if id, _ := NextVoterChange(v, set("n1", "n2", "n3"), func(id string) bool { return id == "n4" }); id != "" {
		t.Errorf("%s is promoted while n5 lags: zone a then has two of four votes", id)
	}
}

func TestLeavingVoterIsReplacedFromItsZone_I34(t *testing.T) {
	v, voting := zonedView("abcac"), set("n1", "n2", "n3")
	v.Nodes["n3"].State = command.NodeRemoving
	if steps := fmt.Sprint(settleVoters(t, v, voting)); steps != "[[n1 n2 n3 n5] [n1 n2 n5]]" {
		t.Errorf("steps: %s", steps)
	}
}

func TestVoterOrder_I34_I35(t *testing.T) {
	if got := fmt.Sprint(VoterOrder(records(zonedView("ABaaabbc")))); got != "[n3 n6 n8 n4 n7 n5 n1 n2]" {
		t.Errorf("order: %s", got)
	}
}
