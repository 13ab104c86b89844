package sys_test

import (
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

// TestWrongClockIsSeen by the node that has it.
func TestWrongClockIsSeen(t *testing.T) { clustertest.Simulate(t, testWrongClockIsSeen) }

func testWrongClockIsSeen(t *testing.T) {
	if testing.Short() {
		t.Skip("two nodes")
	}
	wrong := false
	nodes, _ := clustertest.Form(t, 2, func(c *cluster.Config) {
		if wrong = !wrong; wrong {
			c.Clock = func() time.Time { return time.Now().Add(time.Hour) }
		}
	})
	nodes[0].Sys.LookAtClocks()
	for _, c := range nodes[0].NodeChecks() {
		if c.Name == "clock" && (c.OK || !strings.HasSuffix(c.Detail, "1h0m0s from n2")) {
			t.Errorf("%+v", c)
		}
	}
}
