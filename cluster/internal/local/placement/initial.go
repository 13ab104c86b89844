package placement

import (
	"maps"
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// Founding places a shard round robin over the stores, without regard to zones. Initial starts from it.
func Founding(stores []command.NodeID, shard, replicas int) []command.NodeID {
	k := min(replicas, len(stores))
	out := make([]command.NodeID, 0, k)
	for i := range k {
		out = append(out, stores[(shard-1+i)%len(stores)])
	}
	return out
}

// Initial returns the replicas of each shard of a new cluster, starting with shard 1. They are spread over
// zones and nodes so that a Placer has nothing to move.
func Initial(nodes []command.Node, shards, replicas int) [][]command.NodeID {
	v, stores, _ := initialView(nodes)
	v.Replicas = uint32(replicas)
	stores = pick(v, stores, nil, len(stores)) // neighbours are in different zones, which leaves little to move
	for shard := 1; shard <= shards; shard++ {
		v.Placement[uint32(shard)] = Founding(stores, shard, replicas)
	}
	for _, m := range (&Placer{View: v}).Plan() {
		v.Placement[m.Shard] = m.Replicas
	}
	out := make([][]command.NodeID, shards)
	for i := range out {
		out[i] = v.Placement[uint32(i+1)]
	}
	return out
}

// InitialInSites is like Initial with two replicas in each site. It returns nil if a site lacks the nodes.
func InitialInSites(nodes []command.Node, shards int, sites string) [][]command.NodeID {
	nodes = slices.Clone(nodes)
	v, stores, _ := initialView(nodes)
	v.Settings = map[string]string{setting.KeySites: sites}
	if setting.Sites(v) == nil || !(&Placer{View: v}).inBothSites(stores) {
		return nil
	}
	return Initial(slices.DeleteFunc(nodes, func(n command.Node) bool { return setting.SiteOf(v, n.ID) == "" }), shards, setting.SiteReplicas)
}

// VoterOrder returns the ids of the initial members, best voters first: the stores, taking turns by zone,
// then the witnesses, and then the gateway-only nodes.
func VoterOrder(nodes []command.Node) []command.NodeID {
	v, stores, gateways := initialView(nodes)
	witnesses := slices.DeleteFunc(slices.Sorted(maps.Keys(v.Nodes)), func(id string) bool { return !HasRole(v.Nodes[id].Roles, local.RoleWitness) })
	return slices.Concat(pick(v, stores, nil, len(stores)), witnesses, pick(v, gateways, nil, len(gateways)))
}

// initialView returns the view of a new cluster in which every node is up.
func initialView(nodes []command.Node) (v *state.ControlView, stores, gateways []string) {
	v = &state.ControlView{Nodes: map[string]*state.NodeInfo{}, Placement: map[uint32][]string{}}
	for _, n := range nodes {
		v.Nodes[n.ID] = &state.NodeInfo{Node: n, Up: true, State: command.NodeReady}
	}
	stores, gateways = eligible(v)
	return v, stores, gateways
}
