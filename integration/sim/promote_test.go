package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
)

// stretched is a cluster with the default timeouts whose zones are 30 ms apart.
type stretched struct {
	*World
	t     *testing.T
	zones map[string][]*machine
}

// stretch starts a node for each letter of zones, where w is the witness, and waits until the sites are protected.
func stretch(t *testing.T, o Options, zones string) *stretched {
	t.Helper()
	o.Nodes, o.Replicas = len(zones), 4
	configure := o.Configure
	o.Configure = func(c *cluster.Config) {
		defaults := cluster.DefaultConfig()
		c.Raft.Heartbeat, c.Lease = defaults.Raft.Heartbeat, defaults.Lease
		if c.Zone = string(zones[c.NodeID[1]-'1']); c.Zone == "w" {
			c.Roles = []string{cluster.RoleWitness}
		}
		if configure != nil {
			configure(c)
		}
	}
	s := &stretched{World: NewWorld(t, o), t: t, zones: map[string][]*machine{}}
	t.Cleanup(func() {
		s.Close(false)
		report(t, s.World)
	})
	for i, a := range s.nodes[:len(zones)] {
		s.zones[zones[i:i+1]] = append(s.zones[zones[i:i+1]], a)
		for j, b := range s.nodes[:len(zones)] {
			if zones[i] != zones[j] {
				s.Hub.SetDelay(a.id, b.id, 15*time.Millisecond, 0)
			}
		}
	}
	if err := s.form(); err != nil {
		t.Fatal(err)
	}
	s.changeSetting("sites", "a,b")
	s.await("a", view.SitesProtected)
	return s
}

func (s *stretched) node(zone string) *cluster.Node { return s.running(s.zones[zone][0]) }

func (s *stretched) await(zone, state string) {
	s.t.Helper()
	err := s.until(2*readyLimit, func() error {
		if st := s.node(zone).SiteStatus(s.t.Context()); st.State != state {
			time.Sleep(200 * time.Millisecond)
			return fmt.Errorf("the status is %+v, want %s", st, state)
		}
		return nil
	})
	if err == nil && state == view.SitesProtected {
		err = s.WaitReady()
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *stretched) promote(zone string) {
	s.t.Helper()
	if st, err := s.node(zone).PromoteSite(s.t.Context(), zone, false); err != nil || st.State != view.SitesAlone {
		s.t.Fatalf("promote %s: %+v: %v", zone, st, err)
	}
}

func (s *stretched) refused(zone, because string) {
	s.t.Helper()
	var refusal *view.Refusal
	if _, err := s.node(zone).PromoteSite(s.t.Context(), zone, false); !errors.As(err, &refusal) || !strings.Contains(refusal.Detail, because) {
		s.t.Fatalf("promote %s: got %v, want a refusal with %q", zone, err, because)
	}
}

func (s *stretched) cutLink() {
	for _, a := range s.zones["a"] {
		for _, b := range s.zones["b"] {
			s.Hub.Cut(a.id, b.id)
			s.Hub.Cut(b.id, a.id)
		}
	}
}

func (s *stretched) start(zone string) {
	for _, m := range s.zones[zone] {
		s.Start(m)
	}
}

// queue leaves an acknowledged message in an offline session of the same name.
func (s *stretched) queue(zone, name string) {
	s.t.Helper()
	mustDialDevice(s.t, s.World, s.zones[zone][0], name, name).Abort()
	if err := <-mustDialDevice(s.t, s.World, s.zones[zone][0], "to-"+name).publish(s.t, name); err != nil {
		s.t.Fatal(err)
	}
}

// collect expects the message that queue has left.
func (s *stretched) collect(zone, name string) {
	s.t.Helper()
	if err := s.until(readyLimit, func() error { return s.missing(s.zones[zone][0]) }); err != nil {
		s.t.Fatal(err)
	}
	if !mustDialDevice(s.t, s.World, s.zones[zone][0], name).receives(name, 5*time.Second) {
		s.t.Fatalf("site %s lacks the message %s", zone, name)
	}
}

func TestEachSiteTakesOver_I1(t *testing.T) {
	for zones, limit := range map[string]time.Duration{"aabb": 10 * time.Second, "aaabbb": 10 * time.Second, "aabbw": 15 * time.Second} {
		t.Run(zones, func(t *testing.T) {
			bubble(t, 1, func(t *testing.T, o Options) {
				s := stretch(t, o, zones)
				for i, turn := range []string{"ab", "ba", "ba"} {
					lost, left, name := turn[:1], turn[1:], fmt.Sprint("m", i)
					s.queue(lost, name)
					s.Crash(true, 0, s.zones[lost]...)
					if s.zones["w"] == nil {
						time.Sleep(time.Duration(i) * 10 * time.Second)
					}
					began := time.Now()
					if s.zones["w"] == nil {
						s.promote(left)
					}
					s.await(left, view.SitesAlone)
					s.collect(left, name)
					s.queue(left, name+"-alone")
					took := time.Since(began)
					if t.Log(took); took > limit {
						t.Errorf("site %s serves after %v", left, took)
					}
					s.start(lost)
					s.await(left, view.SitesProtected)
					s.collect(lost, name+"-alone")
				}
			})
		})
	}
}

func TestSiteIsPromotedAfterItsOwnPowerLoss(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		s := stretch(t, o, "aabb")
		s.refused("b", "needs no promotion")
		s.queue("a", "m")
		s.Crash(true, 0, s.nodes...)
		s.Start(s.zones["b"][0])
		time.Sleep(5 * time.Second)
		s.refused("b", "n4 did not respond")
		s.Start(s.zones["b"][1])
		time.Sleep(5 * time.Second)
		s.promote("b")
		s.promote("b")
		s.collect("b", "m")
	})
}

func TestOldSiteNeverServesAlone(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		s := stretch(t, o, "aabb")
		d := mustDialDevice(t, s.World, s.zones["a"][0], "d", "t")
		s.cutLink()
		acked := d.publish(t, "t")
		s.promote("b")
		if err := <-acked; err == nil {
			t.Error("the old site acknowledges")
		}
		s.Hub.HealAll()
		s.await("a", view.SitesCatchingUp)
		s.cutLink()
		s.refused("a", "has not caught up")
	})
}

func TestBothSitesPromotedKeepTheirData(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		s := stretch(t, o, "aabb")
		s.queue("a", "before")
		s.cutLink()
		for _, zone := range []string{"a", "b"} {
			s.promote(zone)
			s.collect(zone, "before")
			s.queue(zone, zone)
		}
		s.Hub.HealAll()
		time.Sleep(time.Minute)
		for _, zone := range []string{"a", "b"} {
			s.await(zone, view.SitesConflict)
			s.reports(zone, "alarm both_sites_promoted")
			if time.Sleep(2 * time.Second); s.gauge("flotilla_alarm_active", s.node(zone)) != 1 {
				t.Error("no metric shows the alarm")
			}
			s.collect(zone, zone)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.failures = slices.DeleteFunc(s.failures, func(f string) bool { return strings.Contains(f, "has two leaders") }) // as the operator has ordered
	})
}
