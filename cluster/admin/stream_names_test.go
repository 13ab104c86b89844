package admin_test

import (
	"context"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

func TestRecreatedTenantReusesNoPosition_I43(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		n := clustertest.Start(t, clustertest.Config(t, t.TempDir()))
		defer clustertest.Stop(t, n)
		clustertest.WaitReady(t, n)
		create := func(tenant string) (context.Context, view.Stream) {
			t.Helper()
			added, err := n.Access.AddTenant(t.Context(), view.NewTenant{Name: tenant})
			if err != nil {
				t.Fatal(err)
			}
			ctx := view.WithTenant(t.Context(), added.Tenant.ID)
			s, err := n.CreateStream(ctx, view.NewStream{Name: "s", Filter: "#", Partitions: 2})
			if err != nil {
				t.Fatal(err)
			}
			return ctx, s
		}
		used := uint64(0)
		for round := range 3 {
			ctx, s := create("acme")
			for _, p := range s.PartitionList {
				if p.FirstPosition <= used || round == 0 && p.FirstPosition != 1 || p.Messages != 0 {
					t.Fatalf("round %d: %+v, and the positions up to %d were used", round, p, used)
				}
			}
			if _, err := n.BeginPublish(ctx, &view.Message{Topic: "a", QoS: 1})(); err != nil {
				t.Fatal(err)
			}
			used = max(s.PartitionList[0].FirstPosition, s.PartitionList[1].FirstPosition)
			if _, err := n.Access.RemoveTenant(t.Context(), "acme"); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		for _, other := range []string{"acm", "acme2"} {
			if _, s := create(other); s.PartitionList[0].FirstPosition != 1 {
				t.Errorf("a stream of the new tenant %s starts at %d", other, s.PartitionList[0].FirstPosition)
			}
		}
	})
}
