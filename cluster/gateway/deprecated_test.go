package gateway_test

import (
	"context"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/lease"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// TestRenewFnGetsBothLeases runs on the control leader and on another node.
func TestRenewFnGetsBothLeases(t *testing.T) { clustertest.Simulate(t, testRenewFnGetsBothLeases) }

func testRenewFnGetsBothLeases(t *testing.T) {
	store, gateway := clustertest.WithGateway(t, func(*cluster.Config) {})
	for _, n := range []*cluster.Node{store, gateway} {
		request := n.Gateway.RequestWith(func(ctx context.Context, inc uint64) (uint64, error) {
			got, _, err := n.RenewLease(ctx, command.Node{ID: n.ID()}, inc)
			return got, err
		})
		inc := n.Incarnation.Load()
		g, err := request(t.Context(), lease.Request{Incarnation: inc, Routing: true})
		if err != nil || g.Incarnation != inc || g.Routing == 0 || g.Length <= g.Routing {
			t.Errorf("%s: %+v, %v", n.ID(), g, err)
		}
		g, err = request(t.Context(), lease.Request{Incarnation: inc + 1, Routing: true})
		if err != nil || g.Incarnation != inc || g.Routing != 0 {
			t.Errorf("%s with a wrong incarnation: %+v, %v", n.ID(), g, err)
		}
	}
}
