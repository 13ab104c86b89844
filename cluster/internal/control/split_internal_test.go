package control

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/control/load"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/grouptest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// splitView has three stores, and two shards of which the second has one slot.
func splitView() *state.ControlView {
	nodes := []string{"n1", "n2", "n3"}
	v := &state.ControlView{
		ClusterID: "c", Shards: 2, Replicas: 3, FeatureLevel: local.KnownFeatureLevel, Nodes: map[string]*state.NodeInfo{},
		Slots: append(slices.Repeat([]uint32{1}, router.Slots-1), 2), Placement: map[uint32][]string{1: nodes, 2: nodes},
	}
	for _, id := range nodes {
		n := command.Node{ID: id, Roles: []string{local.RoleStore}, FeatureLevel: local.KnownFeatureLevel}
		v.Nodes[id] = &state.NodeInfo{Node: n, State: command.NodeReady, Up: true}
	}
	return v
}

func TestSplitRefusals(t *testing.T) {
	one := splitRequest{Do: splitOne, Shard: 1}
	for _, c := range []struct {
		req        splitRequest
		change     func(v *state.ControlView)
		code, says string
	}{
		{splitRequest{Do: splitOne}, nil, view.CodeInvalid, "control group"},
		{splitRequest{Do: splitOne, Shard: 3}, nil, view.CodeNotFound, "shards 1 to 2"},
		{splitRequest{Do: splitOne, Shard: 2}, nil, view.CodeConflict, "only slot 4095"},
		{splitRequest{Do: splitGrow, Shards: 1}, nil, view.CodeInvalid, "cannot be merged"},
		{splitRequest{Do: splitGrow, Shards: local.MaxShards + 1}, nil, view.CodeLimitExceeded, "at most 1024"},
		{one, func(v *state.ControlView) { v.Restore = &command.Restoring{ID: "op-1"} }, view.CodeOperationInProgress, "restored"},
		{one, func(v *state.ControlView) { v.Split = &command.Split{Parent: 2} }, view.CodeOperationInProgress, "split of shard 2"},
		{one, func(v *state.ControlView) {
			v.Operations = []command.Operation{{ID: "op-1", Kind: "drain", Node: "n2", State: command.OperationRunning}}
		}, view.CodeOperationInProgress, "op-1 (drain of n2)"},
		{one, func(v *state.ControlView) { v.Nodes["n3"].Up = false }, view.CodeQuorumAtRisk, "n3 has a replica of shard 1 and is down"},
		{one, func(v *state.ControlView) { v.Nodes["n3"].State = command.NodeDrained }, view.CodeQuorumAtRisk, "undrain"},
		{one, func(v *state.ControlView) { v.Placement[3] = []string{"n1", "n2", "n4"} }, view.CodeQuorumAtRisk, "n4 is down"},
	} {
		v, ctl := splitView(), &Control{Node: &local.Node{}}
		if c.change != nil {
			c.change(v)
		}
		target, err := splitTarget(v, c.req)
		if err == nil {
			err = ctl.guardExclusive(v)
		}
		if err == nil {
			_, err = ctl.planSplits(t.Context(), v, c.req.Shard, target)
		}
		var r *view.Refusal
		if !errors.As(err, &r) || r.Code != c.code || !strings.Contains(r.Detail, c.says) {
			t.Errorf("got %v, want %s: %s", err, c.code, c.says)
		}
	}
}

func TestLongPauseIsAWarning(t *testing.T) {
	c := &Control{Node: &local.Node{}, groups: grouptest.Formed(t)}
	for pause, want := range map[int64]string{1000: "", 1500: "about 1.5s", 60_000: "disconnects"} {
		got := strings.Join(c.pauseWarnings([]view.SplitStep{{PauseMS: 50}, {PauseMS: pause}}), "")
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%d ms: %q, want %q", pause, got, want)
		}
	}
}

func TestCancelOfACommittedSplit(t *testing.T) {
	v := splitView()
	v.Split = &command.Split{Attempt: 1, Parent: 1, Child: 2, Phase: command.SplitCommitted}
	if _, err := cancelSplit(v, &command.Operation{Kind: opSplit, Shards: 2}); err == nil {
		t.Error("a committed split was cancelled")
	}
	if cmd, err := cancelSplit(v, &command.Operation{Kind: opGrow, Shards: 3}); cmd != nil || err != nil {
		t.Errorf("a grow does not just stop: %x, %v", cmd, err)
	}
}

func TestAutoSplits(t *testing.T) {
	v := splitView()
	shards := func(large uint32, err error) (out []uint32) {
		for _, s := range autoSplits(v, func(shard uint32) (load.Shard, error) {
			if shard == large {
				return load.Shard{ID: shard, Sessions: load.MaxSessions + 1}, err
			}
			return load.Shard{ID: shard}, nil
		}) {
			out = append(out, s.shard)
		}
		return out
	}
	if got := shards(2, nil); !slices.Equal(got, []uint32{2, 1}) {
		t.Errorf("a large shard, and too few: %v", got)
	}
	if got := shards(2, local.ErrNoLeader); got != nil {
		t.Errorf("a shard without a leader: %v", got)
	}
	v.Nodes["n2"].Up, v.Nodes["n3"].Roles = false, nil
	if got := shards(0, nil); got != nil {
		t.Errorf("two small shards for one store: %v", got)
	}

	v.Operations = []command.Operation{{Kind: opSplit, State: command.OperationCancelled, UpdatedAt: 5}, {Kind: "drain"}}
	if !autoRests(v, autoBackoff.Milliseconds()) || autoRests(v, autoBackoff.Milliseconds()+5) {
		t.Error("split.auto does not rest for autoBackoff after a cancellation")
	}
}
