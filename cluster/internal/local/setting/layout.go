package setting

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const (
	// KeyReplicas changes the number of replicas of each shard.
	KeyReplicas = state.KeyReplicas
	// KeyLeaderZones lists the zones that should lead. No configuration file has it.
	KeyLeaderZones = "placement.leader_zones"

	noZones = "-"
)

// Layout reports whether a setting depends on the nodes and zones of one cluster. A restore leaves it alone.
func Layout(key string) bool { return key == KeyReplicas || key == KeySites || key == KeyLeaderZones }

// LeaderZones returns the zones that should lead in lower case, or nil if there is no preference.
func LeaderZones(v *state.ControlView) []string {
	if list := v.Settings[KeyLeaderZones]; list != "" && list != noZones {
		return strings.Split(list, ",")
	}
	return nil
}

// parseZones returns a list of zones in its stored form: sorted, in lower case and without spaces around the names.
func parseZones(s string) (string, error) {
	if s = strings.TrimSpace(s); s == "" || s == noZones {
		return noZones, nil
	}
	var names []string
	for name := range strings.SplitSeq(s, ",") {
		if name = SiteName(name); name == "" || name == noZones || strings.ContainsFunc(name, unicode.IsControl) {
			return "", fmt.Errorf("%q is not a zone: separate zones with commas, or use %s for none", name, noZones)
		}
		names = append(names, name)
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ","), nil
}
