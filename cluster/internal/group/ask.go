package group

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

// LeaderOf returns the leader of a group as far as this node knows, or "".
func (gs *Set) LeaderOf(group uint32) string {
	if group == 0 {
		if g := gs.Group(0); g != nil {
			id, _ := g.Leader()
			return id
		}
		return ""
	}
	if r := gs.ServingReplica(group); r != nil {
		// A replica knows no leader if it was removed from its group while this node was down.
		if id, _ := r.Group.Leader(); id != "" || slices.Contains(gs.View().Placement[group], gs.NodeID) {
			return id
		}
	}
	gs.mu.Lock()
	hint := gs.hints[group]
	gs.mu.Unlock()
	if hint != "" && !gs.Fitness().LinkDownTo(hint) {
		return hint
	}
	// Without a local replica or a hint, try any replica: it knows the leader. A request across a broken
	// link takes seconds to fail, so such a replica comes last.
	v := gs.View()
	nodes := v.Placement[group]
	start := int(gs.asked.Add(1)) // begin with another replica each time
	unreachable := ""
	for i := range nodes {
		id := nodes[(start+i)%len(nodes)]
		if rec, ok := v.Nodes[id]; ok && rec.Up && id != gs.NodeID {
			if !gs.Fitness().LinkDownTo(id) {
				return id
			}
			unreachable = cmp.Or(unreachable, id)
		}
	}
	return unreachable
}

// Hint records the leader of a shard that another node has reported.
func (gs *Set) Hint(group uint32, leader string) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	gs.hints[group] = leader
}

// AskLeader sends a request to the leader of a group, which may be this node. A node without a replica may
// not know the current leader, so it tries the replicas in turn, and starts with the one that replied the
// next time.
func (gs *Set) AskLeader(ctx context.Context, group uint32, q byte, body []byte) ([]byte, error) {
	leader := gs.LeaderOf(group)
	nodes := []string{leader}
	// A replica that has left its group no longer learns who leads it.
	if v := gs.View(); group > 0 && (gs.ServingReplica(group) == nil || !slices.Contains(v.Placement[group], gs.NodeID)) {
		for _, id := range v.Placement[group] {
			if id != leader && placement.Up(v, id) {
				nodes = append(nodes, id)
			}
		}
	}
	err := fmt.Errorf("%w of group %d", local.ErrNoLeader, group)
	for _, id := range nodes {
		if id == "" {
			continue
		}
		var resp []byte
		if resp, err = gs.askWhileLeader(ctx, group, id, q, body); err == nil {
			gs.Hint(group, id)
			return resp, nil
		}
	}
	gs.Hint(group, "")
	return nil, err
}

// AskLeaderJSON sends a request about a group to its leader, which may be this node, and decodes the JSON
// reply.
func AskLeaderJSON[A any](ctx context.Context, gs *Set, group uint32, q byte) (*A, error) {
	resp, err := gs.AskLeader(ctx, group, q, wire.Uint(nil, uint64(group)))
	if err != nil {
		return nil, err
	}
	return ask.Decode[A](resp)
}

// NodesUp returns the sorted ids of the nodes that may have clients: this node and all others that are up.
func (gs *Set) NodesUp() []string {
	ids := append(placement.OthersUp(gs.View(), gs.NodeID), gs.NodeID)
	slices.Sort(ids)
	return ids
}

// ReadIndex returns an index at which a read of the group is linearizable.
func (gs *Set) ReadIndex(ctx context.Context, group uint32) (uint64, error) {
	leader := gs.LeaderOf(group)
	if leader == "" {
		return 0, local.ErrNoLeader
	}
	if leader != gs.NodeID {
		resp, err := gs.askWhileLeader(ctx, group, leader, wire.AskReadIndex, wire.Uint(nil, uint64(group)))
		if err != nil {
			gs.Hint(group, "")
			return 0, err
		}
		d := wire.Dec{B: resp}
		index := d.Uint()
		return index, d.Err()
	}
	return gs.LocalReadIndex(ctx, group)
}

// LocalReadIndex is ReadIndex for a group that this node leads.
func (gs *Set) LocalReadIndex(ctx context.Context, group uint32) (uint64, error) {
	g := gs.Group(group)
	if g == nil {
		return 0, local.ErrNoLeader
	}
	return g.ReadIndex(ctx)
}
