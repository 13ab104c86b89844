package setting

import (
	"strconv"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// keyHeldLevel records the level at which the cluster was last held.
const keyHeldLevel = "upgrade.held_level"

// Hold returns the record that holds the cluster at its current feature level. It has no effect at any other
// level, so nothing needs to delete it, and a late copy is harmless.
func Hold(v *state.ControlView) command.Setting {
	return command.Setting{Key: keyHeldLevel, Value: strconv.FormatUint(uint64(v.FeatureLevel), 10)}
}

// NoHold returns the record that ends a hold without raising the level.
func NoHold() command.Setting { return command.Setting{Key: keyHeldLevel} }

// Held reports whether the feature level stays unchanged until an operator finalizes the upgrade.
func Held(v *state.ControlView) bool { return v.Settings[keyHeldLevel] == Hold(v).Value }
