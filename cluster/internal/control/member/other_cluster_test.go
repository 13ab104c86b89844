package member_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

// TestFounderThatIsToJoinIsRefused: a node that founded a cluster by mistake, and is started again with the
// right --join, says so and what to do. It must not serve on alone.
func TestFounderThatIsToJoinIsRefused(t *testing.T) {
	clustertest.Simulate(t, testFounderThatIsToJoinIsRefused)
}

func testFounderThatIsToJoinIsRefused(t *testing.T) {
	main := clustertest.Start(t, clustertest.Config(t, t.TempDir()))
	defer main.Kill()
	cfg := clustertest.Config(t, t.TempDir())
	stray := clustertest.Start(t, cfg)
	clustertest.WaitReady(t, main, stray)
	clustertest.Stop(t, stray)

	cfg.Join = []string{main.Addrs().Cluster}
	ended := make(chan error, 1)
	cfg.Fatal = func(err error) { ended <- err }
	again := clustertest.Start(t, cfg)
	defer again.Kill()
	select {
	case err := <-ended:
		if !errors.Is(err, cluster.ErrIdentity) || !strings.Contains(err.Error(), "bootstrapped its own cluster") {
			t.Errorf("ended with %v", err)
		}
	case <-time.After(time.Minute):
		t.Error("it serves on alone")
	}
}
