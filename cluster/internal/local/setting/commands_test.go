package setting

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
)

// A replica of an older version would drop the field, and its digest would differ.
func TestCommandKeepWaitsForItsFeatureLevel(t *testing.T) {
	value := func(key string) string { return map[string]string{keyCommandKeepS: "90"}[key] }
	for level, want := range map[uint32]uint32{local.FeatureCommands - 1: 0, local.FeatureCommands: 90} {
		if got := settingsAt(level, value).CommandKeepS; got != want {
			t.Errorf("level %d: %d seconds, want %d", level, got, want)
		}
	}
}
