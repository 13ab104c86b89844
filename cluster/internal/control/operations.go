package control

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// Operations returns the control group's operations that this node knows, newest first.
func (c *Control) Operations() []view.Operation {
	ops := c.groups.View().Operations
	out := make([]view.Operation, 0, len(ops))
	for i := len(ops) - 1; i >= 0; i-- {
		out = append(out, operationStatus(&ops[i]))
	}
	return out
}

// Cancel stops an operation of the control group, if that is still possible.
func (c *Control) Cancel(ctx context.Context, id string) (view.Operation, error) {
	return c.operate(ctx, memberRequest{Do: memberCancel, ID: id})
}

func operationStatus(o *command.Operation) view.Operation {
	return view.Operation{
		ID: o.ID, Kind: o.Kind, Node: o.Node, With: o.Other, State: o.State.String(), Progress: o.Progress, Done: o.Done, Total: o.Total,
		Error: o.Error, StartedAt: time.UnixMilli(o.StartedAt).UTC(), UpdatedAt: time.UnixMilli(o.UpdatedAt).UTC(),
	}
}

// refuseRunning refuses a second operation.
func refuseRunning(run *command.Operation) error {
	what := run.Kind
	switch {
	case run.Kind == opSplit:
		what = fmt.Sprintf("split of shard %d", run.Shard)
	case run.Kind == opGrow:
		what = fmt.Sprintf("grow to %d shards", run.Shards)
	case run.Node != "":
		what += " of " + run.Node
	}
	return view.Refuse(view.CodeOperationInProgress, "operation %s (%s) is running: wait for it (flotilla operation show %s), or cancel it", run.ID, what, run.ID)
}

// begin commits a decision and the operation that shows it, together with cmd.
func (c *Control) begin(ctx context.Context, l *leader, op command.Operation, to command.NodeState, cmd []byte, dryRun bool, warnings []string) (memberReply, error) {
	if run, ok := c.groups.View().Running(); ok {
		return memberReply{}, refuseRunning(&run)
	}
	st := operationStatus(&op)
	st.Warnings = warnings
	if dryRun {
		st.ID, st.State, st.Progress = "", "", "nothing was changed"
		return memberReply{Operation: &st}, nil
	}
	cmd = command.AppendPutOperation(cmd, &command.PutOperation{Operation: op})
	cmd = command.AppendSetNodeState(cmd, &command.SetNodeState{Node: op.Node, State: to})
	code, err := l.commit(ctx, cmd)
	switch {
	case err != nil:
		return memberReply{}, err
	case code == command.Full:
		return memberReply{}, view.Refuse(view.CodeOperationInProgress, "another operation has just started")
	}
	c.Log.Info("operation started", zap.String("event", "node.draining"), zap.String("op", op.ID), zap.String("kind", op.Kind), zap.String("peer", op.Node))
	return memberReply{Operation: &st}, nil
}

func (c *Control) cancelOperation(ctx context.Context, l *leader, v *state.ControlView, id string) (memberReply, error) {
	if v.Restore != nil && v.Restore.ID == id {
		return c.cancelRestore(ctx, l, v.Restore)
	}
	op, ok := v.Operation(id)
	if !ok {
		return memberReply{}, view.Refuse(view.CodeNotFound, "there is no operation %s", id)
	}
	if op.State == command.OperationRunning {
		cmd, err := cancelSplit(v, &op)
		if err != nil {
			return memberReply{}, err
		}
		op = c.ended(op, command.OperationCancelled, "cancelled by an operator")
		cmd = command.AppendPutOperation(cmd, &command.PutOperation{Operation: op})
		if rec := v.Nodes[op.Node]; rec != nil && (rec.State == command.NodeDraining || rec.State == command.NodeRemoving) {
			back := command.NodeReady
			if rec.State == command.NodeRemoving {
				back = beforeRemoval(v, op.Node)
			}
			cmd = command.AppendSetNodeState(cmd, &command.SetNodeState{Node: op.Node, State: back})
		}
		if _, err := l.commit(ctx, cmd); err != nil {
			return memberReply{}, err
		}
	}
	st := operationStatus(&op)
	return memberReply{Operation: &st}, nil
}

func (c *Control) newOperation(kind, node, other string, total uint32) command.Operation {
	now := c.Now()
	return command.Operation{
		ID: operationID(c.groups.View(), now), Kind: kind, Node: node, Other: other, State: command.OperationRunning,
		Progress: "begins", Total: total, StartedAt: now, UpdatedAt: now,
	}
}

// operationID returns an id that sorts after all earlier ones, even if an earlier leader's clock was ahead.
// The order matters: the last id counts as the newest, and the first ids are forgotten.
func operationID(v *state.ControlView, now int64) string {
	if n := len(v.Operations); n > 0 {
		last, _, _ := strings.Cut(strings.TrimPrefix(v.Operations[n-1].ID, "op-"), "-")
		if ms, err := strconv.ParseInt(last, 10, 64); err == nil {
			now = max(now, ms+1)
		}
	}
	return fmt.Sprintf("op-%013d-%s", now, form.RandomHex(2))
}

func (c *Control) ended(op command.Operation, st command.OperationState, why string) command.Operation {
	op.State, op.Progress, op.UpdatedAt = st, why, c.Now()
	if st == command.OperationDone {
		op.Done = op.Total
	}
	return op
}

// runningFor returns the newest operation of a kind for a node, in any state. The kind "" matches all.
func runningFor(v *state.ControlView, kind, node string) memberReply {
	for i := len(v.Operations) - 1; i >= 0; i-- {
		if o := v.Operations[i]; o.Node == node && (kind == "" || o.Kind == kind) {
			st := operationStatus(&o)
			return memberReply{Operation: &st}
		}
	}
	return memberReply{}
}
