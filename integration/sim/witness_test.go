package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

// takesOver waits until one of the sites serves alone, and returns it. It fails if that takes over 15 s or does not last.
func (s *stretched) takesOver(sites ...string) (site string) {
	s.t.Helper()
	began := time.Now()
	s.eventually(func() error {
		for _, site = range sites {
			if v := s.node(site).Groups.View(); clustertest.Promotions(v).Last() == site && s.missing(s.zones[site][0]) == nil &&
				!slices.ContainsFunc(v.Placement[1], func(id string) bool { return clustertest.SiteOf(v, id) != site }) {
				return nil
			}
		}
		return fmt.Errorf("no site serves: %q", s.node(site).Status(s.t.Context()).Reasons)
	})
	s.queue(site, "alone")
	took := time.Since(began)
	if s.t.Log(site, took); took > 15*time.Second {
		s.t.Errorf("site %s serves after %v", site, took)
	}
	s.staysReady(site, 15*time.Second)
	return site
}

func (s *stretched) staysReady(site string, d time.Duration) {
	s.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(250 * time.Millisecond) {
		for _, m := range s.zones[site] {
			if n := s.running(m); !n.Fitness().Fit(m.id) || !n.Groups.View().Nodes[m.id].Up {
				s.t.Fatalf("%s does not stay in service: %+v", m.id, n.Fitness().Own)
			}
		}
	}
}

func (s *stretched) requirePromotions(want uint64) {
	s.t.Helper()
	if h := clustertest.Promotions(s.node("b").Groups.View()); h.Next() != want {
		s.t.Fatalf("the promotions are %q, want %d", h, want)
	}
}

func (s *stretched) cutOneWay(from, to string) {
	for _, a := range s.zones[from] {
		for _, b := range s.zones[to] {
			s.Hub.Cut(a.id, b.id)
		}
	}
}

func TestWitnessDecidesACutLink(t *testing.T) {
	for _, name := range []string{"a leads", "b leads", "w leads", "a leads, one way", "b leads, one way"} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 1, func(t *testing.T, o Options) {
				s := stretch(t, o, "aabbw")
				s.queue("a", "before")
				time.Sleep(5 * time.Second)
				leader := s.zones[name[:1]][0]
				s.eventually(func() error { return s.node("a").TransferLeader(t.Context(), 0, leader.id) })
				if s.cutOneWay("a", "b"); name[1:] == " leads" {
					s.cutOneWay("b", "a")
				}
				site := s.takesOver("a", "b")
				s.collect(site, "before")
				s.Hub.HealAll()
				s.await(site, view.SitesProtected)
				s.requirePromotions(1)
			})
		})
	}
}

// The control leader's site cannot be promoted, because one of its voters is down.
func TestWitnessFollowsTheCompleteSite(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		o.Shards = 3
		s := stretch(t, o, "aaabbw")
		s.Crash(true, 0, s.zones["a"][1])
		time.Sleep(10 * time.Second)
		s.leads(t, 0, s.zones["a"][0])
		s.cutLink()
		s.takesOver("b")
	})
}

func TestLinkFailsAgainWhileASiteReturns(t *testing.T) {
	for _, after := range []time.Duration{0, 300 * time.Millisecond, time.Second} {
		bubble(t, 1, func(t *testing.T, o Options) {
			s := stretch(t, o, "aabbw")
			s.Crash(true, 0, s.zones["a"]...)
			s.await("b", view.SitesAlone)
			s.start("a")
			s.eventually(func() error {
				if nodes := s.node("b").Groups.View().Placement[2]; len(nodes) < 4 {
					return fmt.Errorf("the shard is on %v", nodes)
				}
				return nil
			})
			time.Sleep(after)
			s.cutLink()
			time.Sleep(15 * time.Second)
			s.queue(clustertest.Promotions(s.node("w").Groups.View()).Last(), "m")
		})
	}
}

func TestFlappingLinkPromotesOnce(t *testing.T) {
	for _, down := range []time.Duration{2 * time.Second, 8 * time.Second} {
		bubble(t, 1, func(t *testing.T, o Options) {
			s := stretch(t, o, "aabbw")
			time.Sleep(5 * time.Second)
			for range 6 {
				s.cutLink()
				time.Sleep(down)
				s.Hub.HealAll()
				time.Sleep(3 * time.Second)
			}
			s.await("a", view.SitesProtected)
			s.requirePromotions(1)
		})
	}
}

func TestOneLostNodePromotesNoSite(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		s := stretch(t, o, "aabbw")
		for _, m := range []*machine{s.zones["a"][0], s.zones["w"][0]} {
			s.Crash(true, 0, m)
			time.Sleep(15 * time.Second)
			s.queue("b", m.id)
			s.reports("b", "the sites are not protected (degraded)")
			s.Start(m)
			s.await("b", view.SitesProtected)
		}
		for _, m := range s.nodes {
			s.eventually(func() error {
				if got, err := s.running(m).SafeToStop(t.Context(), m.id); err != nil || !got.Safe {
					return fmt.Errorf("%q: %w", got.Reasons, err)
				}
				return nil
			})
			s.Stop(m)
			s.Start(m)
			s.eventually(s.ready)
		}
		s.healthy("a")
		s.leads(t, 0, s.zones["b"][0])
		s.cutOneWay("a", "w")
		s.staysReady("a", 15*time.Second)
		s.requirePromotions(0)
	})
}

func TestSiteAndWitnessAreLost(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		s := stretch(t, o, "aabbw")
		s.Crash(true, 0, slices.Concat(s.zones["a"], s.zones["w"])...)
		time.Sleep(10 * time.Second)
		s.refused("b", "only n1, n2, n5 have")
		s.reports("b", "flotilla site status")
		s.start("w")
		s.takesOver("b")
		s.Crash(true, 0, s.zones["w"]...) // the promoted site no longer needs it
		time.Sleep(10 * time.Second)
		s.collect("b", "alone")
	})
}

func TestWitnessWaitsForTheOperatorWithoutAutomaticFailover(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		s := stretch(t, o, "aabbw")
		s.disableRemedies()
		s.leads(t, 0, s.zones["b"][0])
		s.cutLink()
		time.Sleep(20 * time.Second)
		s.requirePromotions(0)
		if st := s.node("b").SiteStatus(t.Context()); st.Automatic {
			t.Errorf("the status is %+v", st)
		}
		s.refused("a", "promote the other site")
		s.promote("b")
		s.takesOver("b")
	})
}

func TestWitnessIsAddedAndRemoved(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		o.Spares = 2
		s := stretch(t, o, "aabb")
		for _, m := range s.nodes[4:] {
			s.joinZone(m, "w")
			s.eventually(func() error {
				if st := s.node("b").SiteStatus(t.Context()); !st.Automatic || st.State != view.SitesProtected {
					return fmt.Errorf("the status is %+v", st)
				}
				return nil
			})
			s.healthy("b")
			if n := s.running(m); len(n.Groups.Replicas()) > 0 || n.Groups.View().Nodes[m.id].MQTTAddr != "" {
				t.Error("the witness has a replica or a listener")
			}
			if m == s.nodes[5] {
				s.Crash(true, 0, m)
			}
			s.removeNode(m, "flotilla site promote")
			s.healthy("b")
		}
		s.Crash(true, 0, s.zones["a"]...)
		s.promote("b")
	})
}

func TestWitnessKeepsThePreferredSite(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		s := stretch(t, o, "aabbw")
		s.changeSetting("placement.leader_zones", "b")
		time.Sleep(10 * time.Second)
		s.leads(t, 0, s.zones["a"][0])
		s.cutLink()
		s.takesOver("b")
	})
}

func TestWitnessReplacesASiteWhoseDisksStall(t *testing.T) {
	for _, leader := range []string{"a", "b"} {
		bubble(t, 1, func(t *testing.T, o Options) {
			s := stretch(t, o, "aabbw")
			time.Sleep(5 * time.Second)
			s.leads(t, 0, s.zones[leader][0])
			d := mustDialDevice(t, s.World, s.zones["b"][0], "d", "t")
			resume := blockDisks(t, s.zones["a"]...)
			d.publish(t, "t")
			s.takesOver("b")
			s.reports("a", "disk")
			resume()
			s.healthy("b")
		})
	}
}

// The control group has 2+3+1 voters, so site a cannot win an election while the link is cut.
func TestWitnessLeadsWhileAVoteMovesAndTheLinkIsCut(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		s := stretch(t, o, "aabbbw")
		s.leads(t, 0, s.zones["a"][0])
		control := s.node("a").Groups.Group(0)
		if err := control.AddVoters(t.Context(), "n3", "n4", "n5"); err != nil {
			t.Fatal(err)
		}
		s.witnessHandsOverOnce(t)
		s.takesOver("a", "b")
	})
}

// Site a has lost one of its two voters, so it cannot win an election while the link is cut.
func TestWitnessHandsOverToTheSiteThatHasItsVoters(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		s := stretch(t, o, "aabbw")
		s.Crash(true, 0, s.zones["a"][1])
		time.Sleep(10 * time.Second)
		s.witnessHandsOverOnce(t)
		s.takesOver("b")
	})
}

// Neither site could win alone, but the link works again. A witness that stayed the leader could not admit n2.
func TestWitnessHandsOverWhileBothSitesLackAVoter(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		s := leaveOnlyTheWitnessElectable(t, o)
		s.Hub.HealAll()
		time.Sleep(20 * time.Second)
		s.Start(s.zones["a"][1])
		s.Hub.Cut("n5", "n2")
		s.Hub.Cut("n2", "n5")
		s.eventually(func() error { return s.missing(s.zones["a"][1]) })
		time.Sleep(30 * time.Second)
		s.queue("b", "served")
	})
}

func TestWitnessLeadsUntilASiteHasItsVoters(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		s := leaveOnlyTheWitnessElectable(t, o)
		witness := s.node("w").Groups.Group(0)
		term := witness.Status().Term
		time.Sleep(20 * time.Second)
		if elections := witness.Status().Term - term; elections != 0 || !witness.IsLeader() {
			t.Errorf("after %d elections, the leader is %q", elections, s.node("w").Groups.LeaderOf(0))
		}
		s.Start(s.zones["b"][1])
		s.takesOver("b")
	})
}

// leaveOnlyTheWitnessElectable starts two sites, crashes a voter in each, and cuts the link.
func leaveOnlyTheWitnessElectable(t *testing.T, o Options) *stretched {
	t.Helper()
	s := stretch(t, o, "aabbw")
	s.leads(t, 0, s.zones["a"][0])
	s.Crash(true, 0, s.zones["a"][1], s.zones["b"][1])
	time.Sleep(10 * time.Second)
	s.cutLink()
	time.Sleep(10 * time.Second)
	return s
}

// witnessHandsOverOnce cuts the link while the witness leads, and requires its first successor to win.
func (s *stretched) witnessHandsOverOnce(t *testing.T) {
	t.Helper()
	s.leads(t, 0, s.zones["w"][0])
	witness := s.node("w").Groups.Group(0)
	term := witness.Status().Term
	s.cutLink()
	s.eventually(func() error {
		if leader := s.node("w").Groups.LeaderOf(0); leader == "" || leader == s.node("w").ID() {
			return fmt.Errorf("the leader is %q", leader)
		}
		return nil
	})
	if elections := witness.Status().Term - term; elections != 1 {
		t.Errorf("the witness took %d elections to hand over", elections)
	}
}
