package control

import (
	"context"
	"fmt"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// levelToRegister returns the feature level with which this node registers: the cluster's level during a hold,
// and otherwise the supported one. If the node is configured to hold the level, it commits the hold first.
func (c *Control) levelToRegister(ctx context.Context, supported uint32) (uint32, error) {
	if c.groups.View().FeatureLevel >= supported {
		return supported, nil
	}
	if err := c.groups.Barrier(ctx); err != nil { // a stale view could lack the hold
		return 0, err
	}
	v := c.groups.View()
	switch {
	case v.FeatureLevel >= supported:
		return supported, nil
	case setting.Held(v):
		return v.FeatureLevel, nil
	case !c.Cfg.HoldFeatureLevel:
		return supported, nil
	case c.Cfg.Ephemeral && !anotherNodeHolds(v, c.NodeID): // the level would rise when the gateways restart
		err := fmt.Errorf("%w: only ephemeral gateways keep the cluster at feature level %d: "+
			"restart a permanent node with hold_feature_level first", local.ErrConfig, v.FeatureLevel)
		c.Fail(err)
		return 0, err
	}
	// An older leader rejects a settings request for a key that it does not know, but commits an encoded command.
	_, err := c.CommitRoster(ctx, command.AppendSet(nil, &command.Set{Setting: setting.Hold(v)}))
	if err == nil {
		c.Log.Info("holding the feature level until the upgrade is finalized", zap.Uint32("feature_level", v.FeatureLevel))
	}
	return v.FeatureLevel, err
}

// guardHold refuses a removal that would raise a held level. That is possible only if all other nodes were
// upgraded before the hold began.
func guardHold(v *state.ControlView, id string) error {
	if !setting.Held(v) || anotherNodeHolds(v, id) {
		return nil
	}
	return view.Refuse(view.CodeConflict, "only node %s holds the cluster at feature level %d: restart or add "+
		"another node first, or run flotilla cluster finalize", id, v.FeatureLevel)
}

// anotherNodeHolds reports whether a permanent node other than id keeps the level from rising.
func anotherNodeHolds(v *state.ControlView, id string) bool {
	for _, n := range v.Nodes {
		stays := n.ID != id && n.State != command.NodeRemoved && n.State != command.NodeRemoving && !command.Ephemeral(n.ID)
		if stays && n.FeatureLevel <= v.FeatureLevel {
			return true
		}
	}
	return false
}
