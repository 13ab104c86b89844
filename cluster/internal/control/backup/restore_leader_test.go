package backup_test

import (
	"bytes"
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

func TestRestoreWaitsForAChangeOfLeader(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		file, err := takeBackup(t, startFilled(t, 3))
		if err != nil {
			t.Fatal(err)
		}
		nodes, _ := clustertest.Form(t, 3, func(cfg *cluster.Config) { cfg.Settings.Shards = 3 })
		clustertest.WaitReady(t, nodes...)
		moved := make(chan struct{})
		go func() {
			defer close(moved)
			for range 20 {
				for i, n := range nodes {
					_ = n.Groups.Group(1).TransferLeadership(t.Context(), nodes[(i+1)%3].ID()) // only the leader can
				}
			}
		}()
		if _, err := nodes[0].Restore(t.Context(), bytes.NewReader(file), int64(len(file))); err != nil {
			t.Error(err)
		}
		<-moved
	})
}

func TestRestoreWaitsForTheControlGroupsElection(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		file, err := takeBackup(t, startFilled(t, 3))
		if err != nil {
			t.Fatal(err)
		}
		nodes, _ := clustertest.Form(t, 3, func(cfg *cluster.Config) { cfg.Settings.Shards = 3 })
		clustertest.WaitReady(t, nodes...)
		at := slices.IndexFunc(nodes, func(n *cluster.Node) bool { return n.ID() == n.Groups.LeaderOf(0) })
		if err := nodes[at].Groups.Group(0).TransferLeadership(t.Context(), nodes[(at+1)%3].ID()); err != nil {
			t.Fatal(err)
		}
		if _, err := nodes[at].Restore(t.Context(), bytes.NewReader(file), int64(len(file))); err != nil {
			t.Error(err)
		}
	})
}

func TestBackupWaitsForTheControlGroupsElection(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		nodes, _ := clustertest.Form(t, 3, func(cfg *cluster.Config) { cfg.Settings.Shards = 3 })
		clustertest.WaitReady(t, nodes...)
		at := slices.IndexFunc(nodes, func(n *cluster.Node) bool { return n.ID() == n.Groups.LeaderOf(0) })
		if err := nodes[at].Groups.Group(0).TransferLeadership(t.Context(), nodes[(at+1)%3].ID()); err != nil {
			t.Fatal(err)
		}
		if _, err := takeBackup(t, nodes[at]); err != nil {
			t.Error(err)
		}
	})
}
