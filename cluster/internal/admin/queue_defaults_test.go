package admin_test

import (
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

func TestOnlyAnExplicitOptionMakesAQueueLossy(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		nodes, _ := clustertest.Form(t, 1, func(*cluster.Config) {})
		n := nodes[0]
		for _, step := range []struct {
			in             view.NewQueue
			refuses, keeps bool
		}{
			{view.NewQueue{Name: "safe", Filter: "t"}, true, true},
			{view.NewQueue{Name: "old", Filter: "t", Partitions: 2, RefuseQoS0: new(false), DeadLetterRejected: new(false)}, false, false},
			{view.NewQueue{Name: "old", Filter: "t"}, false, false}, // a repeated declaration changes nothing
			{view.NewQueue{Name: "half", Filter: "t", RefuseQoS0: new(false)}, false, true},
		} {
			q, err := n.DeclareQueue(t.Context(), step.in)
			if err != nil || q.Declared.RefuseQoS0 != step.refuses || q.Declared.DeadLetterRejected != step.keeps {
				t.Fatalf("%s: got %+v, %v", step.in.Name, q.Declared, err)
			}
		}
		time.Sleep(10 * time.Second)
		if hints := strings.Join(n.Status(t.Context()).Hints, "\n"); !strings.Contains(hints, `("half" on "t", "old" on "t")`) {
			t.Errorf("the hints are:\n%s", hints)
		}
	})
}
