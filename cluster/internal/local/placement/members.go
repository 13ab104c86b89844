package placement

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// Up says that a node's process holds its lease.
func Up(v *state.ControlView, id string) bool {
	rec := v.Nodes[id]
	return rec != nil && rec.Up
}

// HasRole reports whether a role is among some.
func HasRole(roles []string, role string) bool { return slices.Contains(roles, role) }

// FellowStores returns the running stores if a node with these roles is one, because a move can give any two of them
// a common group.
func FellowStores(v *state.ControlView, roles []string) []string {
	if !HasRole(roles, local.RoleStore) {
		return nil
	}
	return slices.DeleteFunc(AllUp(v), func(id string) bool { return !HasRole(v.Nodes[id].Roles, local.RoleStore) })
}

// AllUp are the nodes that hold their lease.
func AllUp(v *state.ControlView) []string {
	var up []string
	for id, rec := range v.Nodes {
		if rec.Up {
			up = append(up, id)
		}
	}
	return up
}

// OthersUp are the nodes beside one that hold their lease.
func OthersUp(v *state.ControlView, self string) []string {
	var ids []string
	for id, rec := range v.Nodes {
		if rec.Up && id != self {
			ids = append(ids, id)
		}
	}
	return ids
}

// MaxVoters is the most voters of the control group: more make each commit slower and no safer.
const MaxVoters = 5
