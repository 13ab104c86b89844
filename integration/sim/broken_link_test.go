package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

func (w *World) readyNodes() (out []*machine) {
	for _, m := range w.nodes {
		if n := w.running(m); n != nil && !slices.ContainsFunc(n.ReadyChecks(), func(c view.Check) bool { return !c.OK }) {
			out = append(out, m)
		}
	}
	return out
}

// requireService requires that count nodes are ready, and that each of them serves new clients without delay.
func (w *World) requireService(t *testing.T, count int) {
	t.Helper()
	ready := w.readyNodes()
	if len(ready) != count {
		t.Fatalf("%d nodes are ready, want %d: %q", len(ready), count, w.running(w.nodes[0]).Status(t.Context()).Reasons)
	}
	for _, m := range ready {
		for i := range 6 {
			began := time.Now()
			id := fmt.Sprint(m.id, "-", i, "-", began.UnixMilli())
			d := mustDialDevice(t, w, m, id, id)
			if err := <-d.publish(t, id); err != nil || !d.receives(id, time.Second) || time.Since(began) > 200*time.Millisecond {
				t.Fatalf("%s served a client in %v: %v", m.id, time.Since(began), err)
			}
		}
	}
}

// withSpreadLeaders returns a cluster in which n1 leads the control group, and each node leads one shard.
func withSpreadLeaders(t *testing.T, o Options) *World {
	o.Shards = 3
	w := formedWithDefaults(t, o, nil)
	w.leads(t, 0, w.nodes[0])
	for i, m := range w.nodes {
		w.leads(t, uint32(i+1), m)
	}
	time.Sleep(5 * time.Second)
	return w
}

func TestBrokenLinkCostsOneNode(t *testing.T) {
	for name, c := range map[string]struct {
		a, b int
		both bool
	}{
		"between followers": {1, 2, true}, "one way": {2, 1, false},
		"to the control leader": {0, 2, true}, "from the control leader": {0, 2, false},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 1, func(t *testing.T, o Options) {
				w := withSpreadLeaders(t, o)
				stays := mustDialDevice(t, w, w.nodes[min(c.a, c.b)], "stays", "t")
				leaves := mustDialDevice(t, w, w.nodes[2], "leaves")
				for i := range 6 {
					mustDialDevice(t, w, w.nodes[0], fmt.Sprint("sink", i), "t")
				}
				restore := w.failLink(w.nodes[c.a], w.nodes[c.b], c.both)
				if gap := stays.longestGap(t, "t", 8*time.Second); gap > 4*time.Second {
					t.Errorf("acknowledgements paused for %v", gap)
				}
				if leaves.Err() == nil {
					t.Error("n3 has kept its client")
				}
				for range 3 {
					w.requireService(t, 2)
					time.Sleep(7 * time.Second)
				}
				want := fmt.Sprintf("the link between %s and n3 is down", w.nodes[min(c.a, c.b)].id)
				for _, m := range w.nodes {
					if s := w.running(m).Status(t.Context()); s.Healthy || !strings.Contains(fmt.Sprint(s.Reasons), want) {
						t.Errorf("health on %s: %q", m.id, s.Reasons)
					}
				}
				if alarms := w.running(w.nodes[2]).LocalStatus().Alarms; len(alarms) != 1 || alarms[0].Name != "link_down" {
					t.Errorf("the alarms of n3 are %v", alarms)
				}
				restore()
				time.Sleep(15 * time.Second)
				w.requireService(t, 3)
			})
		})
	}
}

func TestFailoverAutoOffOnlyReports(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		w := withSpreadLeaders(t, o)
		n := w.running(w.nodes[0])
		w.disableRemedies()
		w.failLink(w.nodes[1], w.nodes[2], true)
		time.Sleep(10 * time.Second)
		reasons := n.Status(t.Context()).Reasons
		if len(w.readyNodes()) != 3 || !slices.Contains(reasons, "the link between n2 and n3 is down") {
			t.Errorf("%d nodes are ready, and health says %q", len(w.readyNodes()), reasons)
		}
	})
}

// The clients are on n1, which reaches both ends of the link. Some of the shares have their shard's leader at one
// end, and the leader of their member's shard at the other.
func TestSharesPassALinkWithoutRemedy_I16(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		w := withSpreadLeaders(t, o)
		w.disableRemedies()
		var members []*device
		for i := range 24 {
			members = append(members, mustDialDevice(t, w, w.nodes[0], fmt.Sprint("member", i), fmt.Sprint("$share/g", i, "/t")))
		}
		w.failLink(w.nodes[1], w.nodes[2], true)
		if err := <-mustDialDevice(t, w, w.nodes[0], "p").publish(t, "t"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		for i, m := range members {
			if !m.receives("t", time.Millisecond) {
				t.Errorf("member %d has received nothing", i)
			}
		}
	})
}
