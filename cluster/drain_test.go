package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
)

// TestUndrainHasTheLastWord: reports that a node is empty, on their way while an operator undrains it, do not
// drain it again.
func TestUndrainHasTheLastWord(t *testing.T) {
	t.Parallel()
	n1 := clustertest.Start(t, clustertest.MemberConfig(t, "n1"))
	defer clustertest.Stop(t, n1)
	clustertest.WaitReady(t, n1)
	n2 := clustertest.Start(t, clustertest.MemberConfig(t, "n2", n1))
	defer clustertest.Stop(t, n2)
	clustertest.WaitReady(t, n2)
	clustertest.WaitPlaced(t, n1, 2)

	ctx, cancel := context.WithCancel(t.Context())
	var reports sync.WaitGroup
	defer reports.Wait()
	defer cancel()
	for range 4 {
		reports.Go(func() {
			for ctx.Err() == nil {
				_ = n1.ReportDrained(ctx, "n2")
			}
		})
	}
	for range 30 {
		if _, err := n1.DrainNode(ctx, "n2", 0, false); err != nil {
			t.Fatal(err)
		}
		if err := n1.UndrainNode(ctx, "n2"); err != nil {
			t.Fatal(err)
		}
		_ = n1.ReportDrained(ctx, "n2") // is behind all that was under way
		if is := clustertest.StateOf(n1, "n2"); is != "ready" {
			t.Fatalf("n2 is %s after it was undrained", is)
		}
	}
}

// TestUndrainedWhileItStops: a drained node is stopped, and undrained before its last client is gone, as for
// its next start. It lets nobody in again: clients that came back would keep it from its end.
func TestUndrainedWhileItStops(t *testing.T) {
	t.Parallel()
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.Shards, cfg.Drain.Rate = 1, 1
	n := clustertest.Start(t, cfg)
	clustertest.WaitReady(t, n)
	for i := range 10 { // one a second goes
		clustertest.Dial(t, n, fmt.Sprint("c", i), true, nil)
	}
	ctx, cancel := context.WithCancel(t.Context())
	over := make(chan struct{})
	go func() {
		defer close(over)
		_ = n.Stop(ctx)
	}()
	defer func() { cancel(); <-over }()
	refused := func() error {
		c, err := clustertest.Connect(t.Context(), t, mqttc.Options{URL: "mqtt://" + n.Addrs().MQTT, ClientID: "late", Clean: true})
		if err == nil {
			c.Abort()
		}
		return err
	}
	clustertest.WaitFor(t, 10*time.Second, "clients to be turned away", func() string {
		if refused() == nil {
			return "they are let in"
		}
		return ""
	})
	n.ComeBack()
	if refused() == nil {
		t.Error("a node that stops lets clients in")
	}
}

// TestDrainAndUndrain sends the clients of a node away and takes them back.
func TestDrainAndUndrain(t *testing.T) { clustertest.Simulate(t, testDrainAndUndrain) }

func testDrainAndUndrain(t *testing.T) {
	core, logged := observer.New(zap.InfoLevel)
	cfg := clustertest.MemberConfig(t, "n1")
	cfg.Logger = zap.New(zapcore.NewTee(cfg.Logger.Core(), core))
	n1 := clustertest.Start(t, cfg)
	defer func() { clustertest.Stop(t, n1) }()
	clustertest.WaitReady(t, n1)
	var g *view.Refusal
	if _, err := n1.DrainNode(t.Context(), "n1", 0, false); !errors.As(err, &g) || g.Code != view.CodeQuorumAtRisk {
		t.Fatalf("the only node was drained: %v", err)
	}
	if _, err := n1.RemoveNode(t.Context(), "n1", "", false); !errors.As(err, &g) || g.Code != view.CodeQuorumAtRisk {
		t.Fatalf("the only node was removed: %v", err)
	}
	n2, n3 := clustertest.Start(t, clustertest.MemberConfig(t, "n2", n1)), clustertest.Start(t, clustertest.MemberConfig(t, "n3", n1))
	defer func() { clustertest.Stop(t, n2); clustertest.Stop(t, n3) }()
	clustertest.WaitReady(t, n2, n3)
	clustertest.WaitPlaced(t, n1, 3)
	c := clustertest.Dial(t, n1, "c", false, nil)
	if st, err := n2.DrainNode(t.Context(), "n1", 0, true); err != nil || st.ID != "" {
		t.Fatalf("dry run: %+v, %v", st, err)
	}
	op, err := n2.DrainNode(t.Context(), "n1", 0, false)
	if err != nil {
		t.Fatal(err)
	}
	clustertest.WaitOperation(t, n2, op.ID, "done")
	select {
	case <-c.Done():
	case <-time.After(5 * time.Second):
		t.Error("the client is still connected")
	}
	for _, check := range n1.ReadyChecks() {
		if check.Name == "not_draining" && check.OK {
			t.Error("a drained node is ready")
		}
	}
	for _, gr := range n2.Status(t.Context()).Groups {
		if gr.Leader == nil || *gr.Leader == "n1" {
			t.Errorf("group %d is led by the drained node", gr.ID)
		}
		if len(gr.Replicas) != 3 {
			t.Errorf("group %d lost a replica: %v", gr.ID, gr.Replicas)
		}
	}
	if st, err := n2.DrainNode(t.Context(), "n1", 0, false); err != nil || st.ID != op.ID {
		t.Errorf("draining what is drained: %+v, %v", st, err)
	}
	if err := n3.UndrainNode(t.Context(), "n1"); err != nil {
		t.Fatal(err)
	}
	clustertest.WaitReady(t, n1)
	clustertest.Dial(t, n1, "c", false, nil)
	for i := range 50 {
		clustertest.Dial(t, n1, fmt.Sprint("many", i), true, nil)
	}
	op, err = n2.DrainNode(t.Context(), "n1", 1, false)
	if err != nil {
		t.Fatal(err)
	}
	waitRate(t, logged, 1)
	if again, err := n3.DrainNode(t.Context(), "n1", 900, false); err != nil || again.ID != op.ID {
		t.Errorf("another rate: %+v, %v", again, err)
	}
	waitRate(t, logged, 900)
	clustertest.WaitOperation(t, n2, op.ID, "done")
}

// waitRate waits until a node disconnects so many clients a second.
func waitRate(t testing.TB, logged *observer.ObservedLogs, rate int64) {
	t.Helper()
	clustertest.WaitFor(t, 30*time.Second, fmt.Sprint("a drain at ", rate, "/s"), func() string {
		drains := logged.FilterMessage("disconnecting clients").FilterField(zap.Int64("rate", rate))
		if drains.Len() == 0 {
			return "there is none"
		}
		return ""
	})
}
