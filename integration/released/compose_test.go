package released

import (
	"os/exec"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// TestReleaseAcceptsComposeConfig protects upgrades under Compose. The nodes mount flotilla.yaml from the checkout,
// so an old node that restarts reads the new file.
func TestReleaseAcceptsComposeConfig(t *testing.T) {
	harness.Long(t)
	cmd := exec.CommandContext(t.Context(), releasedBinary(t), "config", "dump")
	cmd.Env = []string{"FLOTILLA_CONFIG=../../deploy/compose/flotilla.yaml", "FLOTILLA_ADVERTISE_ADDR=n1:7400"}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
