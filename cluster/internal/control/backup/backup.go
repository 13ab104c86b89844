package backup

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

const (
	// slotHash names router.Slot in a backup.
	slotHash = "xxhash64(tenant 0 key) mod 4096"
	// holdTTL bounds how long forwarding between shards is paused. A capture has to wait for a write-back.
	holdTTL = 12 * time.Second
	// backupTries is the number of attempts to capture all groups. A leader change fails an attempt.
	backupTries = 5
	// backupPage is how much of a capture one response carries.
	backupPage = 512 << 10
	// captureIdle is how long a leader keeps a capture that nobody reads.
	captureIdle = time.Minute
	// captureTouch is how often a backup renews the captures that it has not read yet.
	captureTouch = 15 * time.Second
)

// Backup writes the state of the cluster to w, with a consistent snapshot of each Raft group. It calls begun
// before the first byte. After a later error the output has no trailer, so it is not a valid backup.
func (bm *Manager) Backup(ctx context.Context, w io.Writer, begun func(view.BackupInfo) error) error {
	return bm.WriteBackup(ctx, func(h *raftfsm.BackupHeader) (io.Writer, error) {
		return w, begun(view.BackupInfo{ClusterID: h.ClusterID, CreatedAt: h.CreatedAt})
	})
}

// WriteBackup is like Backup, for a caller that chooses the destination after it has seen the header.
func (bm *Manager) WriteBackup(ctx context.Context, create func(*raftfsm.BackupHeader) (io.Writer, error)) error {
	if err := throughElection(ctx, bm.groups.Barrier); err != nil {
		return fmt.Errorf("%w: %w", local.ErrNoLeader, err)
	}
	v := bm.groups.View()
	if !v.Formed() {
		return fmt.Errorf("%w: the cluster is not bootstrapped yet", local.ErrNoLeader)
	}
	if v.Restore != nil {
		return view.Refuse(view.CodeOperationInProgress, "cannot take a backup during a restore: wait for it to finish (flotilla operation show %s)", v.Restore.ID)
	}
	if err := refuseDuringSplit(v, "take a backup"); err != nil {
		return err
	}
	began := time.Now()
	cut, err := bm.cut(ctx, v)
	if err != nil {
		return err
	}
	defer bm.closeCaptures(cut)
	if err := bm.checkNoSplitSince(ctx, v); err != nil {
		return err
	}
	level := bm.groups.View().FeatureLevel // if it has risen since v, the captures may have records of the new level
	h := &raftfsm.BackupHeader{
		ClusterID: v.ClusterID, CreatedAt: time.Now().UTC(), Version: bm.Cfg.Version, FeatureLevel: level,
		Shards: v.Shards, Slots: router.Slots, SlotHash: slotHash, SlotMap: slotMapSum(v), Ranges: rangesOf(v),
	}
	if _, h.MedianDateMS, err = bm.medianDate(ctx); err != nil {
		return err
	}
	for _, c := range cut {
		h.Groups = append(h.Groups, c.Group)
	}
	w, err := create(h)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	touched := make(chan struct{})
	go func() { defer close(touched); bm.touchCaptures(ctx, cut) }()
	defer func() { cancel(); <-touched }()
	b, err := raftfsm.NewBackupWriter(w, h)
	for _, c := range cut {
		if err == nil {
			err = b.Section(c.Group.Group, c.Group.Index, &captureReader{bm: bm, ctx: ctx, c: c}, nil)
		}
	}
	if err == nil {
		err = b.Close()
	}
	if err != nil {
		return fmt.Errorf("backup: %w", err)
	}
	bm.Log.Info("backup written", zap.String("event", "backup.taken"), zap.Duration("took", time.Since(began)))
	return nil
}

// slotMapSum is the SHA-256 of the map from slots to shards, in hex.
func slotMapSum(v *state.ControlView) string {
	h := sha256.New()
	for _, shard := range v.Slots {
		h.Write([]byte{byte(shard >> 24), byte(shard >> 16), byte(shard >> 8), byte(shard)})
	}
	return hex.EncodeToString(h.Sum(nil))
}

// cut captures all groups so that the captures are consistent with each other (see origin.Pump.Pause).
func (bm *Manager) cut(ctx context.Context, v *state.ControlView) ([]*captureInfo, error) {
	var err error
	for try := range backupTries {
		if try > 0 {
			if err := local.Sleep(ctx, bm.Cfg.Raft.Heartbeat); err != nil {
				return nil, err
			}
		}
		var cut []*captureInfo
		if cut, err = bm.tryCut(ctx, v); err == nil {
			return cut, nil
		}
		bm.closeCaptures(cut)
		bm.Log.Debug("could not capture all groups for a backup", zap.Error(err))
	}
	return nil, view.Refuse(view.CodeOperationInProgress, "%v: %v: try again", local.ErrBackupBusy, err)
}

func (bm *Manager) tryCut(ctx context.Context, v *state.ControlView) ([]*captureInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, holdTTL)
	defer cancel()
	token := form.RandomHex(8)
	terms := make([]uint64, v.Shards+1)
	err := eachShard(v, func(shard uint32) error {
		resp, err := bm.groups.AskLeader(ctx, shard, wire.AskHold, wire.Uint(wire.Bytes(wire.Uint(nil, uint64(shard)), token), uint64(holdTTL.Milliseconds())))
		d := wire.Dec{B: resp}
		terms[shard] = d.Uint()
		return errors.Join(err, d.Err())
	})
	cut := make([]*captureInfo, v.Shards+1)
	if err == nil {
		err = eachShard(v, func(shard uint32) (err error) {
			cut[shard], err = group.AskLeaderJSON[captureInfo](ctx, bm.groups, shard, wire.AskCapture)
			return err
		})
	}
	// Release every hold, also after an error. The cut is valid only if all holds lasted until now.
	held := eachShard(v, func(shard uint32) error {
		resp, err := bm.groups.AskLeader(ctx, shard, wire.AskRelease, wire.Uint(wire.Bytes(wire.Uint(nil, uint64(shard)), token), terms[shard]))
		if d := (wire.Dec{B: resp}); err == nil && !d.Bool() {
			err = fmt.Errorf("the leader of shard %d changed during the capture", shard)
		}
		return err
	})
	if err = errors.Join(err, held); err == nil {
		cut[0], err = group.AskLeaderJSON[captureInfo](ctx, bm.groups, 0, wire.AskCapture)
	}
	return cut, err
}

// eachShard calls fn for all shards at once.
func eachShard(v *state.ControlView, fn func(shard uint32) error) error {
	errs := make([]error, v.Shards)
	var wg sync.WaitGroup
	for i := range errs {
		wg.Add(1)
		go func() {
			defer wg.Done()
			errs[i] = fn(uint32(i) + 1)
		}()
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (bm *Manager) closeCaptures(cut []*captureInfo) {
	ctx, cancel := context.WithTimeout(bm.Ctx, bm.Cfg.Raft.Heartbeat)
	defer cancel()
	for _, c := range cut {
		if c != nil {
			// If the call fails, the capture expires after captureIdle.
			_, _ = bm.peers.Ask(ctx, c.Node, wire.AskCaptureClose, wire.Bytes(nil, c.ID))
		}
	}
}

// touchCaptures keeps the captures alive while they wait to be read.
func (bm *Manager) touchCaptures(ctx context.Context, cut []*captureInfo) {
	for local.Sleep(ctx, captureTouch) == nil {
		for _, c := range cut {
			// If a capture has expired, reading it reports the error.
			_, _ = bm.peers.Ask(ctx, c.Node, wire.AskCaptureRead, wire.Uint(wire.Bytes(nil, c.ID), 0))
		}
	}
}

// captureReader reads a capture page by page.
type captureReader struct {
	bm   *Manager
	ctx  context.Context // of the backup that it is part of
	c    *captureInfo
	page []byte
	done bool
}

// Read implements io.Reader.
func (r *captureReader) Read(p []byte) (int, error) {
	for len(r.page) == 0 {
		if r.done {
			return 0, io.EOF
		}
		ctx, cancel := context.WithTimeout(r.ctx, ask.Timeout)
		resp, err := r.bm.peers.Ask(ctx, r.c.Node, wire.AskCaptureRead, wire.Uint(wire.Bytes(nil, r.c.ID), backupPage))
		cancel()
		if err != nil || len(resp) == 0 {
			return 0, fmt.Errorf("read group %d from %s: %w", r.c.Group.Group, r.c.Node, errors.Join(err, r.ctx.Err()))
		}
		r.page, r.done = resp[1:], resp[0] == 0
	}
	n := copy(p, r.page)
	r.page = r.page[n:]
	return n, nil
}
