package placement

import (
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// SameZone reports whether two names mean one zone. Case and surrounding white space do not matter: counting
// "A" and "a" as two zones would put a majority in one. An empty name matches nothing.
func SameZone(a, b string) bool {
	a = strings.TrimSpace(a)
	return a != "" && strings.EqualFold(a, strings.TrimSpace(b))
}

// sameZone reports whether two nodes fail together. A node without a zone is a zone of its own.
func sameZone(v *state.ControlView, a, b string) bool {
	x, y := v.Nodes[a], v.Nodes[b]
	return a == b || x != nil && y != nil && SameZone(x.Zone, y.Zone)
}

// zoneShare counts the nodes that are in the zone of id.
func zoneShare(v *state.ControlView, id string, nodes []string) int {
	n := 0
	for _, other := range nodes {
		if sameZone(v, id, other) {
			n++
		}
	}
	return n
}

// SurvivesZoneLoss reports whether a majority of the voters remains after the loss of any one zone.
func SurvivesZoneLoss(v *state.ControlView, voters []string) bool {
	return !slices.ContainsFunc(voters, func(id string) bool { return len(voters)-zoneShare(v, id, voters) < majority(len(voters)) })
}

func majority(voters int) int { return voters/2 + 1 }

func isStore(v *state.ControlView, id string) bool {
	rec := v.Nodes[id]
	return rec != nil && HasRole(rec.Roles, local.RoleStore)
}

// trueFirst is a comparison that sorts true before false.
func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}
