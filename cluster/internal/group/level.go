package group

import (
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// rememberLevel saves a new feature level, and then lets the databases use it. In that order, node.json always
// stops an older version before it opens a database of a newer format.
func (gs *Set) rememberLevel(v *state.ControlView) {
	gs.saveLevel(v)
	if gs.ident.FeatureLevel >= local.OldestLevel && !gs.levelUnsaved {
		gs.host.EnableBlobFiles()
	}
}

// saveLevel copies a new feature level to node.json. After a crash, the shards open and elect leaders before
// the control group has replayed its log. It saves no old level, because a joining node passes through those while it
// replays the log, and must not take its directory for outdated.
func (gs *Set) saveLevel(v *state.ControlView) {
	if v.FeatureLevel < local.OldestLevel || v.FeatureLevel <= gs.ident.FeatureLevel && !gs.levelUnsaved {
		return
	}
	gs.ident.FeatureLevel = v.FeatureLevel
	gs.ident.Format = form.FormatFinalized
	err := gs.ident.Save(gs.Cfg.DataDir)
	if gs.levelUnsaved = err != nil; gs.levelUnsaved {
		gs.Log.Warn("could not save the feature level, it will be read from the control group after a restart", zap.Error(err))
	}
}
