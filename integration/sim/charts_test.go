package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// TestChartsKeepTheirPast kills a gateway and a node, and then restarts all nodes.
func TestChartsKeepTheirPast(t *testing.T) {
	bubble(t, 330, func(t *testing.T, o Options) {
		p := newPool(t, o)
		for _, m := range p.nodes {
			m.skew.Store(0) // samples are aligned by wall clock
		}
		g, last := p.start("gateway")[0], p.nodes[len(p.nodes)-1]
		p.device(g)
		if err := <-mustDialDevice(t, p.World, last, "meter").publish(t, "data"); err != nil {
			t.Fatal(err)
		}
		chart := func(node string) []view.HistoryPoint {
			q := view.HistoryQuery{Span: 10 * time.Minute, Step: 10 * time.Second, Node: node}
			h, err := p.store().History.History(t.Context(), q)
			if err != nil {
				t.Fatalf("the chart of %q: %v", node, err)
			}
			return h.Points
		}
		p.await("a step with both clients", time.Minute, func() error {
			if points := chart(""); len(points) == 0 || points[len(points)-1].Clients != 2 {
				return fmt.Errorf("the chart is %+v", points)
			}
			return nil
		})
		before := map[string][]view.HistoryPoint{"": chart(""), g.ID(): chart(g.ID()), last.id: chart(last.id)}
		unchanged := func(when string) {
			for node, want := range before {
				got := chart(node)
				if diff := cmp.Diff(want, got[:min(len(got), len(want))]); diff != "" || len(want) == 0 {
					t.Errorf("%s, the chart of %q differs: %s", when, node, diff)
				}
			}
		}
		p.kill(g)
		p.Crash(false, 0, last)
		unchanged("after two deaths")
		for _, m := range p.nodes[:len(p.nodes)-1] {
			p.Stop(m) // a simulated crash would also drop what the kernel has not written yet
		}
		for _, m := range p.nodes {
			p.Start(m)
		}
		if err := p.WaitReady(); err != nil {
			t.Fatal(err)
		}
		unchanged("after a restart of all nodes")
	})
}
