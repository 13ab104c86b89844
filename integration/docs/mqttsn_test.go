package docs

import (
	"strings"
	"testing"
)

// TestMQTTSNPage runs docs/mqtt-sn.md, and with it pub and sub against a real MQTT-SN listener.
func TestMQTTSNPage(t *testing.T) {
	t.Parallel()
	out := "\n" + page{path: "docs/mqtt-sn.md"}.run(t)
	for _, line := range []string{
		"meters/m7/reading 21.5", "meters/m7/command/valve close", "meters/m8/reading 19.0", "meters/m7/battery 3.6V",
		"beacons/heard b42",
	} {
		if !strings.Contains(out, "\n"+line+"\n") {
			t.Errorf("the page did not print %q", line)
		}
	}
}
