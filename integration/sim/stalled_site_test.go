package sim

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// stallSiteA blocks the disks of site a while it leads every group. The follower's disk stalls first, so the leader
// knows that the voters with working disks are no majority.
func (s *stretched) stallSiteA() (resume func()) {
	leader, follower := s.zones["a"][0], s.zones["a"][1]
	for group := range uint32(3) {
		s.leads(s.t, group, leader)
	}
	resumeFollower := blockDisks(s.t, follower)
	time.Sleep(time.Second)
	resumeLeader := blockDisks(s.t, leader)
	return func() {
		resumeFollower()
		resumeLeader()
	}
}

func TestPromotedSiteReplacesStalledLeaders(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		s := stretch(t, o, "aabbw")
		s.queue("a", "before")
		time.Sleep(5 * time.Second)
		resume := s.stallSiteA()
		s.takesOver("b")
		for i := range 8 { // these sessions cover both shards
			s.queue("b", fmt.Sprint("during-", i))
		}
		s.collect("b", "before")
		resume()
		s.healthy("b")
		for i := range 8 {
			s.collect("a", fmt.Sprint("during-", i))
		}
	})
}

func TestStalledSiteWithoutAWitnessDisconnectsNoClient(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		s := stretch(t, o, "aabb")
		time.Sleep(5 * time.Second)
		devices := []*device{mustDialDevice(t, s.World, s.zones["a"][0], "a", "t"), mustDialDevice(t, s.World, s.zones["b"][0], "b", "t")}
		resume := s.stallSiteA()
		time.Sleep(8 * time.Second) // longer than a lease lasts without the control leader
		resume()
		time.Sleep(10 * time.Second)
		for _, d := range devices {
			if err := <-d.publish(t, "t"); err != nil {
				t.Error(err)
			}
		}
		s.requirePromotions(0)
	})
}

func TestSiteStatusReportsStalledDisks(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		s := stretch(t, o, "aabb")
		s.queue("a", "before")
		time.Sleep(5 * time.Second)
		var resumes []func()
		for i, want := range []string{view.SitesDegraded, view.SitesNoQuorum} {
			m := s.zones["a"][i]
			resumes = append(resumes, blockDisks(t, m))
			time.Sleep(10 * time.Second)
			st := s.node("b").SiteStatus(t.Context())
			if st.State != want || !strings.Contains(st.Detail, m.id) || st.Sites[0].Promotable || !st.Sites[1].Promotable {
				t.Errorf("with %d stalled disks, the status is %+v, want %s", i+1, st, want)
			}
			s.reports("b", want)
		}
		s.refused("b", "stalled")
		for _, resume := range resumes {
			resume()
		}
		s.healthy("b")
		s.requirePromotions(0)
		s.collect("b", "before")
	})
}

func TestStalledSiteIsNotPromoted(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		s := stretch(t, o, "aabb")
		s.queue("a", "before")
		time.Sleep(5 * time.Second)
		resume := blockDisks(t, s.zones["a"][1])
		time.Sleep(8 * time.Second)
		s.cutLink()
		time.Sleep(5 * time.Second)
		s.refused("a", "stalled")
		s.promote("b")
		s.collect("b", "before")
		resume()
		s.Hub.HealAll()
		s.healthy("b")
	})
}

// A node cannot finish stopping while its disk is stalled, so its cluster port stays open.
func TestPromotionWhileStalledNodesStop(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		s := stretch(t, o, "aabb")
		s.queue("a", "before")
		time.Sleep(5 * time.Second)
		resume := s.stallSiteA()
		time.Sleep(8 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		for _, m := range s.zones["a"] {
			n := s.running(m)
			s.wg.Go(func() { _ = n.Stop(ctx) })
		}
		time.Sleep(15 * time.Second)
		s.promote("b")
		s.collect("b", "before")
		s.queue("b", "during")
		resume()
		time.Sleep(10 * time.Second)
		s.Crash(false, 0, s.zones["a"]...)
		s.start("a")
		s.healthy("b")
		s.collect("a", "during")
	})
}
