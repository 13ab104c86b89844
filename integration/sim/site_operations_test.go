package sim

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
)

func (s *stretched) eventually(check func() error) {
	s.t.Helper()
	if err := s.until(time.Minute, check); err != nil {
		s.t.Fatal(err)
	}
}

// healthy waits for a status without reasons and hints.
func (s *stretched) healthy(zone string) {
	s.t.Helper()
	s.await(zone, view.SitesProtected)
	s.eventually(func() error {
		if st := s.node(zone).Status(s.t.Context()); !st.Healthy || len(st.Hints) > 0 {
			time.Sleep(time.Second)
			return fmt.Errorf("reasons %q, hints %q", st.Reasons, st.Hints)
		}
		for _, m := range s.members() {
			if s.gauge("flotilla_sites_unprotected", s.running(m)) != 0 {
				return fmt.Errorf("the gauge of %s says that the sites are unprotected", m.id)
			}
		}
		return nil
	})
}

func (s *stretched) reports(zone, reason string) {
	s.t.Helper()
	if st := s.node(zone).Status(s.t.Context()); st.Healthy || !strings.Contains(fmt.Sprint(st.Reasons), reason) {
		s.t.Errorf("the reasons are %q, want %q", st.Reasons, reason)
	}
	if err := s.until(6*time.Second, func() error { // a survey may have just begun
		if s.gauge("flotilla_sites_unprotected", s.node(zone)) != 1 {
			return errors.New("the gauge says that the sites are protected")
		}
		return nil
	}); err != nil {
		s.t.Error(err)
	}
}

func (s *stretched) gauge(name string, n *cluster.Node) (highest float64) {
	s.t.Helper()
	families, err := n.Cfg.Registerer.(prometheus.Gatherer).Gather()
	if err != nil {
		s.t.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			if f.GetName() == name {
				highest = max(highest, m.GetGauge().GetValue())
			}
		}
	}
	return highest
}

// joinZone adds a spare node. In zone w, it is a witness.
func (s *stretched) joinZone(m *machine, zone string) {
	s.t.Helper()
	configure := s.opt.Configure
	s.opt.Configure = func(c *cluster.Config) {
		if c.NodeID != m.id {
			configure(c)
			return
		}
		defaults := cluster.DefaultConfig()
		if c.Raft.Heartbeat, c.Lease, c.Zone = defaults.Raft.Heartbeat, defaults.Lease, zone; zone == "w" {
			c.Roles = []string{cluster.RoleWitness}
		}
	}
	s.move(m, member)
	s.Start(m)
	s.awaitNode(m, "ready")
}

func (s *stretched) awaitNode(m *machine, state string) {
	s.t.Helper()
	s.eventually(func() error {
		if v := s.node("b").Groups.View(); v.Nodes[m.id] == nil || v.Nodes[m.id].State.String() != state {
			return fmt.Errorf("%s is not %s: placement %v, operations %+v", m.id, state, v.Placement, v.Operations)
		}
		return nil
	})
}

// removeNode expects a warning that contains the text, or none for "".
func (s *stretched) removeNode(m *machine, warning string) {
	s.t.Helper()
	s.move(m, leaving)
	op, err := s.node("b").RemoveNode(s.t.Context(), m.id, "", false)
	if err != nil || !strings.Contains(fmt.Sprint(op.Warnings), warning) || len(op.Warnings) != min(len(warning), 1) {
		s.t.Fatalf("remove %s: warnings %q: %v", m.id, op.Warnings, err)
	}
	s.awaitNode(m, "removed")
	s.move(m, gone)
}

func (s *stretched) keepsNode(id, with, because string) {
	s.t.Helper()
	if _, err := s.node("b").RemoveNode(s.t.Context(), id, with, true); err == nil || !strings.Contains(err.Error(), because) {
		s.t.Errorf("remove %s: got %v, want %q", id, err, because)
	}
}

// burn loses site a, and lets site b continue.
func (s *stretched) burn() {
	s.t.Helper()
	s.Crash(true, 0, s.zones["a"]...)
	if s.zones["w"] == nil {
		s.promote("b")
	}
	s.await("b", view.SitesAlone)
}

func TestBurnedSiteIsRebuilt(t *testing.T) {
	for _, name := range []string{"aabb remove", "aabb join", "aabbw remove", "aabbw join", "aabbb remove"} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 1, func(t *testing.T, o Options) {
				zones, first, _ := strings.Cut(name, " ")
				o.Spares = 2
				s := stretch(t, o, zones)
				s.queue("a", "before")
				s.burn()
				old, fresh := s.zones["a"], s.nodes[len(zones):]
				if first == "remove" {
					s.removeNode(old[0], "site a")
					s.removeNode(old[1], "site a")
					s.reports("b", "the sites are not protected (alone)")
				}
				s.joinZone(fresh[0], "a")
				s.joinZone(fresh[1], "a")
				if first == "join" {
					s.removeNode(old[0], "")
					s.removeNode(old[1], "")
				}
				s.zones["a"] = fresh
				s.healthy("b")
				s.Crash(true, 0, s.zones["b"]...)
				if s.zones["w"] == nil {
					s.promote("a")
				}
				s.await("a", view.SitesAlone)
				s.collect("a", "before")
			})
		})
	}
}

func TestRemovalKeepsTwoStoresInASite(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		o.Spares = 2
		s := stretch(t, o, "aabb")
		s.keepsNode("n1", "", "add a store node in zone a")
		s.joinZone(s.nodes[4], "a")
		s.keepsNode("n3", "n5", "must be in site b")
		s.removeNode(s.nodes[0], "")
		s.healthy("b")
		s.Crash(true, 0, s.nodes[1])
		time.Sleep(10 * time.Second)
		s.keepsNode("n2", "", "add a store node in zone a")
		s.joinZone(s.nodes[5], "a")
		s.removeNode(s.nodes[1], "")
		s.healthy("b")
	})
}

// routine runs the operations that must work with one site and with both.
func (s *stretched) routine(protected bool) {
	s.t.Helper()
	ctx, n, other := s.t.Context(), s.node("b"), s.zones["b"][1]
	done := func(_ any, err error) {
		s.t.Helper()
		if err != nil {
			s.t.Fatal(err)
		}
		time.Sleep(time.Second)
		s.eventually(func() error {
			for _, op := range n.Operations() {
				if op.State != "done" {
					return fmt.Errorf("%+v", op)
				}
			}
			return nil
		})
	}
	done(n.DrainNode(ctx, other.id, 0, false))
	if got, err := n.SafeToStop(ctx, other.id); err != nil || got.Safe != protected {
		s.t.Errorf("safe to stop: %+v: %v", got, err)
	}
	done(nil, n.UndrainNode(ctx, other.id))
	done(n.SplitShard(ctx, 1, view.SplitOptions{}))
	done(n.Rebalance(ctx, false))
	done(nil, n.Backup(ctx, io.Discard, func(view.BackupInfo) error { return nil }))
	done(n.FinalizeUpgrade(ctx, false))
	if got, err := n.Verify(ctx, view.VerifyRequest{}); err != nil || got.Equal != protected {
		s.t.Errorf("verify: %+v: %v", got, err)
	}
}

func TestOperationsWithSites(t *testing.T) {
	for _, zones := range []string{"aaabb", "aabbw"} {
		t.Run(zones, func(t *testing.T) {
			bubble(t, 1, func(t *testing.T, o Options) {
				s := stretch(t, o, zones)
				s.routine(true)
				s.healthy("b")
				s.burn()
				time.Sleep(10 * time.Second)
				s.routine(false)
				s.keepsNode(s.zones["b"][1].id, "", "add a store node in zone b")
				s.start("a")
				s.healthy("b")
			})
		})
	}
}

func TestLongerRouteBetweenSitesCostsNoNode(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		s := stretch(t, o, "aabb")
		time.Sleep(5 * time.Second)
		for _, a := range s.zones["a"] {
			for _, b := range s.zones["b"] {
				s.Hub.SetDelay(a.id, b.id, 100*time.Millisecond, 0)
				s.Hub.SetDelay(b.id, a.id, 100*time.Millisecond, 0)
			}
		}
		for range 40 {
			s.staysReady("a", time.Second)
			s.staysReady("b", time.Second)
		}
		s.healthy("a")
	})
}
