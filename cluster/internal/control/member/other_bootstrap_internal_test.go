package member

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/transport"
)

func TestInitialMemberLearnsOnlyFromInitialMembers(t *testing.T) {
	for name, tc := range map[string]struct {
		node, run       string
		dialled, learns bool
	}{
		"an initial member calls":           {"n2", "r2", false, true},
		"it responds after a restart":       {"n2", "r3", true, true},
		"another process with its ID calls": {"n2", "r3", false, false},
		"another node calls":                {"n4", "r4", false, false},
		"another node responds":             {"n4", "r4", true, false},
	} {
		b := bootstraps{initialRuns: map[string]string{"n2": "r2"}}
		err := b.learn(transport.PeerInfo{NodeID: tc.node, Run: tc.run, BootstrapID: "1a"}, tc.dialled)
		if (err == nil) != tc.learns || (b.own == "1a") != tc.learns {
			t.Errorf("%s: bootstrap ID %q, %v", name, b.own, err)
		}
	}
}
