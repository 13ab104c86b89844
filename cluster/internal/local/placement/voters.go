package placement

import (
	"cmp"
	"maps"
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// minTolerantVoters is the smallest group that survives the loss of a voter.
const minTolerantVoters = 3

// Voters returns the nodes that should vote in the control group, given those that vote now.
//
// Only stores vote, spread over zones: at most five, and an odd number from three on. A voter keeps its vote
// unless it is down or another store is in a better zone. Gateway-only nodes vote while no store can. They
// also keep a vote that they already have while the stores that should take it are down.
func Voters(v *state.ControlView, voting map[string]bool) map[string]bool {
	if setting.Sites(v) != nil {
		return siteVoters(v, voting)
	}
	members, gateways := eligible(v)
	candidates := promotable(v, members, voting)
	if len(candidates) == 0 {
		members, candidates, gateways = gateways, promotable(v, gateways, voting), nil
	}
	n := oddSize(len(candidates))
	if threeAreSafer(v, members) || threeAreSafer(v, candidates) {
		n = min(n, minTolerantVoters)
	}
	chosen := pick(v, candidates, voting, n)
	standIns := slices.DeleteFunc(gateways, func(id string) bool { return !voting[id] || !Up(v, id) })
	out := map[string]bool{}
	for _, id := range extend(v, chosen, standIns, voting, min(len(members), minTolerantVoters)) {
		out[id] = true
	}
	return out
}

// eligible returns the members that are neither joining nor leaving, by role. Ephemeral gateways never vote, and
// a witness votes only with sites.
func eligible(v *state.ControlView) (stores, gateways []string) {
	for _, id := range slices.Sorted(maps.Keys(v.Nodes)) {
		switch s := v.Nodes[id].State; {
		case s != command.NodeReady && s != command.NodeDraining && s != command.NodeDrained:
		case isStore(v, id), local.Planted("gateway-votes"):
			stores = append(stores, id)
		case !command.Ephemeral(id) && !HasRole(v.Nodes[id].Roles, local.RoleWitness):
			gateways = append(gateways, id)
		}
	}
	return stores, gateways
}

// promotable leaves out the non-voters that are down. Counting them would leave an even number of voters.
func promotable(v *state.ControlView, nodes []string, voting map[string]bool) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(id string) bool { return !Up(v, id) && !voting[id] })
}

// oddSize returns how many of n candidates vote.
func oddSize(n int) int {
	n = min(n, MaxVoters)
	if n > 2 && n%2 == 0 {
		n--
	}
	return n
}

// threeAreSafer reports whether three of the nodes survive the loss of a zone and five do not. That is so with
// exactly three zones of which two have a single node.
func threeAreSafer(v *state.ControlView, nodes []string) bool {
	var zones, shared int
	for i, id := range nodes {
		switch zoneShare(v, id, nodes[:i]) {
		case 0:
			zones++
		case 1:
			shared++
		}
	}
	return zones == minTolerantVoters && shared < 2
}

// pick returns the best n voters among the candidates, best first.
func pick(v *state.ControlView, candidates []string, voting map[string]bool, n int) []string {
	return extend(v, nil, candidates, voting, n)
}

// extend adds candidates to chosen until it has n nodes. It prefers a node that is up, then the zone with the
// fewest chosen nodes, then a node that already votes.
func extend(v *state.ControlView, chosen, candidates []string, voting map[string]bool, n int) []string {
	candidates = slices.Clone(candidates)
	for len(chosen) < n && len(candidates) > 0 {
		best := slices.MinFunc(candidates, func(a, b string) int {
			return cmp.Or(
				trueFirst(Up(v, a), Up(v, b)),
				cmp.Compare(zoneShare(v, a, chosen), zoneShare(v, b, chosen)),
				trueFirst(voting[a], voting[b]),
				cmp.Compare(a, b),
			)
		})
		chosen = append(chosen, best)
		candidates = slices.DeleteFunc(candidates, func(id string) bool { return id == best })
	}
	return chosen
}

// NextVoterChange returns the node to promote or demote next in the control group, or "" for none. steady
// reports whether a node has been caught up for long enough to vote. All promotions come before any demotion.
func NextVoterChange(v *state.ControlView, voting map[string]bool, steady func(id string) bool) (id string, promote bool) {
	want := Voters(v, voting)
	missing := slices.DeleteFunc(slices.Sorted(maps.Keys(want)), func(id string) bool { return voting[id] })
	if len(missing) == 0 {
		return SurplusVoter(v, voting, want), false
	}
	ready := slices.DeleteFunc(slices.Clone(missing), func(id string) bool { return !steady(id) })
	voters := slices.Sorted(maps.Keys(voting))
	if len(ready) == 0 {
		return "", false
	}
	next := extend(v, slices.Clone(voters), ready, voting, len(voters)+1)
	// A group that grows by two waits for both nodes if the even size in between could not lose a zone.
	growing := len(want) == len(voters)+len(missing)
	if growing && len(ready) == 1 && len(missing) > 1 && SurvivesZoneLoss(v, voters) && !SurvivesZoneLoss(v, next) {
		return "", false
	}
	return next[len(voters)], true
}

// SurplusVoter returns the node that gives up its vote in the control group next, or "" for none. Nodes that
// are down go first, since each of them makes the majority harder to reach. Then comes the most crowded zone.
// A node keeps its vote while the others need it for a majority that is up (I26). A node that leaves may have
// given its lease back and still vote.
func SurplusVoter(v *state.ControlView, voting, want map[string]bool) string {
	voters := slices.Sorted(maps.Keys(voting))
	surplus := slices.DeleteFunc(slices.Clone(voters), func(id string) bool { return want[id] })
	if len(surplus) == 0 {
		return ""
	}
	next := slices.MinFunc(surplus, func(a, b string) int {
		return cmp.Or(trueFirst(!Up(v, a), !Up(v, b)), cmp.Compare(zoneShare(v, b, voters), zoneShare(v, a, voters)))
	})
	others := maps.Clone(voting)
	delete(others, next)
	if CountUp(v, others) < majority(len(others)) {
		return ""
	}
	return next
}

// CountUp counts the nodes that hold their lease.
func CountUp(v *state.ControlView, nodes map[string]bool) int {
	n := 0
	for id := range nodes {
		if Up(v, id) {
			n++
		}
	}
	return n
}
