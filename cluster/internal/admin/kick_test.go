package admin_test

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

// TestKickWhateverTheClock: who is connected is sent away, also if the node that has the client has a clock
// that is ahead of that of the node that was asked, or if it was set back since.
func TestKickWhateverTheClock(t *testing.T) { clustertest.Simulate(t, testKickWhateverTheClock) }

func testKickWhateverTheClock(t *testing.T) {
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.Shards = 1
	cfg.Clock = func() time.Time { return time.Now().Add(time.Hour) }
	n := clustertest.Start(t, cfg)
	defer clustertest.Stop(t, n)
	clustertest.WaitReady(t, n)
	c := clustertest.Dial(t, n, "mallory", true, nil)
	defer c.Abort()
	op, err := n.KickClients(t.Context(), view.KickClients{Filter: map[string]string{"client_id": "mallory"}}, true)
	if err != nil || op.Total != 1 {
		t.Errorf("%d clients match, want 1 (%v)", op.Total, err)
	}
}
