package gateway_test

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
)

func TestReleasedLeaseDoesNotCountAsLost(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		n, reg := clustertest.StartCounted(t, clustertest.Config(t, t.TempDir()))
		clustertest.WaitReady(t, n)
		n.Take(local.Retire)
		time.Sleep(time.Minute)
		if n.Incarnation.Load() != 0 {
			t.Fatal("the node still has its incarnation")
		}
		families, err := reg.Gather()
		lost := -1.0
		for _, f := range families {
			if f.GetName() == "flotilla_lease_lost_total" {
				lost = f.GetMetric()[0].GetCounter().GetValue()
			}
		}
		if lost != 0 {
			t.Errorf("%v leases count as lost (%v)", lost, err)
		}
	})
}
