package sim

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
)

const (
	// phaseLimit bounds the wait for a phase. A run that misses its phase has the fault afterwards.
	phaseLimit = 15 * time.Second
	// survivorLag is longer than a commit, and than the delay of any other link.
	survivorLag = 80 * time.Millisecond
	// coveringSeeds is the number of seeds from which a run must hit every phase.
	coveringSeeds = 200
)

// TestSiteSeeds plays seeds in which either of two sites is lost at a step of a move, a split, a promotion or the other
// site's return. The variables of TestSeeds say which and how many.
func TestSiteSeeds(t *testing.T) {
	var mu sync.Mutex
	hits := map[string]int{}
	for _, p := range slices.Concat(lossPhases(), promotionPhases(), returnPhases()) {
		hits[p.name] = 0
	}
	seeds := newSeedRun(t, 5)
	seeds.all(t, func(t *testing.T, o Options) *checker.Report {
		r := newSiteRun(t, o)
		r.run()
		mu.Lock()
		for _, name := range r.hits {
			hits[name]++
		}
		mu.Unlock()
		return report(t, r.World)
	})
	for _, name := range slices.Sorted(maps.Keys(hits)) {
		if seeds.count > seedsDefault {
			fmt.Fprintf(os.Stderr, "%6d %s\n", hits[name], name)
		}
		if seeds.done >= coveringSeeds && hits[name] == 0 {
			t.Errorf("no seed has hit the phase %q", name)
		}
	}
}

// siteRun is one seed of TestSiteSeeds.
type siteRun struct {
	*World
	t    *testing.T
	dice *rand.Rand
	ops  *operators
	// layout has a letter for each node: a and b are stores of those sites, A and B gateways, and w is the witness.
	layout string
	// distance is the least delay between two zones.
	distance time.Duration
	first    sitePhase
	hits     []string

	// lost is the site that was lost last, at the time lostAt of the history.
	lost      string
	lostAt    int64
	sentinels []*sentinel
}

func newSiteRun(t *testing.T, o Options) *siteRun {
	phases := lossPhases()
	// The stride gives a few consecutive seeds both moves and splits. It shares no factor with the number of phases.
	r := &siteRun{t: t, dice: rand.New(rand.NewPCG(o.Seed, 0x517e)), first: phases[o.Seed*7%uint64(len(phases))]}
	r.layout, o.Shards = r.oneOf("aabb", "aabb", "aabb", "aabb", "aabbb", "aaabbb"), 2
	if strings.HasPrefix(r.first.name, "move") {
		r.layout, o.Shards = r.oneOf("aaabb", "aabbb", "aaabbb"), 1+r.dice.IntN(2)
	} else if strings.HasPrefix(r.first.name, "split") {
		o.Shards = 1
	}
	r.layout += r.oneOf("", "", "w")
	if r.dice.IntN(6) == 0 {
		r.layout += r.oneOf("A", "B")
	}
	o.Nodes, o.Replicas, o.UnevenDisks = len(r.layout), 4, r.dice.IntN(2) == 0
	o.mix = mix{pace: 400 * time.Millisecond, streams: r.dice.IntN(8) == 0}
	if r.dice.IntN(4) == 0 { // the old site then needs a snapshot
		o.SnapshotAfter = 32 << 10
	}
	o.Configure = func(c *cluster.Config) {
		switch c.Zone = r.zone(c.NodeID); r.layout[c.NodeID[1]-'1'] {
		case 'w':
			c.Roles = []string{cluster.RoleWitness}
		case 'A', 'B':
			c.Roles = []string{cluster.RoleGateway}
		}
	}
	r.World = NewWorld(t, o)
	r.ops, r.distance = newOperators(r.World, time.Time{}), 2*time.Millisecond+r.upTo(10*time.Millisecond)
	t.Logf("seed %d: nodes %s, %d shards, %v apart, streams: %v", o.Seed, r.layout, o.Shards, r.distance, o.mix.streams)
	return r
}

func (r *siteRun) oneOf(choices ...string) string { return choices[r.dice.IntN(len(choices))] }

func (r *siteRun) upTo(d time.Duration) time.Duration { return time.Duration(r.dice.Int64N(int64(d))) }

func (r *siteRun) zone(node string) string { return strings.ToLower(string(r.layout[node[1]-'1'])) }

func (r *siteRun) hasWitness() bool { return strings.Contains(r.layout, "w") }

// left is the site that was not lost last.
func (r *siteRun) left() string { return strings.Trim("ab", r.lost) }

// in returns the members in a zone.
func (r *siteRun) in(zone string) []*machine {
	return slices.DeleteFunc(r.members(), func(m *machine) bool { return r.zone(m.id) != zone })
}

// staying is like in, without a node that is being removed.
func (r *siteRun) staying(zone string) []*machine {
	return slices.DeleteFunc(r.in(zone), func(m *machine) bool { return r.at(m) != member })
}

// hit counts a phase or an outcome.
func (r *siteRun) hit(name string) {
	r.t.Helper()
	r.hits = append(r.hits, name)
	r.t.Logf("at %v: %s", time.Since(r.hist.start).Round(time.Millisecond), name)
	r.opt.Log.Info("PHASE " + name)
}

func (r *siteRun) run() {
	r.lost = r.oneOf("a", "b")
	err := r.form()
	if err == nil {
		r.changeSetting("sites", "a,b")
		err = r.awaitProtected()
	}
	if err != nil {
		r.Failf("the cluster does not form: %v", err)
		r.Close(false)
		return
	}
	r.separate()
	l := NewWorkload(r.World)
	r.startStreams()
	l.Start()
	if err := r.loseSites(); err != nil {
		r.Failf("I27: %v", err)
	}
	r.bringBack()
	if err := r.awaitProtected(); err != nil {
		r.Failf("I27: %v", err)
	}
	r.t.Logf("at %v: protected", time.Since(r.hist.start).Round(time.Millisecond))
	r.finish(l)
}

// separate gives each link between zones its own delay, so that the logs within a site differ at any moment.
func (r *siteRun) separate() {
	for _, a := range r.nodes {
		for _, b := range r.nodes {
			if r.zone(a.id) != r.zone(b.id) {
				r.Hub.SetDelay(a.id, b.id, r.distance+r.upTo(2*r.distance), linkDelay)
			}
		}
	}
}

// delaySurvivor lets one node of the surviving site lag until the loss, so that it lacks committed entries.
func (r *siteRun) delaySurvivor() {
	m := r.in(r.left())[r.dice.IntN(2)]
	r.fault("the links to "+m.id+" are slow", m.id)
	r.hit("a survivor lags")
	for _, from := range r.in(r.lost) {
		r.Hub.SetDelay(from.id, m.id, survivorLag, linkDelay)
	}
}

// loseSites plays the faults of a run. A site may still be away afterwards.
func (r *siteRun) loseSites() error {
	r.postSentinels()
	if r.dice.IntN(2) == 0 {
		r.delaySurvivor()
	}
	time.Sleep(300*time.Millisecond + r.upTo(500*time.Millisecond))
	how := r.oneOf(sitePowerLoss, siteIsolated)
	if r.hasWitness() && r.dice.IntN(3) == 0 {
		how = siteLinkCut
	}
	if err := r.loseInPhase(how); err != nil {
		return err
	}
	if how == siteLinkCut {
		if err := r.awaitChoice(); err != nil {
			return err
		}
	} else if r.lostHalfOfControl() {
		r.hit("three of six control voters are lost")
		return r.takeOver(false)
	} else if r.dice.IntN(2) == 0 && r.interruptPromotion() {
		return nil
	}
	if err := r.takeOver(true); err != nil || r.dice.IntN(2) == 0 {
		return err
	}
	return r.loseDuringReturn()
}

// loseInPhase begins the operation of the first phase, and loses a site when the phase is reached.
func (r *siteRun) loseInPhase(how string) error {
	operation, step, _ := strings.Cut(r.first.name, " ")
	if operation == "idle" {
		r.hit(r.first.name)
		r.lose(how)
		return nil
	}
	request := func(ctx context.Context, n *cluster.Node) error {
		_, err := n.Grow(ctx, 2, view.SplitOptions{})
		return err
	}
	if operation == "move" {
		request = r.removal()
	}
	reached, lost := make(chan struct{}), make(chan struct{})
	announce := sync.OnceFunc(func() { close(reached) })
	defer close(lost)
	r.splits.at(func(got string) {
		if got == step {
			announce()
			<-lost // the node does not go on before the loss
		}
	})
	r.wg.Go(func() { // a phase may come before the answer
		for ops := newOperators(r.World, time.Time{}); !isClosed(lost) && ops.ask(operation, "", request) != nil; {
			time.Sleep(heartbeat)
		}
	})
	if r.first.shown != nil {
		r.reach(r.first, r.distance, after(phaseLimit))
		r.hesitate()
	} else {
		select {
		case <-reached:
			r.hit(r.first.name)
		case <-time.After(phaseLimit):
			return fmt.Errorf("no split has reached the step %q", step)
		}
	}
	r.lose(how)
	return nil
}

// hesitate sometimes lets an entry that a leader has just appended reach some followers, or be committed.
func (r *siteRun) hesitate() {
	if r.dice.IntN(3) > 0 {
		time.Sleep(r.upTo(4 * r.distance))
	}
}

// removal returns the request to remove a voter from a site with three stores, which moves its replicas.
func (r *siteRun) removal() func(context.Context, *cluster.Node) error {
	groups := r.running(r.nodes[0]).Groups
	voters := slices.DeleteFunc(r.members(), func(m *machine) bool {
		_, votes := groups.Group(0).Voters().Voter(m.id)
		if !strings.Contains(r.first.name, "control") {
			votes = slices.Contains(groups.View().Placement[1], m.id)
		}
		return !votes || strings.Count(r.layout, r.zone(m.id)) < 3
	})
	m := voters[r.dice.IntN(len(voters))]
	r.t.Logf("%s is removed", m.id)
	r.ops.begin()
	r.move(m, leaving)
	return func(ctx context.Context, n *cluster.Node) error {
		_, err := n.RemoveNode(ctx, m.id, "", false)
		return err
	}
}

// interruptPromotion restarts surviving nodes at a step of the promotion. Sometimes it brings the lost site back
// instead, and reports that.
func (r *siteRun) interruptPromotion() (returned bool) {
	ctx, cancel := context.WithTimeout(r.t.Context(), phaseLimit)
	var command sync.WaitGroup
	defer command.Wait()
	defer cancel()
	if n, site := r.console(), r.left(); !r.hasWitness() {
		command.Go(func() {
			defer cancel()
			_, _ = n.PromoteSite(ctx, site, false) // takeOver repeats it, and checks the result
		})
	}
	r.reach(r.draw(promotionPhases()), time.Millisecond, ctx.Done())
	victims := r.in(r.left())
	switch r.dice.IntN(5) {
	case 0:
		r.hit("then the lost site returns")
		r.bringBack()
		return true
	case 1, 2:
		victims = append(victims, r.in("w")...)
		victims = victims[r.dice.IntN(len(victims)):][:1]
		r.hit("then one survivor restarts")
	default:
		r.hit("then the surviving site restarts")
	}
	cancel()
	r.Crash(r.dice.IntN(2) == 0, r.unsynced(), victims...)
	r.startAll(victims)
	time.Sleep(heartbeat)
	return false
}

// loseDuringReturn brings the old site back, and loses a site at a step of that: mostly the one that has served alone.
func (r *siteRun) loseDuringReturn() error {
	r.bringBack()
	p, phases := r.draw(returnPhases()), returnPhases()
	if p.shown == nil {
		if err := r.awaitProtected(); err != nil {
			return err
		}
		r.hit(p.name)
		r.postSentinels()
	} else {
		r.reach(p, r.distance, after(phaseLimit))
		r.hesitate()
	}
	// Nothing can protect an operator who promotes a site that has not heard of the other's promotion.
	again := r.dice.IntN(4) == 0 || !r.shows(phases[0].shown)
	if again {
		r.hit("then the same site is lost")
	} else {
		r.hit("then the other site is lost")
		r.lost = r.left()
	}
	r.lose(r.oneOf(sitePowerLoss, siteIsolated))
	return r.takeOver(again || p.shown == nil)
}
