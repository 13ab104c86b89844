package admin_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

func TestVerifyOmitsAKilledEphemeralGateway(t *testing.T) {
	clustertest.Simulate(t, testVerifyOmitsAKilledEphemeralGateway)
}

func testVerifyOmitsAKilledEphemeralGateway(t *testing.T) {
	store, _ := clustertest.StartCounted(t, clustertest.MemberConfig(t, "store"))
	cfg := clustertest.MemberConfig(t, "edge", store)
	cfg.Roles, cfg.Ephemeral = []string{cluster.RoleGateway}, true
	gw := clustertest.Start(t, cfg)
	t.Cleanup(gw.Kill)
	clustertest.WaitReady(t, gw)
	verify := func(replicas int) {
		t.Helper()
		got, err := store.Verify(t.Context(), view.VerifyRequest{Groups: []uint32{0}})
		if err != nil || !got.Equal || len(got.Groups[0].Replicas) != replicas {
			t.Fatalf("got %+v, %v, want %d equal replicas", got, err, replicas)
		}
	}
	verify(2)
	gw.Kill()
	verify(1)
}
