package group_test

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

// Without a reading, a QoS 0 message that has waited in a cut link looks new. A client that has meanwhile moved here
// from another node then gets it twice.
func TestNodeCanDateTheFirstForwardOfAnother_I3(t *testing.T) {
	for name, idle := range map[string]time.Duration{"new node": 50 * time.Millisecond, "idle node": 100 * time.Second} {
		clustertest.SimulateSubtest(t, name, func(t *testing.T) {
			store, gateway := clustertest.WithGateway(t, func(*cluster.Config) {})
			time.Sleep(idle)
			for _, pair := range [][2]*cluster.Node{{store, gateway}, {gateway, store}} {
				from, to := pair[0], pair[1]
				if got := to.Groups.StampOf(from.ID()); got == 0 || from.Groups.Stamp()-got > 200 {
					t.Errorf("%s dates a forward of %s at %d, want about %d", to.ID(), from.ID(), got, from.Groups.Stamp())
				}
			}
		})
	}
}
