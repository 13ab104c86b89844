package offline_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/offline"
)

// sites is a cluster whose nodes are named by the digits of their IDs: "34" means n3 and n4.
type sites struct {
	t     *testing.T
	nodes map[rune]*cluster.Node
	cfgs  map[rune]cluster.Config
}

// formSites starts a node for each letter of zones, where w is the witness, and queues a message for each session.
func formSites(t *testing.T, zones string) *sites {
	s := &sites{t: t, nodes: map[rune]*cluster.Node{}, cfgs: map[rune]cluster.Config{}}
	nodes, cfgs := clustertest.Form(t, len(zones), func(c *cluster.Config) {
		c.Settings.Shards, c.Settings.Replicas, c.Drain.LBDelay = 2, 4, 0
		c.Membership.StableFor = 200 * time.Millisecond
		if c.Zone = string(zones[c.NodeID[1]-'1']); c.Zone == "w" {
			c.Roles = []string{local.RoleWitness}
		}
	})
	for i, id := range "12345"[:len(zones)] {
		s.nodes[id], s.cfgs[id] = nodes[i], cfgs[i]
	}
	s.retry("the setting", func() error {
		_, err := nodes[0].ChangeSettings(t.Context(), map[string]string{"sites": "a,b"}, false)
		return err
	})
	s.await('1', view.SitesProtected)
	for i := range sessions {
		c := clustertest.Dial(t, nodes[0], fmt.Sprint("device-", i), false, nil)
		clustertest.Subscribe(t, c, "news", 1)
		must(t, c.Disconnect(t.Context(), 0))
	}
	publish(t, nodes[0], "queued")
	time.Sleep(time.Second) // of simulated time, in which every replica stores it
	return s
}

func (s *sites) retry(what string, try func() error) {
	s.t.Helper()
	clustertest.WaitFor(s.t, 3*time.Minute, what, func() string {
		if err := try(); err != nil {
			time.Sleep(500 * time.Millisecond)
			return err.Error()
		}
		return ""
	})
}

func (s *sites) await(id rune, state string) {
	s.t.Helper()
	s.retry(state, func() error {
		if st := s.nodes[id].SiteStatus(s.t.Context()); st.State != state {
			return fmt.Errorf("%+v", st)
		}
		return nil
	})
}

func (s *sites) kill(ids string) {
	for _, id := range ids {
		s.nodes[id].Kill()
	}
}

func (s *sites) start(ids string) {
	for _, id := range ids {
		s.nodes[id] = clustertest.Start(s.t, s.cfgs[id])
		s.t.Cleanup(s.nodes[id].Kill)
	}
}

func (s *sites) promote(id rune) {
	s.t.Helper()
	s.retry("the promotion", func() error {
		_, err := s.nodes[id].PromoteSite(s.t.Context(), s.cfgs[id].Zone, false)
		return err
	})
}

// refill joins an empty node to n3 for each letter of zones, and expects a protected cluster with every session.
func (s *sites) refill(zones string) {
	s.t.Helper()
	for i, id := range "678"[:len(zones)] {
		cfg := clustertest.MemberConfig(s.t, "n"+string(id), s.nodes['3'])
		cfg.Zone = zones[i : i+1]
		s.cfgs[id] = cfg
		s.start(string(id))
	}
	s.await('3', view.SitesProtected)
	clustertest.WaitReady(s.t, s.nodes['3'])
	if n := resumeSessions(s.t, s.nodes['3']); n != sessions {
		s.t.Errorf("%d of %d sessions were resumed", n, sessions)
	}
}

// plan plans a recovery and releases the directories.
func (s *sites) plan(ids string, want error) *offline.Recovery {
	s.t.Helper()
	opt := offline.RecoverOptions{Network: clustertest.Network(s.t)}
	for _, id := range ids {
		opt.DataDirs = append(opt.DataDirs, s.cfgs[id].DataDir)
	}
	r, err := offline.PlanRecover(s.t.Context(), opt)
	if !errors.Is(err, want) {
		s.t.Fatalf("recover %s: got %v, want %v", ids, err, want)
	} else if err == nil {
		must(s.t, r.Close())
	}
	return r
}

func (s *sites) recoverAndStart(ids string) {
	s.t.Helper()
	r := s.plan(ids, nil)
	if strings.Contains(fmt.Sprint(r.Plan.Warnings), "promote") {
		s.t.Errorf("half a site is advised to promote: %q", r.Plan.Warnings)
	}
	must(s.t, r.Apply(s.t.Context()))
	s.start(ids)
	clustertest.WaitReady(s.t, s.nodes['3'])
}

func TestRecoverHalfASite(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := formSites(t, "aabb")
		s.kill("1234")
		s.plan("234", offline.ErrRecoverNeedless)
		if p := s.plan("34", nil).Plan; p.PromotableSite != "b" {
			t.Errorf("the plan for a whole site is %+v", p)
		}
		in, err := offline.Inspect(s.cfgs['3'].DataDir, nil)
		must(t, err)
		replica, err := in.Replica(1)
		if must(t, errors.Join(err, in.Close())); replica.Members[0].Site == "" {
			t.Errorf("the members are %+v", replica.Members)
		}
		s.recoverAndStart("3")
		s.refill("aab")
		s.kill("38")
		s.promote('6')
		s.plan("13", local.ErrIdentity)
	})
}

func TestRecoverHalfAPromotedSite(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := formSites(t, "aabb")
		s.kill("12")
		s.promote('3')
		s.kill("34")
		s.plan("34", offline.ErrRecoverNeedless)
		s.recoverAndStart("3")
		s.refill("aab")
		s.kill("38")
		s.promote('6')
	})
}

func TestRecoverWithAWitness(t *testing.T) {
	for _, survivors := range []string{"3", "53"} {
		clustertest.SimulateSubtest(t, survivors, func(t *testing.T) {
			s := formSites(t, "aabbw")
			s.kill("12345")
			s.plan("5", local.ErrIdentity)
			for _, ids := range []string{"34", "345"} {
				if w := s.plan(ids, nil).Plan.Warnings; !strings.Contains(fmt.Sprint(w), "flotilla site promote b") {
					t.Errorf("the warnings for %s are %q", ids, w)
				}
			}
			s.recoverAndStart(survivors)
			s.refill("aab")
		})
	}
}

func TestRecoveredSiteDoesNotDependOnTheWitness(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := formSites(t, "aabbw")
		s.kill("12")
		s.await('3', view.SitesAlone)
		time.Sleep(5 * time.Second)
		s.kill("345")
		r := s.plan("125", nil)
		if w := fmt.Sprint(r.Plan.Warnings); strings.Contains(w, "WITHOUT LOSS") || !strings.Contains(w, "site b was promoted") {
			t.Errorf("the warnings are %s", w)
		}
		must(t, r.Apply(t.Context()))
		s.start("125")
		clustertest.WaitReady(t, s.nodes['1'], s.nodes['2'])
		time.Sleep(20 * time.Second)
		s.kill("5")
		time.Sleep(15 * time.Second)
		if n := resumeSessions(t, s.nodes['1']); n != sessions {
			t.Errorf("%d of %d sessions were resumed", n, sessions)
		}
	})
}

func TestOldNodesStopAlthoughTheyServe_I26(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := formSites(t, "aabb")
		s.kill("1234")
		must(t, s.plan("3", nil).Apply(t.Context()))
		for _, id := range "124" {
			cfg := s.cfgs[id]
			cfg.Fatal = func(error) {}
			s.cfgs[id] = cfg
		}
		s.start("124")
		clustertest.WaitReady(t, s.nodes['1'], s.nodes['2'], s.nodes['4'])
		s.start("3")
		time.Sleep(15 * time.Second)
		if st := s.nodes['3'].Status(t.Context()); !strings.Contains(fmt.Sprint(st.Reasons), "node n1 has returned") {
			t.Errorf("the recovered node reports %q", st.Reasons)
		}
		s.kill("1234")
		for _, id := range "124" {
			if _, err := cluster.Start(t.Context(), s.cfgs[id]); !errors.Is(err, local.ErrIdentity) {
				t.Fatalf("n%c starts again: %v", id, err)
			}
			s.plan(string(id), local.ErrIdentity)
			must(t, os.Remove(filepath.Join(s.cfgs[id].DataDir, "stopped-by-recovery")))
		}
		s.start("124")
		clustertest.WaitReady(t, s.nodes['1'], s.nodes['2'], s.nodes['4'])
		if n := resumeSessions(t, s.nodes['1']); n != sessions {
			t.Errorf("the old cluster has %d of %d sessions", n, sessions)
		}
	})
}

func TestPromotedSitesAreNotRecoveredTogether(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := formSites(t, "aabb")
		s.kill("34")
		s.promote('1')
		s.kill("12")
		s.start("34")
		s.promote('3')
		s.kill("34")
		s.plan("13", local.ErrIdentity)
	})
}
