package sim

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// n1 cannot ask n2 about the shard, in which its own replica no longer receives entries.
func TestGuardsRefuseWithoutTheLeadersReply(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		o.Shards = 1
		w := formedWithDefaults(t, o, nil)
		w.leads(t, 0, w.nodes[0])
		n := w.running(w.nodes[0])
		w.disableRemedies()
		if _, err := n.ChangeSettings(t.Context(), map[string]string{"lease.lost_after": "1m"}, false); err != nil {
			t.Fatal(err)
		}
		w.leads(t, 1, w.nodes[1])
		time.Sleep(2 * time.Second)
		w.failLink(w.nodes[0], w.nodes[1], true)
		time.Sleep(5 * time.Second)
		_, removal := n.RemoveNode(t.Context(), "n3", "", true)
		_, drain := n.DrainNode(t.Context(), "n3", 0, true)
		for what, err := range map[string]error{"removal": removal, "drain": drain} {
			if r, ok := errors.AsType[*view.Refusal](err); !ok || r.Code != view.CodeQuorumAtRisk {
				t.Errorf("the %s returned %v", what, err)
			}
		}
	})
}

// A spare node does not make up for the missing reply.
func TestRemovalWithASpareNeedsTheLeadersReply(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		o.Nodes, o.Shards = 4, 1
		w := formedWithDefaults(t, o, nil)
		var replicas []*machine
		for _, m := range w.nodes {
			if slices.Contains(w.running(m).Groups.View().Placement[1], m.id) {
				replicas = append(replicas, m)
			}
		}
		w.leads(t, 0, replicas[0])
		n := w.running(replicas[0])
		w.disableRemedies()
		if _, err := n.ChangeSettings(t.Context(), map[string]string{"lease.lost_after": "1m"}, false); err != nil {
			t.Fatal(err)
		}
		w.leads(t, 1, replicas[1])
		time.Sleep(2 * time.Second)
		w.failLink(replicas[0], replicas[1], true)
		time.Sleep(5 * time.Second)
		_, err := n.RemoveNode(t.Context(), replicas[2].id, "", true)
		if r, ok := errors.AsType[*view.Refusal](err); !ok || r.Code != view.CodeQuorumAtRisk {
			t.Errorf("the removal returned %v", err)
		}
	})
}

func TestGuardsWaitForTheSuccessorOfADeadLeader(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		w := withSpreadLeaders(t, o)
		w.Crash(true, 0, w.nodes[2])
		if _, err := w.running(w.nodes[0]).RemoveNode(t.Context(), "n3", "", false); err != nil {
			t.Fatal(err)
		}
		w.awaitVoters(t, 30*time.Second, "n1", "n2")
	})
}

// n3 would otherwise fill its disk and exit, which would cost the quorum.
func TestQuorumThatNeedsADiskReserveHoldsPublishes(t *testing.T) {
	for name, fail := range map[string]func(*testing.T, *World) func(){
		"stalled disk": func(t *testing.T, w *World) func() { return blockDisks(t, w.nodes[1]) },
		"broken link":  func(_ *testing.T, w *World) func() { return w.failLink(w.nodes[0], w.nodes[1], true) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 1, func(t *testing.T, o Options) {
				w := withFreeSpace(t, o, "n3", testFreeMin/5)
				w.requireService(t, 2)
				repair := fail(t, w)
				time.Sleep(20 * time.Second)
				d := mustDialDevice(t, w, w.readyNodes()[0], "d", "t")
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				if ack, err := d.Publish(ctx, &mqtt.Publish{Topic: []byte("t"), QoS: 1}); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("the publish returned %v, %v, want it to wait", ack, err)
				}
				repair()
				time.Sleep(time.Minute)
				w.requireService(t, 2)
			})
		})
	}
}

// The reports of n2 reach n1 only by way of n3. Each of n2 and n3 has a view in which the other is down.
func TestNodesWithoutLeasesResumeTheirReports(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		w := withFreeSpace(t, o, "n3", testFreeMin/2)
		w.failLink(w.nodes[0], w.nodes[1], true)
		time.Sleep(15 * time.Second)
		restore := w.failLink(w.nodes[1], w.nodes[2], true)
		time.Sleep(15 * time.Second)
		restore()
		time.Sleep(20 * time.Second)
		if reports := w.running(w.nodes[0]).Fitness().Reports; reports["n2"] == nil {
			t.Error("n1 has no report of n2")
		}
		w.requireService(t, 1)
	})
}

func TestDrainFinishesWhenTheNodeReachesTheControlLeaderAgain(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		w := withSpreadLeaders(t, o)
		n := w.running(w.nodes[0])
		restore := w.failLink(w.nodes[0], w.nodes[2], true)
		time.Sleep(10 * time.Second)
		if _, err := n.DrainNode(t.Context(), "n3", 0, false); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		restore()
		time.Sleep(30 * time.Second)
		w.requireService(t, 2)
		if status := n.Groups.View().Nodes["n3"].Status(); status != "drained" {
			t.Errorf("n3 is %s", status)
		}
	})
}
