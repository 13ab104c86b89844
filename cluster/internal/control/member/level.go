package member

import (
	"cmp"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// upgradeAdvice names the two ways to upgrade a cluster whose level is below local.OldestLevel.
const upgradeAdvice = "stop all nodes, or finalize 0.6.0 first"

// level returns the cluster's feature level as far as this node knows it. After a crash, node.json is ahead of the view.
func (me *Self) level() uint32 { return max(me.savedLevel, me.groups.View().FeatureLevel) }

// LacksLevel reports whether the cluster's feature level is still too low for this node to serve.
func (me *Self) LacksLevel() bool {
	return me.groups.View().Formed() && me.level() < local.OldestLevel
}

// RequiredLevel returns the feature level that every peer must support. The control leader raises an old cluster to it.
func (me *Self) RequiredLevel() uint32 {
	level := me.level()
	if level < local.OldestLevel && me.outdated.Load() {
		return local.KnownFeatureLevel
	}
	return max(level, local.OldestLevel)
}

// checkLevel refuses a peer that does not support the required level, whichever side has dialled.
func (me *Self) checkLevel(p *transport.PeerInfo) error {
	// These hellos get a reply that ends an old process or describes it better.
	if p.Kind == transport.KindJoin && (p.ClusterID == "" || p.ClusterID != me.ClusterID() || command.Ephemeral(p.NodeID)) {
		return nil
	}
	// A peer that states no level runs 0.6.0 or an earlier release. Only 0.6.0 can be a member at local.OldestLevel.
	if required := me.RequiredLevel(); cmp.Or(p.FeatureLevel, local.OldestLevel) < required {
		return fmt.Errorf("node %s does not support feature level %d and must be upgraded (from a level below %d, %s)",
			p.NodeID, required, local.OldestLevel, upgradeAdvice)
	}
	return nil
}

// levelAdvice explains the wait of a node that has joined a cluster of older versions.
func (me *Self) levelAdvice() string {
	if !me.LacksLevel() || me.outdated.Load() {
		return ""
	}
	return fmt.Sprintf("; the cluster has feature level %d, and this version needs %d: %s", me.level(), local.OldestLevel, upgradeAdvice)
}
