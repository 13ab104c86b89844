package control

import (
	"context"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// The control leader spreads replicas evenly as nodes come and go. An operator can watch that as an
// operation, and cancel it. Replicas then stay where they are until the next request for a rebalance. Missing
// replicas and those on leaving nodes are still placed.

// opRebalance is the kind of a rebalance operation.
const opRebalance = "rebalance"

// balancePaused reports whether the last rebalance was cancelled. It reads only committed state, so every
// leader gets the same result.
func balancePaused(v *state.ControlView) bool {
	for i := len(v.Operations) - 1; i >= 0; i-- {
		if o := &v.Operations[i]; o.Kind == opRebalance {
			return o.State == command.OperationCancelled
		}
	}
	return false
}

// rebalance begins a rebalance, or with dryRun returns its steps.
func (c *Control) rebalance(ctx context.Context, l *leader, v *state.ControlView, dryRun bool) (memberReply, error) {
	reply := c.planBalance(v)
	plan := reply.Operation
	if dryRun || plan.Total == 0 && !balancePaused(v) {
		return reply, nil
	}
	if run, ok := v.Running(); ok {
		if run.Kind == opRebalance {
			st := operationStatus(&run)
			return memberReply{Operation: &st}, nil
		}
		return memberReply{}, refuseRunning(&run)
	}
	op := c.newOperation(opRebalance, "", "", plan.Total)
	op.Progress = plan.Progress
	code, err := l.commit(ctx, command.AppendPutOperation(nil, &command.PutOperation{Operation: op}))
	switch {
	case err != nil:
		return memberReply{}, err
	case code == command.Full:
		return memberReply{}, view.Refuse(view.CodeOperationInProgress, "another operation has just started")
	}
	st := operationStatus(&op)
	st.Warnings = plan.Warnings
	return memberReply{Operation: &st}, nil
}

// rebalancing records the progress of a rebalance, and ends it after the last step.
func (r *reconciler) rebalancing(ctx context.Context, v *state.ControlView, p *placement.Placer, moving bool) {
	run, ok := v.Running()
	if !ok || run.Kind != opRebalance {
		return
	}
	if !moving {
		for shard := range v.Placement {
			if !r.settled(ctx, v, shard) {
				return // the last step is still carried out
			}
		}
		end := r.c.ended(run, command.OperationDone, "replicas are where they should be")
		r.step("finishing the rebalance", run.ID, r.decide(ctx, v, "", command.AppendPutOperation(nil, &command.PutOperation{Operation: end})))
		return
	}
	left := uint32(len(p.Plan()))
	if how := fmt.Sprintf("%d steps remaining, one at a time", left); run.Progress != how {
		run.Progress, run.Done, run.UpdatedAt = how, run.Total-min(run.Total, left), r.c.Now()
		_ = r.decide(ctx, v, "", command.AppendPutOperation(nil, &command.PutOperation{Operation: run}))
	}
}

// planBalance returns the steps that lead to an even placement.
func (c *Control) planBalance(v *state.ControlView) memberReply {
	p := c.placer(v)
	p.Lost = c.lost.now(v)
	moves := p.Plan()
	st := view.Operation{Kind: opRebalance, State: command.OperationDone.String(), Total: uint32(len(moves))}
	if len(moves) == 0 {
		st.Progress = "replicas are where they should be"
		return memberReply{Operation: &st}
	}
	st.State, st.Progress = "", fmt.Sprintf("%d steps remaining, one at a time", len(moves))
	for _, m := range moves {
		if m.Add != "" {
			st.Warnings = append(st.Warnings, fmt.Sprintf("shard %d: add a replica on %s: %s", m.Shard, m.Add, m.Why))
		} else {
			st.Warnings = append(st.Warnings, fmt.Sprintf("shard %d: remove the replica on %s: %s", m.Shard, m.Drop, m.Why))
		}
	}
	return memberReply{Operation: &st}
}
