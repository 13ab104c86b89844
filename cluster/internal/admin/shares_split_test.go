package admin_test

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// Between the parent's cut and the node's switch, the shard that the node asks no longer has the shared
// subscriptions that have moved. The node must not report them as missing.
func TestSharesBetweenCutAndSwitch(t *testing.T) {
	clustertest.Simulate(t, testSharesBetweenCutAndSwitch)
}

func testSharesBetweenCutAndSwitch(t *testing.T) {
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Settings.Shards = 1
	n, _ := clustertest.StartCounted(t, cfg)
	name := "g"
	for i := 0; router.KeySlot("", router.JoinShare(name, "t")) < router.Slots/2; i++ {
		name = "g" + strconv.Itoa(i)
	}
	clustertest.Subscribe(t, clustertest.Dial(t, n, "member", false, nil), router.JoinShare(name, "t"), 1)
	if page, err := n.Shares(t.Context(), view.Query{Limit: 10}); err != nil || len(page.Items) != 1 {
		t.Fatalf("before the cut: %+v, %v", page.Items, err)
	}

	cut := command.ShardSplit{Step: command.SplitCut, Force: true, Generation: 1, Slots: command.SlotRange{To: router.Slots / 2}}
	if code, err := n.Groups.Replica(1).Tenure().Commit(t.Context(), command.AppendShardSplit(nil, &cut)); err != nil || code != command.OK {
		t.Fatalf("cut: %v, %v", code, err)
	}
	// The switch never comes, so both calls wait until their context ends.
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if page, err := n.Shares(ctx, view.Query{Limit: 10}); !errors.Is(err, local.ErrNoLeader) {
		t.Errorf("list after the cut: %+v, %v", page.Items, err)
	}
	if err := n.EndShare(ctx, name, "t"); !errors.Is(err, local.ErrNoLeader) {
		t.Errorf("delete after the cut: %v", err)
	}
}
