package offline

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// holdCommands returns the commands that settle a feature level hold. They must precede RecoverControl, which
// marks all nodes as down. The shards must be loaded.
func (r *Recovery) holdCommands() (cmds [][]byte) {
	if !setting.Held(r.view) {
		return nil
	}
	if slices.ContainsFunc(r.shards, func(g *recoverGroup) bool { return lowestLevelOf(g.mach.Settings()) > r.view.FeatureLevel }) {
		r.warn("the upgrade was finalized after the last surviving entry of the control group: the hold ends, and you cannot roll back")
		return [][]byte{command.AppendSet(nil, &command.Set{Setting: setting.NoHold()})}
	}
	for _, d := range r.dirs {
		// A survivor that was upgraded before the hold would raise the level once the other nodes are removed.
		if n := r.view.Nodes[d.ident.NodeID].Node; n.FeatureLevel > r.view.FeatureLevel {
			n.FeatureLevel = r.view.FeatureLevel
			cmds = append(cmds, command.AppendNodeUp(nil, &command.NodeUp{Node: n}))
		}
	}
	return cmds
}

// lowestLevelOf returns a feature level that the cluster had reached when it gave a shard these settings. Those of old
// releases name no level.
func lowestLevelOf(s command.ShardSettings) uint32 {
	if s.Guarantees {
		return max(s.FeatureLevel, local.FeatureGuarantees)
	}
	return s.FeatureLevel
}
