package fitness

import (
	"math/rand/v2"
	"testing"
	"time"
)

func slow(a, b string, delay time.Duration) fault {
	return link(a, Link{Peer: b, Delay: delay, Previous: delay})
}

func trailing(leader, node string, age time.Duration) fault {
	return func(r map[string]*Report) {
		r[leader].Lags = append(r[leader].Lags, Lag{Node: node, Age: age, Advancing: true})
	}
}

func TestOnlyANodeThatCannotServeLosesItsClients(t *testing.T) {
	const ms, s = time.Millisecond, time.Second
	busy := func(r map[string]*Report) {
		for id := range r {
			late(id, true)(r)
		}
	}
	for name, c := range map[string]struct {
		faults []fault
		want   string
	}{
		"a longer route":           {[]fault{slow("n1", "n3", 180*ms), slow("n2", "n3", 180*ms)}, "n3 not_ready link_slow;"},
		"a much longer route":      {[]fault{slow("n1", "n3", 1200*ms)}, "n3 not_ready link_slow;"},
		"an unusable route":        {[]fault{slow("n1", "n3", 5*s)}, "n3 out_of_service link_down;"},
		"a route the quorum needs": {[]fault{slow("n1", "n3", 500*ms), dead("n2")}, ""},
		"one throttled node":       {[]fault{late("n3", false), slow("n1", "n3", 500*ms)}, "n3 not_ready cpu_starved;"},
		"two throttled nodes":      {[]fault{late("n1", false), late("n3", false), slow("n1", "n3", 500*ms)}, ""},
		"fsyncs of a busy node":    {[]fault{late("n3", true), fsync("n3", 200*ms)}, ""},
		"its slow disk":            {[]fault{late("n3", true), fsync("n3", s)}, "n3 not_ready disk_slow;"},
		"a trailing replica":       {[]fault{late("n3", true), trailing("n1", "n3", 20*s)}, "n3 not_ready replica_lag;"},
		"busy, trailing replica":   {[]fault{busy, trailing("n1", "n3", 20*s)}, ""},
		"busy, a minute behind":    {[]fault{busy, trailing("n1", "n3", 60*s)}, "n3 out_of_service replica_lag;"},
		"busy, stuck replica":      {[]fault{busy, lag("n1", "n3", 10*s)}, "n3 out_of_service replica_lag;"},
		"busy, late replies":       {[]fault{busy, link("n1", Link{Peer: "n3", Delay: 1500 * ms})}, ""},
		"busy, broken link":        {[]fault{busy, cut("n1", "n3")}, "n3 out_of_service link_down;"},
		"busy, stalled disk":       {[]fault{busy, fsync("n3", 60*s)}, "n3 out_of_service disk_stalled;"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(3, 0)
			w.run(time.Minute, c.faults...)
			w.expect(t, c.want)
		})
	}
}

func TestShortSilencesOfASlowLinkDisconnectNobody(t *testing.T) {
	w := newWorld(3, 0)
	for range 5 {
		w.run(20*time.Second, slow("n1", "n3", 2*SlowLink))
		w.run(time.Second, cut("n1", "n3"))
	}
	if w.expect(t, "n3 not_ready link_slow;"); w.changes != 1 {
		t.Errorf("the level changed %d times, want 1", w.changes)
	}
}

func TestALinkThatIsSilentHalfOfTheTimeIsDown(t *testing.T) {
	w := newWorld(3, 0)
	for range 3 {
		for wait := Interval; wait <= 2*time.Second; wait += Interval {
			w.run(Interval, link("n1", Link{Peer: "n3", Delay: wait}))
		}
		w.run(2 * time.Second)
	}
	if w.expect(t, "n3 out_of_service link_down;"); len(w.results["n1"].Symptoms) != 1 {
		t.Errorf("the symptoms are %v", w.results["n1"].Symptoms)
	}
}

// Each node has a run queue of its own length, which delays its fsyncs, probes and replicas.
func TestUnevenOverloadChangesNoVerdict(t *testing.T) {
	for seed := range uint64(10) {
		rng, w := rand.New(rand.NewPCG(seed, 2)), newWorld(3, 0)
		means := map[string]time.Duration{}
		for _, id := range w.nodes {
			means[id] = lateTimer << rng.IntN(5)
		}
		wait := func(id string) time.Duration { return time.Duration(rng.ExpFloat64() * float64(means[id])) }
		faults := []fault{trailing("n1", "n2", 15*time.Second), func(r map[string]*Report) {
			for i, id := range w.nodes {
				peer := w.nodes[(i+1)%len(w.nodes)]
				r[id].Working, r[id].Scheduling, r[id].Fsync = true, Latency{wait(id), means[id]}, Latency{wait(id), means[id]}
				r[id].Links = []Link{{Peer: peer, Delay: SlowLink + 2*wait(id) + 2*wait(peer)}}
			}
		}}
		w.run(time.Minute, faults...)
		if w.run(time.Minute, append(faults, dead("n3"))...); w.changes != 0 {
			t.Errorf("seed %d: the verdicts changed %d times: %s", seed, w.changes, w.unfit())
		}
	}
}
