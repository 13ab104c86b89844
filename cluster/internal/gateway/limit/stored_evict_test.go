package limit_test

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/limit"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/fitness"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func TestEmptySessionsGiveWayOnlyWhileStateIsFull(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		cfg := clustertest.Config(t, t.TempDir())
		cfg.Settings.Shards = 1
		n, _ := clustertest.StartCounted(t, cfg)
		for _, id := range []string{"older", "newer"} {
			clustertest.Dial(t, n, id, false, nil).Abort()
			time.Sleep(2 * time.Second)
		}
		for _, c := range []struct {
			grade   fitness.Stored
			offline time.Duration
			evicted float64
		}{{fitness.StoredFits, time.Second, 0}, {fitness.StoredFull, time.Hour, 0}, {fitness.StoredFull, time.Second, 1}} {
			reg := prometheus.NewRegistry()
			limit.Evict(n.Groups, reg, c.grade, c.offline)
			_, kept := n.Groups.Replica(1).State.Session(command.SessionKey{ClientID: "older"})
			families, _ := reg.Gather() // an error leaves the counter out
			got := -1.0
			for _, f := range families {
				if f.GetName() == "flotilla_stored_state_evicted_sessions_total" {
					got = f.GetMetric()[0].GetCounter().GetValue()
				}
			}
			if got != c.evicted || kept != (got == 0) {
				t.Errorf("%+v: counted %v, and the older session exists: %v", c, got, kept)
			}
		}
	})
}
