package control

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/lease"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// TestFenceHonorsALongerRoutingLease_I5 follows a gateway that got its lease before lease.routing was lowered.
func TestFenceHonorsALongerRoutingLease_I5(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, l, _ := soleLeader(t, "n1")
		time.Sleep(time.Minute) // leases of earlier leaders have expired
		c.followLength(t.Context(), l, l.routing, setting.KeyRoutingBound, c.Cfg.Lease.LostAfter)
		rec := command.Node{ID: "n1", FeatureLevel: local.KnownFeatureLevel}
		g, err := c.grant(t.Context(), rec, lease.Request{Routing: true})
		if err != nil {
			t.Fatal(err)
		}
		fence := func(index uint64) bool {
			c.followLength(t.Context(), l, l.routing, setting.KeyRoutingBound, setting.LeaseRouting(&c.Cfg, c.groups.View()))
			req := fenceRequest{
				Fence:  lease.Fence{Shard: 1, Index: index, Gateways: map[string]uint64{"n1": g.Incarnation}},
				fenced: make(chan map[string]uint64, 1),
			}
			c.fence(t.Context(), l, req)
			return len(<-req.fenced) == 1
		}
		bound := func() time.Duration { return setting.LeaseBound(&c.Cfg, c.groups.View(), setting.KeyRoutingBound) }

		time.Sleep(4 * time.Second)
		if fence(7) || bound() != c.Cfg.Lease.LostAfter {
			t.Errorf("the gateway was fenced during its long lease, or the bound has fallen to %v", bound())
		}
		time.Sleep(2 * time.Second)
		if !fence(7) || !fence(5) || bound() != local.DefaultRoutingLease {
			t.Errorf("the gateway was not fenced after its lease, or the bound is still %v", bound())
		}
		next, err := c.grant(t.Context(), rec, lease.Request{Incarnation: g.Incarnation, Routing: true})
		if err != nil || next.Floors[1] != 7 || next.Routing != local.DefaultRoutingLease {
			t.Errorf("the next grant is %+v, %v", next, err)
		}

		if _, err := c.grant(t.Context(), rec, lease.Request{}); err != nil {
			t.Fatal(err)
		}
		if c.dropFloors(t.Context(), l, c.groups.View()); len(setting.Floors(c.groups.View())) != 0 {
			t.Error("the floor has outlived its process")
		}
	})
}
