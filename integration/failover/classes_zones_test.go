package failover

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/integration/traffic"
)

// zonedNodes are six nodes in three zones. Neighbours share a zone, which is the worst order for round robin.
func zonedNodes() [][]string {
	a, b, c := []string{"--zone", "a"}, []string{"--zone", "b"}, []string{"--zone", "c"}
	return [][]string{a, a, b, b, c, c}
}

// gatewayNodes are three gateway-only nodes, which have the smallest ids, and three nodes with both roles.
func gatewayNodes() [][]string {
	gateway := []string{"--role", "gateway"}
	return [][]string{gateway, gateway, gateway, nil, nil, nil}
}

// cluster returns the shared cluster, or starts one for a class that needs its own nodes.
func (class faultClass) cluster(t *testing.T, shared *harness.Cluster, bin string) *harness.Cluster {
	t.Helper()
	if class.nodes == nil {
		return shared
	}
	c := harness.Start(t, harness.Options{Nodes: len(class.nodes), NodeFlags: class.nodes, Bin: bin, Flags: twinFlags()})
	if class.extend != nil {
		class.extend(t, c)
	}
	return c
}

// loseZone kills both nodes of a zone. Three rounds take each zone once.
func (r *ward) loseZone() string {
	r.awaitStatus("I34: status to say that the cluster survives the loss of a zone", func(s *view.Status) bool {
		return s.ZoneTolerance != nil && s.ZoneTolerance.Survives
	})
	if r.zoneOrder == nil {
		r.zoneOrder = r.rng.Perm(3)
	}
	zone := r.zoneOrder[0]
	r.zoneOrder = append(r.zoneOrder[1:], zone)
	return r.serveWithout("I34", "lose a zone", r.c.Nodes[2*zone:2*zone+2])
}

// loseGateways kills all gateway-only nodes.
func (r *ward) loseGateways() string {
	gateways := r.c.Nodes[:3]
	r.awaitStatus("I35: only the stores to vote", func(s *view.Status) bool {
		return len(s.Groups) > 0 && slices.Equal(slices.Sorted(slices.Values(s.Groups[0].Replicas)), []string{"n4", "n5", "n6"})
	})
	return r.serveWithout("I35", "lose all gateways", gateways)
}

func (r *ward) awaitStatus(what string, holds func(*view.Status) bool) {
	r.t.Helper()
	harness.Wait(r.t, harness.Patience, what, func(ctx context.Context) error {
		var s view.Status
		if err := r.c.Nodes[0].Do(ctx, http.MethodGet, "/api/v1/status", nil, &s); err != nil {
			return err
		}
		if !s.Healthy || !holds(&s) {
			return fmt.Errorf("reasons %q, hints %q, groups %+v", s.Reasons, s.Hints, s.Groups)
		}
		return nil
	})
}

// serveWithout kills nodes, and starts them again only after the others have served every client. Clients
// count as served once the control group has marked the nodes down, which it cannot do without a majority.
func (r *ward) serveWithout(invariant, what string, victims []*harness.Node) string {
	r.t.Helper()
	said, began := r.note(what, victims...), time.Now()
	r.must(harness.KillAll(victims...))
	survivor := r.c.Nodes[slices.IndexFunc(r.c.Nodes, (*harness.Node).Running)]
	harness.Wait(r.t, harness.HealTimeout, invariant+": the lost nodes to be marked down", func(ctx context.Context) error {
		s, err := survivor.Status(ctx)
		for _, n := range s.Nodes {
			if slices.Contains(victims, r.c.Node(n.ID)) && n.State != "down" {
				return fmt.Errorf("%s is %s", n.ID, n.State)
			}
		}
		return err
	})
	for _, s := range r.tr.Subscribers {
		s.Back() // see leaveToLogs
	}
	acked, now := map[*traffic.Person]uint64{}, r.tr.Rec.Now()
	for _, p := range r.tr.Publishers {
		acked[p] = p.Acked()
	}
	harness.Wait(r.t, harness.HealTimeout, invariant+": every client to be served without "+ids(victims), func(context.Context) error {
		for _, p := range r.tr.Publishers {
			if p.Acked() == acked[p] {
				return fmt.Errorf("%s got no acknowledgement (connected %v)", p.ID(), p.Connected())
			}
		}
		for _, s := range r.tr.Subscribers {
			if s.LastDelivery() <= now {
				return fmt.Errorf("%s got no message (connected %v)", s.ID(), s.Connected())
			}
		}
		return nil
	})
	took := time.Since(began)
	for _, v := range victims {
		r.must(v.Launch())
	}
	return fmt.Sprintf("%s (all clients were served within %v)", said, took.Round(time.Millisecond))
}
