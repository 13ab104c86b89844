package control

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/split"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// The reconciler's part of a split: it plans each attempt, reports progress, and ends the attempt when the
// shards have acted on its decision.

const (
	// maxAborts is how many attempts in a row may be aborted before the operation fails.
	maxAborts = 5
	// abortBackoff is the pause before the next attempt, for each abort so far.
	abortBackoff = time.Second
	// maxBlocked is how long an operation waits for a cluster in which it can split. It excludes all other
	// operations meanwhile, such as the removal of the node that it waits for.
	maxBlocked = 2 * time.Minute
	// progressEvery limits how often the copy's progress is committed.
	progressEvery = time.Second
)

// splitTries is what a leader remembers of the running operation. The next leader starts counting anew.
type splitTries struct {
	op      string
	aborts  int
	next    time.Time // no attempt begins before
	blocked time.Time // since when no attempt could begin, or zero
	told    time.Time // when the copy's progress was last committed
}

// splitting takes the next step of a split or a grow, and reports whether one is in progress.
func (r *reconciler) splitting(ctx context.Context, v *state.ControlView) bool {
	var op *command.Operation
	if run, ok := v.Running(); ok && splits(&run) {
		op = &run
		if r.tries.op != op.ID {
			r.tries = splitTries{op: op.ID}
		}
	}
	switch s := v.Split; {
	case s == nil && op == nil:
		return false
	case s == nil:
		r.planAttempt(ctx, v, op)
	case s.Phase == command.SplitCommitted:
		r.endCommitted(ctx, v, op)
	case s.Phase == command.SplitAborted:
		r.endAborted(ctx, v, op)
	case op == nil:
		r.decideSplit(ctx, v, nil, command.AppendAbortSplit(nil, &command.AbortSplit{Attempt: s.Attempt, Reason: "its operation has ended"}))
	default:
		r.watchCopy(ctx, v, op)
	}
	return true
}

// decideSplit commits cmd and op, either of which may be nil. It commits nothing if the split or the running
// operation has changed since v.
func (r *reconciler) decideSplit(ctx context.Context, v *state.ControlView, op *command.Operation, cmd []byte) bool {
	if op != nil {
		if was, _ := v.Running(); was == *op && cmd == nil {
			return true
		}
		op.UpdatedAt = r.c.Now()
		cmd = command.AppendPutOperation(cmd, &command.PutOperation{Operation: *op})
	}
	return r.step("advancing a split", "", r.decide(ctx, v, "", cmd))
}

// stepsDone returns the steps of an operation that are complete when the cluster has a number of shards.
func stepsDone(op *command.Operation, shards uint32) uint32 {
	return op.Total - min(op.Total, stepsPerSplit*(op.Shards-min(op.Shards, shards)))
}

func (r *reconciler) planAttempt(ctx context.Context, v *state.ControlView, op *command.Operation) {
	if v.Shards >= op.Shards {
		*op = r.c.ended(*op, command.OperationDone, hasShards(v))
		r.decideSplit(ctx, v, op, nil)
		return
	}
	if time.Now().Before(r.tries.next) {
		return
	}
	plan, err := r.nextAttempt(ctx, v, op)
	if err != nil {
		if r.tries.blocked.IsZero() {
			r.tries.blocked = time.Now()
		}
		op.Progress = "waiting: " + err.Error()
		if time.Since(r.tries.blocked) > maxBlocked {
			*op = r.c.ended(*op, command.OperationFailed, hasShards(v))
			op.Error = err.Error()
		}
		r.decideSplit(ctx, v, op, nil)
		return
	}
	r.tries.blocked = time.Time{}
	op.Progress, op.Done = fmt.Sprintf("copying shard %d to shard %d", plan.Split.Parent, plan.Split.Child), stepsDone(op, v.Shards)
	var cmd []byte
	if v.Pending() == 0 {
		cmd = setting.AppendChildSites(nil, v, plan.Split.Child, plan.Replicas)
	}
	if r.decideSplit(ctx, v, op, command.AppendPlanSplit(cmd, plan)) {
		r.c.logSplitStep("planned", plan.Split.Attempt)
	}
}

// errMoving means that a split must wait for the placement.
var errMoving = errors.New("a replica is being moved or is catching up")

// nextAttempt returns the next attempt of an operation, or why there can be none now.
func (r *reconciler) nextAttempt(ctx context.Context, v *state.ControlView, op *command.Operation) (*command.PlanSplit, error) {
	if err := r.c.guardBackup(v); err != nil {
		return nil, err
	}
	steps, err := r.c.planSplits(ctx, v, op.Shard, v.Shards+1)
	if err != nil {
		return nil, err
	}
	// A move may end with a transfer of the leadership, which would abort the attempt.
	for _, id := range []uint32{steps[0].Shard, v.Pending()} {
		if id != 0 && (len(v.Placement[id]) > int(v.Replicas) || !r.settled(ctx, v, id)) {
			return nil, fmt.Errorf("group %d: %w", id, errMoving)
		}
	}
	s := v.NextSplit(steps[0].Shard)
	s.Attempt = max(v.LastAttempt+1, uint64(max(r.c.Now(), 0)))
	return &command.PlanSplit{Split: s, Replicas: steps[0].Nodes}, nil
}

// watchCopy records the progress that the parent's leader reports.
func (r *reconciler) watchCopy(ctx context.Context, v *state.ControlView, op *command.Operation) {
	if time.Since(r.tries.told) < progressEvery {
		return
	}
	s := v.Split
	st, err := split.StatusOf(ctx, r.c.groups, s.Parent)
	if err != nil || st.Progress.Attempt != s.Attempt || st.Progress.Copied == 0 {
		return
	}
	r.tries.told = time.Now()
	op.Progress = fmt.Sprintf("copying shard %d to shard %d: %s of about %s", s.Parent, s.Child,
		mebibytes(st.Progress.Copied), mebibytes(max(st.Size.Bytes, st.Progress.Copied)))
	if st.Progress.Loaded {
		op.Progress, op.Done = fmt.Sprintf("shard %d is catching up with shard %d", s.Child, s.Parent), stepsDone(op, v.Shards)+1
	}
	r.decideSplit(ctx, v, op, nil)
}

// endCommitted ends a split once both halves are cut and every gateway that is up has their routes.
func (r *reconciler) endCommitted(ctx context.Context, v *state.ControlView, op *command.Operation) {
	s := v.Split
	for _, shard := range []uint32{s.Parent, s.Child} {
		if ok, err := r.c.groups.Switched(ctx, shard, s.Generation); err == nil && ok {
			continue
		}
		if op != nil {
			op.Progress = fmt.Sprintf("shard %d is in the slot map, waiting until all nodes have the routes of shard %d", s.Child, shard)
			op.Done = max(stepsDone(op, v.Shards), 1) - 1
			r.decideSplit(ctx, v, op, nil)
		}
		return
	}
	if op != nil {
		op.Progress, op.Done = fmt.Sprintf("shard %d was split into shards %d and %d", s.Parent, s.Parent, s.Child), stepsDone(op, v.Shards)
		if v.Shards >= op.Shards {
			*op = r.c.ended(*op, command.OperationDone, op.Progress+": "+hasShards(v))
		}
	}
	if r.decideSplit(ctx, v, op, command.AppendEndSplit(nil, &command.EndSplit{Attempt: s.Attempt})) {
		r.tries.aborts = 0
		r.c.logSplitStep("ended", s.Attempt)
	}
}

// endAborted ends an aborted attempt once the parent has thawed. It does not wait for the child, whose leader
// wipes it whenever there is one.
func (r *reconciler) endAborted(ctx context.Context, v *state.ControlView, op *command.Operation) {
	s := v.Split
	if st, err := split.StatusOf(ctx, r.c.groups, s.Parent); err != nil || st.Frozen {
		return
	}
	if op != nil {
		op.Progress, op.Done = fmt.Sprintf("retrying the split of shard %d: %s", s.Parent, s.Reason), stepsDone(op, v.Shards)
		if r.tries.aborts+1 >= maxAborts {
			*op = r.c.ended(*op, command.OperationFailed, hasShards(v))
			op.Error = fmt.Sprintf("%d attempts to split shard %d were aborted, the last one because %s", maxAborts, s.Parent, s.Reason)
		}
	}
	if r.decideSplit(ctx, v, op, command.AppendEndSplit(nil, &command.EndSplit{Attempt: s.Attempt})) {
		r.tries.aborts++
		r.tries.next = time.Now().Add(time.Duration(r.tries.aborts) * abortBackoff)
	}
}
