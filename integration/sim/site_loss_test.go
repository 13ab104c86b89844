package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// The ways to lose a site. Clients reach every node that runs.
const (
	sitePowerLoss = "loss of power"
	siteIsolated  = "loss of all links"
	siteLinkCut   = "loss of the link between the sites only" // the witness hears both
)

// takeOverLimit bounds each wait for the surviving site.
const takeOverLimit = 30 * time.Second

func (r *siteRun) unsynced() int { return r.dice.IntN(2) * r.dice.IntN(101) }

// lose takes the site r.lost away.
func (r *siteRun) lose(how string) {
	r.hit(how)
	r.t.Logf("site %s is lost", r.lost)
	if how == sitePowerLoss {
		r.Crash(true, r.unsynced(), r.in(r.lost)...)
	} else {
		r.fault(how + " of site " + r.lost)
		r.eachLink(func(a, b string) {
			if how == siteIsolated || r.zone(b) != "w" {
				r.Hub.Cut(a, b)
				r.Hub.Cut(b, a)
			}
		})
	}
	r.lostAt = r.hist.now()
	for _, s := range r.sentinels {
		s.send(s.mc)
	}
}

// eachLink calls fn for each node of the lost site with each node outside it.
func (r *siteRun) eachLink(fn func(inside, outside string)) {
	for _, a := range r.in(r.lost) {
		for _, b := range r.nodes {
			if r.zone(b.id) != r.lost {
				fn(a.id, b.id)
			}
		}
	}
}

// bringBack undoes lose.
func (r *siteRun) bringBack() {
	for _, s := range r.sentinels {
		s.dismiss()
	}
	r.sentinels = nil
	if r.dice.IntN(2) == 0 { // otherwise the data that was in transit arrives now
		r.eachLink(r.Hub.Reset)
	}
	r.separate()
	r.Hub.HealAll()
	r.fault(healed)
	r.startAll(r.in(r.lost))
}

func (r *siteRun) startAll(ms []*machine) {
	for _, i := range r.dice.Perm(len(ms)) {
		time.Sleep(r.upTo(heartbeat))
		r.Start(ms[i])
	}
}

// console returns a node of the surviving site for the operator's next command.
func (r *siteRun) console() *cluster.Node {
	ms := r.staying(r.left())
	return r.running(ms[r.dice.IntN(len(ms))])
}

// awaitChoice waits until a cluster with a witness has promoted one of two sites that both run.
func (r *siteRun) awaitChoice() error {
	return r.until(takeOverLimit, func() error {
		switch clustertest.Promotions(r.running(r.in("w")[0]).Groups.View()).Last() {
		case "":
			return errors.New("the cluster has promoted no site")
		case r.lost:
			r.lost = r.left()
		}
		return nil
	})
}

// lostHalfOfControl reports whether the loss has hit the state of TestWitnessWhileAControlVoteMoves.
func (r *siteRun) lostHalfOfControl() bool {
	time.Sleep(survivorLag + slowestFsync) // the last entries arrive
	return r.hasWitness() && r.shows(func(_ *siteRun, n *cluster.Node) bool {
		voters := n.Groups.Group(0).Candidacy().Config
		left := slices.DeleteFunc(slices.Clone(voters), func(v quorum.Voter) bool { return r.zone(v.ID) == r.lost })
		return n.Cfg.Zone != r.lost && len(voters) == 6 && len(left) == 3
	})
}

// With a witness the control group counts plain majorities, and has 3+2+1 voters while a vote moves. It cannot elect a
// leader without the larger site then, so the status must say so and a promotion must refuse.
func TestWitnessWhileAControlVoteMoves(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		s := loseSiteAWhileAVoteMoves(t, o, "a")
		s.refused("b", "group 0")
		s.start("a")
		s.collect("a", "m")
	})
}

// A leader that survives needs no election, once it has appended its next configuration. That has 2+2+1 voters, of which
// a majority is left.
func TestSurvivingControlLeaderFinishesTheMoveOfAVote(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		s := loseSiteAWhileAVoteMoves(t, o, "b")
		s.takesOver("b")
		s.collect("b", "m")
	})
}

func loseSiteAWhileAVoteMoves(t *testing.T, o Options, leaderSite string) *stretched {
	t.Helper()
	s := stretch(t, o, "aaabbw")
	s.queue("a", "m")
	control := s.node("b").Groups.Group(0)
	voters := map[string][]*machine{}
	for site, nodes := range s.zones {
		for _, m := range nodes {
			if _, votes := control.Voters().Voter(m.id); votes {
				voters[site] = append(voters[site], m)
			}
		}
	}
	s.leads(t, 0, voters[leaderSite][0])
	old := voters["a"][1]
	s.move(old, leaving)
	s.wg.Go(func() { _, _ = s.node("b").RemoveNode(t.Context(), old.id, "", false) }) // the next wait checks its effect
	if err := s.until(readyLimit, func() error {
		if c := control.Voters(); len(c) != 6 {
			return fmt.Errorf("the voters are %v", c)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if st := s.node("b").SiteStatus(t.Context()); st.State == view.SitesProtected {
		t.Errorf("the status is %+v", st)
	}
	for leaderSite == "b" && len(s.running(voters["b"][0]).Groups.Group(0).Candidacy().Config) == 6 {
		time.Sleep(time.Millisecond)
	}
	s.Crash(true, 0, s.zones["a"]...)
	return s
}

// takeOver has the surviving site promoted, and checks that it serves and that the lost site does not. If the
// surviving site is known to be complete, a refusal is an error, and a cluster with a witness gets no command.
func (r *siteRun) takeOver(complete bool) error {
	if !complete || !r.hasWitness() {
		time.Sleep(time.Duration(r.dice.IntN(2)) * r.upTo(time.Second))
		n := r.console()
		var refusal *view.Refusal
		if st, err := n.PromoteSite(r.t.Context(), r.left(), false); !complete && errors.As(err, &refusal) {
			r.hit("a promotion without protection is refused")
			return nil
		} else if err != nil {
			return fmt.Errorf("%s does not promote site %s: %w; the status is %+v", n.ID(), r.left(), err, st)
		} else if !complete {
			r.hit("a promotion without protection succeeds")
		}
	}
	defer r.checkSilence()
	if err := r.until(takeOverLimit, r.serves); err != nil {
		return fmt.Errorf("site %s does not serve alone: %w; the status is %+v", r.left(), err, r.console().SiteStatus(r.t.Context()))
	}
	r.hit("a site serves alone")
	time.Sleep(r.upTo(time.Second))
	return nil
}

// serves returns nil if the nodes of the surviving site are ready, and one acknowledges a new client's message.
func (r *siteRun) serves() error {
	for _, m := range r.staying(r.left()) {
		if err := r.missing(m); err != nil {
			return err
		}
	}
	s, err := r.newSentinel(r.console().ID())
	if err != nil {
		return err
	}
	defer s.dismiss()
	s.send(s.mc)
	if s.settle(s.mc, after(askLimit)); !s.acked.Load() {
		return fmt.Errorf("%s does not acknowledge a message", s.node)
	}
	return nil
}

// checkSilence fails the run if the lost site has acknowledged a PUBLISH or a CONNECT that was sent after the loss.
func (r *siteRun) checkSilence() {
	for _, s := range r.sentinels {
		if r.zone(s.node) == r.lost && s.acked.Load() {
			r.Failf("I1: %s has acknowledged a message while its site was cut off", s.node)
		}
	}
	for _, e := range r.rec.Events() {
		if e.Kind == checker.Connect && e.T > r.lostAt && e.End != 0 && r.zone(e.Node) == r.lost {
			r.Failf("I1: %s has accepted %s while its site was cut off", e.Node, e.Client)
		}
	}
}

// awaitProtected waits, without any command, until all operations have finished and either site can be lost.
func (r *siteRun) awaitProtected() error {
	return r.until(readyLimit, func() error {
		time.Sleep(heartbeat)
		r.ops.settle()
		if err := r.ready(); err != nil {
			return fmt.Errorf("the sites are not protected: %w", err)
		}
		n := r.console()
		ops := n.Operations()
		if i := slices.IndexFunc(ops, func(op view.Operation) bool { return op.State == "running" }); i >= 0 {
			return fmt.Errorf("an operation does not finish: %+v", ops[i])
		}
		if st := n.SiteStatus(r.t.Context()); st.State != view.SitesProtected || st.Automatic != r.hasWitness() {
			return fmt.Errorf("the sites are not protected: %+v", st)
		}
		return nil
	})
}

// sentinel publishes one message of the workload at a known node, and never resends it.
type sentinel struct {
	*publisher
	mc    *mqttc.Client
	node  string
	acked atomic.Bool
}

func (r *siteRun) newSentinel(node string) (s *sentinel, err error) {
	name := fmt.Sprint("sentinel-", r.hist.now())
	s = &sentinel{publisher: r.newPublisher(name, topicName("q", 1, name), 1, 0), node: node}
	s.onPacket = func(conn int32, p mqtt.Packet) {
		if ack, ok := p.(*mqtt.Puback); ok && ack.Code < 0x80 {
			s.acked.Store(true)
		}
		s.packet(conn, p)
	}
	s.mc, err = s.dial(r.t.Context(), node)
	return s, err
}

func (s *sentinel) dismiss() {
	_ = s.mc.Close() // it never fails
	s.abandon()
}

// postSentinels connects a client to each node of both sites. They publish directly after the next loss.
func (r *siteRun) postSentinels() {
	for _, m := range slices.Concat(r.staying("a"), r.staying("b")) {
		if err := r.until(takeOverLimit, func() error {
			s, err := r.newSentinel(m.id)
			if err == nil {
				r.sentinels = append(r.sentinels, s)
			}
			return err
		}); err != nil {
			r.Failf("I27: %s accepts no client: %v", m.id, err)
		}
	}
}

// The site restarts when the control group has demoted the other one, but the shards have not. The repeated command
// must wait for a slow election.
func TestPromotionIsRepeatedAfterARestart(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		o.Shards = 4
		s := stretch(t, o, "aabb")
		s.queue("a", "m")
		s.Crash(true, 0, s.zones["a"]...)
		ctx, cancel := context.WithTimeout(t.Context(), readyLimit)
		n := s.node("b")
		s.wg.Go(func() { _, _ = n.PromoteSite(ctx, "b", false) }) // the crash interrupts it
		for n.Groups.Group(0).Voters().Stretched() && ctx.Err() == nil {
			time.Sleep(time.Millisecond)
		}
		cancel()
		s.Crash(true, 0, s.zones["b"]...)
		s.start("b")
		time.Sleep(heartbeat)
		s.wg.Go(func() {
			time.Sleep(1600 * time.Millisecond) // the command has waited for site a, and has the reports of both nodes
			s.Hub.Cut("n3", "n4")
			time.Sleep(6 * time.Second)
			s.Hub.HealAll()
		})
		s.promote("b")
		s.collect("b", "m")
		if h := clustertest.Promotions(s.node("b").Groups.View()); h.Next() != 1 {
			t.Errorf("the promotions are %q, want one", h)
		}
	})
}
