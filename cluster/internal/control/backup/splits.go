package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// splitWait is how long a restore retries a step that is refused because of a backup or an election.
const splitWait = time.Minute

// Splitting reports whether a shard is being split, or an operation is about to split one.
func Splitting(v *state.ControlView) bool {
	op, _ := v.Running()
	return v.Split != nil || op.Kind == "split" || op.Kind == "grow"
}

// refuseDuringSplit returns a refusal for a backup or a restore while Splitting holds.
func refuseDuringSplit(v *state.ControlView, what string) error {
	if !Splitting(v) {
		return nil
	}
	if op, ok := v.Running(); ok {
		return view.Refuse(view.CodeOperationInProgress,
			"cannot %s while a shard is being split: wait for the operation (flotilla operation show %s), or cancel it", what, op.ID)
	}
	return view.Refuse(view.CodeOperationInProgress, "cannot %s while a split is ending: try again in a moment", what)
}

// checkNoSplitSince fails a backup if a split was planned after the view v. One capture could then have a
// session that has also been captured in, or is missing from, another shard.
func (bm *Manager) checkNoSplitSince(ctx context.Context, v *state.ControlView) error {
	if err := throughElection(ctx, bm.groups.Barrier); err != nil {
		return fmt.Errorf("%w: %w", local.ErrNoLeader, err)
	}
	if bm.groups.View().LastAttempt != v.LastAttempt {
		return view.Refuse(view.CodeOperationInProgress, "a split began during the backup: try again when it has finished (flotilla operation ls)")
	}
	return nil
}

// capturing reports whether this node holds a capture. The control leader does so for the whole of a backup.
func (bm *Manager) capturing() bool {
	bm.captures.mu.Lock()
	defer bm.captures.mu.Unlock()
	return len(bm.captures.list) > 0
}

// rangesOf returns the Ranges of a backup's header.
func rangesOf(v *state.ControlView) (out []raftfsm.BackupRange) {
	if v.BootstrapShards() == v.Shards {
		return nil
	}
	for _, r := range v.Ranges() {
		out = append(out, raftfsm.BackupRange{FirstSlot: r.From, LastSlot: r.To - 1, Generation: r.Generation, Parent: r.Parent})
	}
	return out
}

// afterSplits returns the view that v becomes if it repeats the splits of a backup that it lacks.
func afterSplits(h *raftfsm.BackupHeader, v *state.ControlView) (*state.ControlView, error) {
	parents := make([]uint32, v.Shards)
	for i := range parents {
		parents[i] = v.Parent(uint32(i) + 1)
	}
	if err := h.CheckShards(parents); err != nil {
		return nil, view.Refuse(view.CodeConflict, "%v", err)
	}
	for v.Shards < h.Shards {
		s := v.NextSplit(h.Ranges[v.Shards].Parent)
		if s.To-s.From < 2 {
			return nil, view.Refuse(view.CodeInvalid, "the backup names an impossible split of shard %d", s.Parent)
		}
		v = v.AfterSplit(&s)
	}
	return v, nil
}

// repeatSplits gives this empty cluster the slot map of a backup, with ordinary splits. If it is interrupted,
// the next restore continues from the splits that were finished.
func (bm *Manager) repeatSplits(ctx context.Context, b *raftfsm.Backup) error {
	for v := bm.groups.View(); v.Shards < b.Header.Shards; v = bm.groups.View() {
		parent := b.Header.Ranges[v.Shards].Parent
		bm.Log.Info("splitting a shard to match the backup", zap.Uint32("group", parent), zap.Uint32("shards", b.Header.Shards))
		if err := bm.split(ctx, parent); err != nil {
			return err
		}
		// The cluster moves leaderships after a split, so a shard may have no leader for a moment.
		err := bm.mayRestore(ctx, b)
		for began := time.Now(); errors.Is(err, local.ErrNoLeader) && time.Since(began) < splitWait; {
			if err = local.Sleep(ctx, restoreRetry); err == nil {
				err = bm.mayRestore(ctx, b)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// split splits a shard and waits for the end of the operation.
func (bm *Manager) split(ctx context.Context, shard uint32) error {
	failed := func(why string) error {
		return view.Refuse(view.CodeConflict, "nothing was restored, because shard %d could not be split to match the backup: %s", shard, why)
	}
	id := ""
	for began := time.Now(); id == ""; {
		plan, err := bm.control.SplitShard(ctx, shard, view.SplitOptions{AcceptPause: true})
		var refusal *view.Refusal
		switch {
		case err == nil:
			id = plan.Operation.ID
		case !errors.As(err, &refusal):
			return err
		case refusal.Code != view.CodeOperationInProgress && refusal.Code != view.CodeNoLeader,
			Splitting(bm.groups.View()), time.Since(began) > splitWait:
			return failed(refusal.Detail)
		default:
			if err := local.Sleep(ctx, restoreRetry); err != nil {
				return err
			}
		}
	}
	for {
		v := bm.groups.View()
		switch op, known := v.Operation(id); {
		case !known || op.State == command.OperationRunning:
		case op.State == command.OperationDone:
			return nil
		default:
			return failed(op.Progress + op.Error)
		}
		if err := errors.Join(local.Sleep(ctx, local.Poll), bm.Ctx.Err()); err != nil {
			return err
		}
	}
}
