package setting

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestCopiesAreTheDefaultFromTheirFeatureLevel(t *testing.T) {
	cfg := local.DefaultConfig()
	def, _ := named(keyCopies)
	for _, c := range []struct {
		upgraded       bool
		set            map[string]string
		shown, inForce string
	}{
		{false, nil, "-", ""},
		{true, nil, "*", "*"},
		{true, map[string]string{keyCopies: "-"}, "-", ""},
		{true, map[string]string{keyCopies: "red-*"}, "red-*", "red-*"},
	} {
		v := &state.ControlView{FeatureLevel: local.FeatureSafeDefaults - 1, Settings: c.set}
		if c.upgraded {
			v.FeatureLevel++
		}
		if shown, inForce := Stored(&cfg, v, &def), Limits(&cfg, v).CopyPerSubscription; shown != c.shown || string(inForce) != c.inForce {
			t.Errorf("%+v: %q is shown, and %q is in force", c, shown, inForce)
		}
	}
}
