package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// FinalizeUpgrade ends a hold by raising the feature level to that of this version. Every node must confirm that it
// supports the level, because a node that is down may have been rolled back. A repeated call changes nothing.
func (ad *Admin) FinalizeUpgrade(ctx context.Context, dryRun bool) (view.Finalized, error) {
	if err := ad.groups.Barrier(ctx); err != nil {
		if !errors.Is(err, local.ErrNoLeader) {
			err = fmt.Errorf("%w: %w", local.ErrNoLeader, err)
		}
		return view.Finalized{}, err
	}
	status := ad.health.Status(ctx)
	out := view.Finalized{From: status.FeatureLevel, To: local.KnownFeatureLevel, Defaults: setting.ChangingDefaults(ad.groups.View())}
	if out.From == out.To && !status.FeatureLevelHeld {
		return out, nil
	}
	if problems := finalizeProblems(status.Nodes, out.To); len(problems) > 0 {
		return view.Finalized{}, view.Refuse(view.CodeConflict, "cannot finalize the upgrade, because %s: "+
			"start every node with the new version, or remove it", strings.Join(problems, ", and "))
	}
	if dryRun {
		return out, nil
	}
	cmd := command.AppendRaiseLevel(nil, &command.RaiseLevel{Level: local.KnownFeatureLevel})
	if out.From == out.To { // a later version has left the hold, and was rolled back
		cmd = command.AppendSet(nil, &command.Set{Setting: setting.NoHold()})
	}
	if _, err := ad.control.CommitRoster(ctx, cmd); err != nil {
		return view.Finalized{}, err
	}
	ad.Log.Info("upgrade finalized", zap.Int("feature_level", out.To))
	_ = ad.groups.Barrier(ctx) // the level has risen even if this node's status does not show it yet
	return out, nil
}

// finalizeProblems describes the nodes that have not confirmed that level is their highest.
func finalizeProblems(nodes []view.Node, level int) (problems []string) {
	for i := range nodes {
		switch n := &nodes[i]; {
		case n.Ephemeral && n.State == "down": // it cannot return with a lower level
		case n.Ready == nil:
			problems = append(problems, "node "+n.ID+" does not respond")
		case n.MaxFeatureLevel < level:
			problems = append(problems, "node "+n.ID+" runs an older version")
		case n.MaxFeatureLevel > level:
			problems = append(problems, "node "+n.ID+" runs a newer version than the node that received the request")
		}
	}
	return problems
}
