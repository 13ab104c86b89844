package control

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/split"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// This file plans splits, and refuses those that cannot succeed.

// splitTarget returns the number of shards that a request leads to.
func splitTarget(v *state.ControlView, req splitRequest) (uint32, error) {
	target := req.Shards
	if req.Do == splitOne {
		target = v.Shards + 1
	}
	r := v.Range(req.Shard)
	switch {
	case req.Do == splitOne && req.Shard == 0:
		return 0, view.Refuse(view.CodeInvalid, "group 0 is the control group and cannot be split: name a shard from 1 to %d", v.Shards)
	case req.Do == splitOne && req.Shard > v.Shards:
		return 0, view.Refuse(view.CodeNotFound, "there is no shard %d: the cluster has shards 1 to %d", req.Shard, v.Shards)
	case req.Do == splitOne && r.To-r.From < 2:
		return 0, view.Refuse(view.CodeConflict, "shard %d has only slot %d and cannot be split: spread its load over more "+
			"client IDs or topics, or partition its shared subscription", req.Shard, r.From)
	case target < v.Shards:
		return 0, view.Refuse(view.CodeInvalid, "%s, and shards cannot be merged: to shrink it, remove nodes", hasShards(v))
	case target > local.MaxShards:
		return 0, view.Refuse(view.CodeLimitExceeded, "a cluster can have at most %d shards, and this one has %d: "+
			"add store nodes to spread them further", local.MaxShards, v.Shards)
	}
	return target, nil
}

// guardExclusive refuses a new split while something runs that it must not overlap.
func (c *Control) guardExclusive(v *state.ControlView) error {
	if run, ok := v.Running(); ok {
		return refuseRunning(&run)
	}
	if s := v.Split; s != nil {
		return view.Refuse(view.CodeOperationInProgress, "the last split of shard %d is still finishing: try again when "+
			"flotilla status shows a leader for every group", s.Parent)
	}
	return c.guardBackup(v)
}

func (c *Control) guardBackup(v *state.ControlView) error {
	if r := v.Restore; r != nil {
		return view.Refuse(view.CodeOperationInProgress, "a backup is being restored: wait for it (flotilla operation show %s)", r.ID)
	}
	if c.BackupRunning != nil && c.BackupRunning() {
		return view.Refuse(view.CodeOperationInProgress, "a backup is running: wait until it has finished")
	}
	return nil
}

// widest returns the shard with the most slots, and of those the first. Below local.MaxShards it has several.
func widest(v *state.ControlView) uint32 {
	return slices.MaxFunc(v.Ranges(), func(a, b command.ShardRange) int { return cmp.Compare(a.To-a.From, b.To-b.From) }).Shard
}

// planSplits returns the splits that lead to target shards. They halve shard, or with 0 the widest one each
// time. Only the first is checked against the state of the nodes, because the reconciler checks each in turn.
func (c *Control) planSplits(ctx context.Context, v *state.ControlView, shard, target uint32) ([]view.SplitStep, error) {
	var steps []view.SplitStep
	sizes := map[uint32]split.Size{}
	for next := v; next.Shards < target; {
		s := next.NextSplit(cmp.Or(shard, widest(next)))
		nodes := c.placer(next).Child(s.Parent)
		if next == v {
			if err := guardReplicas(v, s.Parent, nodes); err != nil {
				return nil, err
			}
		}
		size, known := sizes[s.Parent]
		if !known {
			st, err := split.StatusOf(ctx, c.groups, s.Parent)
			if err != nil {
				return nil, view.Refuse(view.CodeNoLeader, "the leader of shard %d does not respond: check flotilla status, and try again", s.Parent)
			}
			size = st.Size
		}
		steps = append(steps, view.SplitStep{
			Shard: s.Parent, Child: s.Child, FirstSlot: s.From, Boundary: s.Boundary, LastSlot: s.To - 1, Nodes: nodes,
			Sessions: size.Sessions, Bytes: size.Bytes, PauseMS: size.Pause().Milliseconds(),
		})
		sizes[s.Parent], sizes[s.Child] = size.Half(), size.Half()
		next = next.AfterSplit(&s)
		next.Placement = maps.Clone(next.Placement)
		next.Placement[s.Child] = nodes
	}
	return steps, c.guardRoom(ctx, &steps[0])
}

// guardReplicas refuses a split that would begin with a missing replica in either half.
func guardReplicas(v *state.ControlView, parent uint32, child []string) error {
	if len(v.Placement[parent]) == 0 {
		return view.Refuse(view.CodeConflict, "the cluster has no store node yet: add a node with the role store")
	}
	for _, id := range v.Placement[parent] {
		if !placement.Up(v, id) {
			return view.Refuse(view.CodeQuorumAtRisk, "node %s has a replica of shard %d and is down: start it, or remove it "+
				"(flotilla node remove %s)", id, parent, id)
		}
	}
	for _, id := range child {
		if !placement.Up(v, id) {
			return view.Refuse(view.CodeQuorumAtRisk, "node %s is down, and has a replica of group %d, which an aborted split left for "+
				"the next one: start it, or remove it while most of that group's nodes (%s) are up", id, v.Pending(), strings.Join(child, ", "))
		}
	}
	if want := min(int(v.Replicas), len(v.Placement[parent])); len(child) < want {
		return view.Refuse(view.CodeQuorumAtRisk, "the new shard needs replicas on %d store nodes that are ready, and has %d: undrain a node, "+
			"add one, or wait until the replicas are in place", want, len(child))
	}
	return nil
}

// guardRoom refuses a split whose copy does not fit.
func (c *Control) guardRoom(ctx context.Context, step *view.SplitStep) error {
	for _, id := range step.Nodes {
		room, err := split.RoomOf(ctx, c.peers, id)
		if err != nil {
			return view.Refuse(view.CodeNodeUnreachable, "node %s should get a replica of the new shard, but does not respond: "+
				"check flotilla status, and try again", id)
		}
		if need := split.RoomNeeded(step.Bytes); room.Bytes <= need {
			return view.Refuse(view.CodeStorageFull, "node %s needs %s for a copy of shard %d, and has %s free above limits.disk_free_min: "+
				"free disk space, or add store nodes", id, mebibytes(need), step.Shard, mebibytes(max(room.Bytes, 0)))
		}
	}
	return nil
}

// pauseWarnings describes the longest expected pause, if an operator must confirm it.
func (c *Control) pauseWarnings(steps []view.SplitStep) []string {
	worst := slices.MaxFunc(steps, func(a, b view.SplitStep) int { return cmp.Compare(a.PauseMS, b.PauseMS) })
	pause := time.Duration(worst.PauseMS) * time.Millisecond
	if pause <= quietPause {
		return nil
	}
	text := fmt.Sprintf("shard %d will acknowledge nothing for about %v", worst.Shard, pause.Round(100*time.Millisecond))
	if pause > c.groups.LeaseLength() {
		text += ", which exceeds lease.lost_after and disconnects the publishers that wait for it"
	}
	return []string{text}
}

func mebibytes(n int64) string { return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20)) }
