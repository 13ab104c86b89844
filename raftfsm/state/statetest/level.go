package statetest

import (
	"cmp"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// CurrentLevel is the feature level of a new cluster. A test in cluster/internal/local/setting compares it, and WithRules,
// with what the nodes use.
const CurrentLevel = 26

// Levels returns the current feature level and then that of each release, newest first.
func Levels() []uint32 { return []uint32{CurrentLevel, 25, 24, 18, 13, 8, 5} }

// WithRules returns the settings with the rules of set.FeatureLevel, or of CurrentLevel if that is 0. It
// leaves the limits and policies unchanged. Unlike a node, it also keeps a level below 19 in the settings,
// where it has no effect, so that a second call returns the same.
func WithRules(set command.ShardSettings) command.ShardSettings {
	level := cmp.Or(set.FeatureLevel, CurrentLevel)
	set.FeatureLevel = level
	set.FewExpired = level >= 5
	set.CountDrops = level >= 6
	set.WillIDs = level >= 8
	set.Guarantees = level >= 14
	set.Streams = level >= 17
	return set
}
