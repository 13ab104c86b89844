package group_test

import (
	"bytes"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/grouptest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func oneShard(cfg *cluster.Config) { cfg.Settings.Shards = 1 }

func setInboxLimit(t *testing.T, n *cluster.Node, limit string) error {
	_, err := n.ChangeSettings(t.Context(), map[string]string{"inbox.max_messages": limit}, false)
	return err
}

// withOldView returns the control leader, and another node whose view has inbox.max_messages 50 although that was
// raised to 1000.
func withOldView(t *testing.T) (leader, old *cluster.Node, resume func()) {
	t.Helper()
	nodes, _ := clustertest.Form(t, 3, oneShard)
	i := slices.IndexFunc(nodes, func(n *cluster.Node) bool { return n.Control.Leads() })
	leader, old = nodes[i], nodes[(i+1)%len(nodes)]
	if err := leader.Groups.Transfer(t.Context(), 1, leader.NodeID); err != nil {
		t.Fatal(err)
	}
	time.Sleep(3 * time.Second)
	synctest.Wait()
	stalled := make(chan struct{})
	resume = sync.OnceFunc(func() { close(stalled) })
	t.Cleanup(resume)
	old.Groups.StallView(stalled)
	if err := errors.Join(setInboxLimit(t, leader, "50"), setInboxLimit(t, leader, "1000")); err != nil {
		t.Fatal(err)
	}
	return leader, old, resume
}

func TestLeaderWithAnOldViewKeepsTheSettings_I57(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		leader, old, _ := withOldView(t)
		if err := leader.Groups.Transfer(t.Context(), 1, old.NodeID); err != nil {
			t.Fatal(err)
		}
		led := false
		for range 60 {
			time.Sleep(50 * time.Millisecond)
			led = led || old.Groups.Leading(1) != nil
			if got := leader.Groups.Replica(1).State.Settings().InboxMaxMessages; got != 1000 {
				t.Fatalf("the shard's limit went back to %d", got)
			}
		}
		if !led {
			t.Error("the node with the old view never led the shard")
		}
	})
}

func TestNodeWithAnOldViewStopsServing_I57(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		_, old, resume := withOldView(t)
		ready := func() bool {
			return !slices.ContainsFunc(old.ReadyChecks(), func(c view.Check) bool { return !c.OK })
		}
		time.Sleep(old.Groups.LeaseLength() - time.Second)
		if !old.Gateway.Serves() || !ready() {
			t.Error("a view that lags for less than a node lease interrupts the clients")
		}
		time.Sleep(2 * old.Groups.LeaseLength())
		if old.Gateway.Serves() || ready() {
			t.Errorf("after three node leases: serves %v, ready %v", old.Gateway.Serves(), ready())
		}
		resume()
		clustertest.WaitReady(t, old)
	})
}

func TestChangeOfSettingsWaitsForTheShards_I57(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		nodes, _ := clustertest.Form(t, 3, func(cfg *cluster.Config) { cfg.Settings.Shards, cfg.Settings.Replicas = 3, 1 })
		if err := setInboxLimit(t, nodes[0], "77"); err != nil {
			t.Fatal(err)
		}
		for _, n := range nodes {
			if got := n.Groups.Replicas()[0].State.Settings().InboxMaxMessages; got != 77 {
				t.Errorf("after the change, the shard of %s has the limit %d", n.NodeID, got)
			}
		}

		clustertest.Stop(t, nodes[2])
		for attempt := range 2 {
			if err := setInboxLimit(t, nodes[0], "88"); !errors.Is(err, view.ErrNoLeader) {
				t.Errorf("attempt %d while a shard is unavailable: %v", attempt, err)
			}
		}
		if _, err := nodes[0].ChangeSettings(t.Context(), map[string]string{"mqtt.receive_maximum": "9"}, false); err != nil {
			t.Errorf("a setting that no shard applies: %v", err)
		}
	})
}

// The node that answers the operator may not know yet that the feature level has risen.
func TestOldFeatureLevelConfirmsNoSettings_I57(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gs := grouptest.Formed(t)
		if err := gs.ConfigureShards(t.Context()); !errors.Is(err, view.ErrNoLeader) {
			t.Errorf("without a quorum of the control group: %v", err)
		}
	})
}

func TestLeaderWithAnOldViewHandsItsShardOver_I57(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		leader, old, _ := withOldView(t)
		if err := leader.Groups.Transfer(t.Context(), 1, old.NodeID); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * old.Groups.LeaseLength())
		if err := setInboxLimit(t, leader, "2000"); err != nil {
			t.Error(err)
		}
	})
}

// After a recovery from quorum loss, the shard's index is ahead of the control log, and so orders no settings.
func TestSlowLeaderKeepsTheSettingsAfterARecovery_I57(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		nodes, _ := clustertest.Form(t, 1, oneShard)
		n := nodes[0]
		lead := n.Groups.Leading(1)
		ahead := setting.Current(n.Groups.View())
		ahead.ControlIndex = 1 << 40
		lead.Propose(command.AppendConfigure(nil, &command.Configure{Settings: ahead, KeepParked: true}))
		time.Sleep(time.Second)

		slow := make(chan error, 1)
		go func() {
			slow <- lead.Configure(t.Context(), func(v *state.ControlView, _ uint32) command.ShardSettings {
				time.Sleep(time.Second)
				return setting.Current(v)
			})
		}()
		time.Sleep(100 * time.Millisecond)
		if err := errors.Join(setInboxLimit(t, n, "7777777"), <-slow); err != nil {
			t.Fatal(err)
		}
		if got := lead.State.Settings().InboxMaxMessages; got != 7777777 {
			t.Errorf("the shard's limit went back to %d", got)
		}
	})
}

// A node whose view has stalled keeps a restore from beginning. The operator must be able to cancel it.
func TestRestoreIsCancelledUnderALeaderWithAnOldView_I27(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		leader, old, _ := withOldView(t)
		var file bytes.Buffer
		if err := leader.Backup(t.Context(), &file, func(view.BackupInfo) error { return nil }); err != nil {
			t.Fatal(err)
		}
		op, err := leader.Restore(t.Context(), &file, -1)
		if err != nil {
			t.Fatal(err)
		}
		if err := leader.Groups.Transfer(t.Context(), 1, old.NodeID); err != nil {
			t.Fatal(err)
		}
		if _, err := leader.CancelOperation(t.Context(), op.ID); err != nil {
			t.Fatal(err)
		}
		clustertest.WaitReady(t, leader)
	})
}
