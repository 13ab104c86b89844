package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/control"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/internal/lib/fragment"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/roster"
)

// errSuperseded means that another attempt has begun, or this one was cancelled.
var errSuperseded = errors.New("the restore was superseded")

// errNotEmpty fails a restore before it has loaded any data, so the cluster can accept clients again.
var errNotEmpty = &view.Refusal{Code: view.CodeConflict, Detail: "a shard is not empty: a client connected before the restore began. Disconnect the clients and run the restore again"}

// errSplitMeanwhile fails a restore at the same point as errNotEmpty.
var errSplitMeanwhile = &view.Refusal{Code: view.CodeConflict, Detail: "a shard was split just before the restore began: restore into a new cluster with split.auto off"}

// fillShards loads the uploaded backup into the shards. It retries until the attempt succeeds, is refused or
// is superseded. A retry keeps the shards that are complete, and fills the others from the start.
func (bm *Manager) fillShards(r *command.Restoring) {
	defer func() {
		bm.restore.mu.Lock()
		defer bm.restore.mu.Unlock()
		if bm.restore.running == r.ID && bm.groups.View().Restore == nil {
			bm.restore.running = ""
		}
	}()
	file := bm.restore.kept.Load()
	if !bm.confirmAttempt(r, file) {
		return
	}
	lg := bm.Log.With(zap.String("op", r.ID))
	lg.Info("restore started", zap.String("event", "restore.begin"), zap.String("backup", r.Backup))
	b, err := bm.openSpool(restoreFile)
	if err == nil && b.ID != r.Backup {
		err = view.Refuse(view.CodeConflict, "the file on this node is not the backup that is being restored")
	}
	for err == nil {
		err = bm.tryFill(bm.Ctx, r, b)
		var g *view.Refusal
		switch {
		case err == nil:
			bm.dropSpool()
			return
		case bm.Ctx.Err() != nil:
			return // the restore resumes at the next start
		case errors.Is(err, errSuperseded):
			lg.Info("restore was superseded", zap.String("event", "restore.end"))
			bm.dropSpoolOf(file)
			return
		case errors.As(err, &g):
			err = g // one reason is enough
		default:
			lg.Warn("retrying the restore", zap.String("event", "restore.retry"), zap.Error(err))
			if err = local.Sleep(bm.Ctx, restoreRetry); err != nil {
				return
			}
		}
	}
	lg.Error("restore failed", zap.String("event", "restore.end"), zap.Error(err))
	req := control.RestoreRequest{Do: control.RestoreFail, ID: r.ID, Why: err.Error(), Clear: errors.Is(err, errNotEmpty) || errors.Is(err, errSplitMeanwhile)}
	for {
		if _, err := bm.control.DecideRestore(bm.Ctx, req); err == nil {
			break
		}
		if local.Sleep(bm.Ctx, restoreRetry) != nil {
			return
		}
	}
	// Keep the file until the restore is cancelled: the next start of this node tries again.
	for bm.current(r) == nil {
		if local.Sleep(bm.Ctx, restoreRetry) != nil {
			return
		}
	}
	bm.dropSpoolOf(file)
}

// confirmAttempt reports whether r is staging according to the current view. After a restart, r can be long over. Its
// file is then deleted, unless that belongs to a later attempt.
func (bm *Manager) confirmAttempt(r *command.Restoring, file uint64) bool {
	v, err := bm.groups.CurrentView(bm.Ctx)
	for ; err != nil; v, err = bm.groups.CurrentView(bm.Ctx) {
		if local.Sleep(bm.Ctx, restoreRetry) != nil {
			return false
		}
	}
	if now := v.Restore; now != nil && now.Phase == command.RestoreStaging && now.Node == bm.NodeID {
		return now.ID == r.ID
	}
	bm.dropSpoolOf(file)
	return false
}

// dropSpoolOf deletes the file of an attempt that is over, unless a newer upload has replaced it. The control
// group may not have heard of that upload yet.
func (bm *Manager) dropSpoolOf(file uint64) {
	if bm.restore.kept.Load() == file {
		bm.dropSpool()
	}
}

// current returns errSuperseded unless r is still the attempt that is staging.
func (bm *Manager) current(r *command.Restoring) error {
	if have := bm.groups.View().Restore; have == nil || have.ID != r.ID || have.Phase != command.RestoreStaging {
		return errSuperseded
	}
	return nil
}

func (bm *Manager) tryFill(ctx context.Context, r *command.Restoring, b *raftfsm.Backup) error {
	if err := bm.current(r); err != nil {
		return err
	}
	v := bm.groups.View()
	if v.Shards != b.Header.Shards {
		return errSplitMeanwhile
	}
	if err := bm.allQuiet(ctx, v); err != nil {
		return fmt.Errorf("wait until no node serves clients: %w", err)
	}
	bm.restore.moved.Store(0)
	var whole [local.MaxShards + 1]atomic.Bool // loaded by an earlier try whose outcome this node missed
	if err := eachShard(v, func(shard uint32) error {
		code, err := bm.restoreStep(ctx, shard, &command.Restore{Step: command.RestoreBegin, ID: r.ID})
		whole[shard].Store(code == command.Duplicate)
		return err
	}); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	told := make(chan struct{})
	go func() { defer close(told); bm.tellProgress(ctx, r) }()
	defer func() { cancel(); <-told }()
	if err := eachShard(v, func(shard uint32) error {
		if whole[shard].Load() {
			return nil
		}
		return bm.fillShard(ctx, r, b, shard)
	}); err != nil {
		return err
	}
	if err := bm.current(r); err != nil {
		return err
	}
	if err := bm.restoreSettings(ctx, r, b); err != nil {
		return err
	}
	_, err := bm.control.DecideRestore(ctx, control.RestoreRequest{Do: control.RestoreOpen, ID: r.ID})
	return err
}

// allQuiet returns when every gateway that is up knows of the restore and has no client. A node that comes up
// later learns of the restore before it serves clients.
func (bm *Manager) allQuiet(ctx context.Context, v *state.ControlView) error {
	ctx, cancel := context.WithTimeout(ctx, ask.Timeout)
	defer cancel()
	for _, id := range slices.Sorted(maps.Keys(group.GatewaysUp(v))) {
		if _, err := bm.peers.Ask(ctx, id, wire.AskQuiet, wire.Uint(nil, v.Index)); err != nil {
			return fmt.Errorf("node %s: %w", id, err)
		}
	}
	return nil
}

// fillShard loads the section of one shard.
func (bm *Manager) fillShard(ctx context.Context, r *command.Restoring, b *raftfsm.Backup, shard uint32) error {
	d := b.Section(shard)
	if d == nil {
		return view.Refuse(view.CodeInvalid, "the backup has no shard %d", shard)
	}
	var group *raftfsm.BackupGroup
	for i := range b.Header.Groups {
		if b.Header.Groups[i].Group == shard {
			group = &b.Header.Groups[i]
		}
	}
	digest, err := decodeDigest(group.Content)
	if err != nil {
		return err
	}
	f, err := bm.FS().Open(bm.spoolPath(restoreFile))
	if err != nil {
		return err
	}
	defer f.Close()
	chunk := command.RestoreChunk{ID: r.ID}
	records := uint64(0)
	send := func() error {
		if len(chunk.Pairs) == 0 {
			return nil
		}
		code, err := bm.commitShard(ctx, shard, func(dst []byte) []byte { return command.AppendRestoreChunk(dst, &chunk) })
		if err == nil && code != command.OK && code != command.Duplicate {
			err = fmt.Errorf("chunk %d of shard %d: %s", chunk.Seq, shard, code)
		}
		bm.restore.moved.Add(records)
		chunk.Seq, chunk.Pairs, records = chunk.Seq+1, chunk.Pairs[:0], 0
		return errors.Join(err, bm.current(r))
	}
	err = b.Records(f, shard, func(k, v []byte) error {
		if !state.Restorable(k) {
			return nil
		}
		for key, value := range fragment.Divide(k, v) {
			if len(chunk.Pairs)+len(key)+len(value) > restoreChunk {
				if err := send(); err != nil {
					return err
				}
			}
			chunk.Pairs = state.AppendPair(chunk.Pairs, key, value)
			records++
		}
		return nil
	})
	if err == nil {
		err = send()
	}
	if err != nil {
		return err
	}
	load := &command.Restore{
		Step: command.RestoreLoad, ID: r.ID, Meta: d.Meta, Records: d.Records, Sum: d.Sum, Digest: digest,
		KeepOrigin: true, TellLeft: true, ForgetPacketIDs: true, JumpPositions: true,
	}
	if err := bm.setDates(ctx, load, &b.Header, group); err != nil {
		return err
	}
	_, err = bm.restoreStep(ctx, shard, load)
	return err
}

// restoreStep commits a step of a shard.
func (bm *Manager) restoreStep(ctx context.Context, shard uint32, c *command.Restore) (command.ResultCode, error) {
	c.Ordered = c.Step != command.RestoreLoad
	code, err := bm.commitShard(ctx, shard, func(dst []byte) []byte { return command.AppendRestore(dst, c) })
	switch {
	case err != nil, code == command.OK, code == command.Duplicate:
		return code, err
	case code == command.NotEmpty:
		return code, errNotEmpty
	case c.Step == command.RestoreLoad:
		return code, view.Refuse(view.CodeInvalid, "shard %d does not match the checksums in the backup: the cluster serves no clients until the restore is repeated or cancelled", shard)
	default:
		return code, fmt.Errorf("%s of shard %d: %s", c.Step, shard, code)
	}
}

// commitShard puts a command into a shard's lane, whether or not this node may serve clients.
func (bm *Manager) commitShard(ctx context.Context, shard uint32, encode func([]byte) []byte) (command.ResultCode, error) {
	type outcome struct {
		code command.ResultCode
		err  error
	}
	ch := make(chan outcome, 1)
	err := bm.groups.Lane(shard).Add(ctx, encode, func(res command.Result, _ uint64, err error) { ch <- outcome{res.Code, err} })
	if err != nil {
		return 0, err
	}
	select {
	case o := <-ch:
		return o.code, o.err
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

// restoreSettings restores settings, API keys, users and ACL rules. The cluster keeps its own nodes,
// placement, operations and join tokens.
func (bm *Manager) restoreSettings(ctx context.Context, r *command.Restoring, b *raftfsm.Backup) error {
	f, err := bm.FS().Open(bm.spoolPath(restoreFile))
	if err != nil {
		return err
	}
	defer f.Close()
	var ranked [4][][]byte
	var users roster.Loader
	err = b.Records(f, 0, func(k, v []byte) error {
		if cmd, rank := state.ControlRestore(k, v); rank > 0 {
			ranked[rank] = append(ranked[rank], cmd)
		}
		return users.Add(k, v)
	})
	if err == nil {
		err = bm.restoreRoster(ctx, r, &users)
	}
	if err != nil {
		return err
	}
	_, err = bm.control.DecideRestore(ctx, control.RestoreRequest{Do: control.RestoreSet, ID: r.ID, Commands: slices.Concat(ranked[:]...)})
	return err
}

// restoreRoster commits the users and rules of a backup. A refusal fails the restore: the sessions must not
// come back without the rules that guard them.
func (bm *Manager) restoreRoster(ctx context.Context, r *command.Restoring, records *roster.Loader) error {
	saved, err := records.Roster()
	if err != nil {
		return err
	}
	for _, cmd := range saved.RestoreCommands() {
		if now := bm.groups.View().Restore; now == nil || now.ID != r.ID || now.Phase != command.RestoreStaging {
			return fmt.Errorf("the restore %s was cancelled", r.ID)
		}
		if code, err := bm.control.CommitRoster(ctx, cmd); err != nil {
			return fmt.Errorf("restore users and rules: %w", err)
		} else if code != command.OK {
			return fmt.Errorf("restore users and rules: %s", code)
		}
	}
	return nil
}

// tellProgress writes the progress into the operation, once a second.
func (bm *Manager) tellProgress(ctx context.Context, r *command.Restoring) {
	last := uint64(0)
	for local.Sleep(ctx, time.Second) == nil {
		if moved := bm.restore.moved.Load(); moved != last {
			last = moved
			// The next report makes up for a lost one.
			_, _ = bm.control.DecideRestore(ctx, control.RestoreRequest{Do: control.RestoreProgress, ID: r.ID, Done: uint32(min(moved, 1<<31))})
		}
	}
}

// finishRestore opens, or empties, the shards, so that nodes accept clients again. It runs on the
// control leader.
func (bm *Manager) finishRestore(r *command.Restoring) {
	v := bm.groups.View()
	step := command.RestoreClear
	var err error
	if r.Phase != command.RestoreClearing {
		step = command.RestoreOpen
		err = bm.groups.ConfigureShards(bm.Ctx) // the new cluster's limits could delete what the backup's have kept
	}
	if err == nil {
		err = eachShard(v, func(shard uint32) error {
			_, err := bm.restoreStep(bm.Ctx, shard, &command.Restore{Step: step, ID: r.ID})
			return err
		})
	}
	if err == nil {
		_, err = bm.control.DecideRestore(bm.Ctx, control.RestoreRequest{Do: control.RestoreEnd, ID: r.ID})
	}
	if err != nil {
		bm.Log.Debug("could not finish the restore, will retry", zap.Error(err))
		return
	}
	bm.Log.Info("restore finished: the cluster serves clients again", zap.String("event", "restore.end"), zap.String("op", r.ID), zap.String("how", strings.ToLower(step.String())))
}
