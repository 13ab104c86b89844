package backup

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/control"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// A restore has three phases. First, one node stores the file in its data directory and reads it to the end.
// A file that is damaged or does not fit this cluster is refused before anything changes. The cluster then
// repeats the splits that the backup has (splits.go).
//
// Second, the control group records that the restore is staging. From that entry on, no node routes, accepts
// clients or acknowledges. The node with the file fills all shards at once, through their logs.
//
// Third, when every shard has loaded its part, the control group records that the restore is opening. The
// control leader does the rest. Clients are served when all shards are open.
//
// If the node with the file restarts, it begins again. If it is gone, the cluster refuses clients until an
// operator repeats the restore from any node or cancels it. Cancelling empties the shards.

const (
	restoreDir  = "restore"
	restoreFile = "backup"
	// uploadPrefix begins the name of a file that is being uploaded.
	uploadPrefix = "upload-"
	// restoreChunk is how many bytes of records one command carries.
	restoreChunk = 256 << 10
	// restoreRetry is how long to wait before a step is tried again.
	restoreRetry = 500 * time.Millisecond
	// leaderWait is how long a Raft group may be without a leader before a restore is refused.
	leaderWait = 5 * time.Second
)

// restorer is this node's state during a restore.
type restorer struct {
	uploading atomic.Bool
	kept      atomic.Uint64 // counts the uploads that became the file of an attempt
	mu        sync.Mutex
	running   string // the attempt whose file is being read here
	moved     atomic.Uint64
	finishing atomic.Bool
}

// Restore receives a backup and begins to restore it. It returns when the file is stored and checked and the
// operation has begun. size is the length of the upload, or -1 if unknown. Errors: *view.Refusal,
// local.ErrNoLeader.
func (bm *Manager) Restore(ctx context.Context, upload io.Reader, size int64) (view.Operation, error) {
	if !bm.restore.uploading.CompareAndSwap(false, true) {
		return view.Operation{}, view.Refuse(view.CodeOperationInProgress, "another backup is being uploaded to this node: wait for it")
	}
	defer bm.restore.uploading.Store(false)
	if err := bm.mayRestore(ctx, nil); err != nil { // before the upload, not only after it
		return view.Operation{}, err
	}
	tmp := uploadPrefix + form.RandomHex(4)
	b, err := bm.spool(tmp, upload, size)
	if err == nil {
		err = bm.mayRestore(ctx, b)
	}
	if err == nil {
		err = bm.repeatSplits(ctx, b)
	}
	if err == nil {
		err = bm.keepSpool(tmp)
	}
	if err != nil {
		_ = bm.FS().Remove(bm.spoolPath(tmp)) // if this fails, the next start deletes the file
		return view.Operation{}, err
	}
	total := uint64(0)
	for i := range b.Sections {
		total += b.Sections[i].Records
	}
	req := control.RestoreRequest{Do: control.RestoreBegin, Backup: b.ID, Node: bm.NodeID, Total: uint32(min(total, 1<<31))}
	op, err := bm.control.DecideRestore(ctx, req)
	if err != nil {
		var g *view.Refusal
		if errors.As(err, &g) { // after any other error the restore may have begun
			bm.dropSpool()
		}
		return view.Operation{}, err
	}
	bm.FollowRestore()
	return *op, nil
}

// CheckRestore makes the checks of Restore that need only the header of a backup.
func (bm *Manager) CheckRestore(ctx context.Context, upload io.Reader, size int64) error {
	header, err := raftfsm.ReadBackupHeader(upload)
	if err != nil {
		return view.Refuse(view.CodeInvalid, "%v", err)
	}
	if err := bm.mayRestore(ctx, &raftfsm.Backup{Header: header}); err != nil {
		return err
	}
	_, err = bm.spoolSpace(size)
	return err
}

// restorePart follows a refusal that says that the cluster is not empty.
const restorePart = ". To restore only a part, pass --tenant, --stream, --queue or --retained"

// mayRestore returns an error if this cluster cannot restore a backup now. b is nil before the upload.
func (bm *Manager) mayRestore(ctx context.Context, b *raftfsm.Backup) error {
	if err := throughElection(ctx, bm.groups.Barrier); err != nil {
		return fmt.Errorf("%w: %w", local.ErrNoLeader, err)
	}
	v := bm.groups.View()
	if !v.Formed() {
		return fmt.Errorf("%w: the cluster is not bootstrapped yet", local.ErrNoLeader)
	}
	if b != nil {
		if err := fits(b, v); err != nil {
			return err
		}
	}
	if r := v.Restore; r != nil {
		if b != nil && b.Header.Shards != v.Shards {
			return view.Refuse(view.CodeConflict, "the backup has more shards than the unfinished restore: cancel that first (flotilla operation cancel %s)", r.ID)
		}
		return control.MayRepeatRestore(v, r)
	}
	if err := refuseDuringSplit(v, "restore a backup"); err != nil {
		return err
	}
	if run, ok := v.Running(); ok {
		return view.Refuse(view.CodeOperationInProgress, "operation %s (%s of %s) is running: wait for it (flotilla operation show %s), or cancel it", run.ID, run.Kind, run.Node, run.ID)
	}
	for shard := uint32(1); shard <= v.Shards; shard++ {
		s, err := bm.askShard(ctx, shard)
		if err != nil {
			return fmt.Errorf("%w: shard %d: %w", local.ErrNoLeader, shard, err)
		}
		if s.Partitions > 0 && s.Attempt == "" {
			return view.Refuse(view.CodeConflict, "the cluster is not empty: shard %d has a stream, or has stored delayed messages. "+
				"Restore into a new cluster"+restorePart, shard)
		}
		if !s.Blank && s.Attempt == "" {
			return view.Refuse(view.CodeConflict, "the cluster is not empty: shard %d has %d sessions, %d retained messages, %d shared subscriptions and %d messages in flight. "+
				"Restore into a new cluster, or disconnect the clients and delete sessions and retained messages first"+restorePart, shard, s.Sessions, s.Retained, s.Shares, s.Pending)
		}
	}
	return nil
}

// throughElection repeats a request while a leader changes, because a new cluster is still spreading its leaderships.
func throughElection(ctx context.Context, request func(context.Context) error) error {
	for end := time.Now().Add(leaderWait); ; {
		if err := request(ctx); err == nil || time.Now().After(end) || local.Sleep(ctx, local.Poll) != nil {
			return err
		}
	}
}

func (bm *Manager) askShard(ctx context.Context, shard uint32) (s *restoreShard, _ error) {
	err := throughElection(ctx, func(ctx context.Context) (err error) {
		s, err = group.AskLeaderJSON[restoreShard](ctx, bm.groups, shard, wire.AskRestoreShard)
		return err
	})
	return s, err
}

// fits checks the shards, the slot map and the feature level of a backup against this cluster, as it will be
// when it has repeated the backup's splits.
func fits(b *raftfsm.Backup, v *state.ControlView) error {
	h := &b.Header
	v, err := afterSplits(h, v)
	switch {
	case err != nil:
		return err
	case h.Slots != router.Slots || h.SlotHash != slotHash || h.SlotMap != slotMapSum(v):
		return view.Refuse(view.CodeConflict, "the backup uses a different slot map (%s) than this cluster (%s): restore it with the release that took it (%s)", h.SlotHash, slotHash, h.Version)
	case v.FeatureLevel < h.FeatureLevel:
		return view.Refuse(view.CodeConflict, "the backup needs feature level %d, this cluster has %d: upgrade its nodes first",
			h.FeatureLevel, v.FeatureLevel)
	}
	return nil
}

// restoreShard is a leader's report on the state of its shard.
type restoreShard struct {
	Blank    bool   `json:"blank"`
	Attempt  string `json:"attempt,omitempty"`
	Loaded   bool   `json:"loaded,omitempty"`
	Sessions int    `json:"sessions,omitempty"`
	Retained int    `json:"retained,omitempty"`
	Shares   int    `json:"shares,omitempty"`
	Pending  int    `json:"pending,omitempty"`
	// Partitions counts those of streams and of delayed messages.
	Partitions int `json:"partitions,omitempty"`
}

func (bm *Manager) answerRestoreShard(d *wire.Dec) ([]byte, error) {
	shard := uint32(d.Uint())
	r := bm.groups.Replica(shard)
	if d.Err() != nil || r == nil || bm.groups.Leading(shard) == nil {
		return nil, local.ErrNoLeader
	}
	st := r.State.Stats()
	out := restoreShard{Blank: r.State.Blank(), Sessions: st.Sessions, Retained: st.RetainedMessages, Shares: st.Shares, Pending: st.Originated}
	out.Partitions = len(r.State.Streams(state.StreamRef{}, math.MaxInt))
	out.Attempt, _, out.Loaded, _ = r.State.Restoring()
	return json.Marshal(out)
}

// quiet waits until this node has applied the control group's log up to index, and so knows of the restore.
// It then closes all connections, and returns when none is left.
func (bm *Manager) quiet(ctx context.Context, index uint64) error {
	g := bm.groups.Group(0)
	if g == nil {
		return local.ErrNoLeader
	}
	if err := g.WaitApplied(ctx, index); err != nil {
		return err
	}
	if bm.groups.View().Restore == nil {
		return errors.New("no restore is in progress")
	}
	for {
		bm.server.CloseAll(mqtt.ServerUnavailable)
		if bm.server.Stats().Connections == 0 {
			return nil
		}
		if err := local.Sleep(ctx, local.Poll); err != nil {
			return err
		}
	}
}

// FollowRestore does this node's part of a running restore. Every node closes its connections. The node with
// the file fills the shards, and the control leader finishes.
func (bm *Manager) FollowRestore() {
	r := bm.groups.View().Restore
	if r == nil || bm.Ctx.Err() != nil {
		return
	}
	if bm.server.Stats().Connections > 0 {
		bm.server.CloseAll(mqtt.ServerUnavailable)
	}
	if r.Phase == command.RestoreStaging && r.Node == bm.NodeID {
		bm.restore.mu.Lock()
		begin := bm.restore.running != r.ID
		bm.restore.running = r.ID
		bm.restore.mu.Unlock()
		if begin {
			bm.Go(func() { bm.fillShards(r) })
		}
	}
	if r.Phase != command.RestoreStaging && bm.control.Leads() && bm.restore.finishing.CompareAndSwap(false, true) {
		bm.Go(func() {
			defer bm.restore.finishing.Store(false)
			bm.finishRestore(r)
		})
	}
}

// decodeDigest reads a digest of a header.
func decodeDigest(s string) (d [16]byte, err error) {
	b, err := hex.DecodeString(s)
	if err != nil || len(b) != len(d) {
		return d, view.Refuse(view.CodeInvalid, "the backup contains the invalid digest %q", s)
	}
	copy(d[:], b)
	return d, nil
}
