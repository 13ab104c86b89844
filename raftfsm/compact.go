package raftfsm

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-mqtt/flotilla/raftfsm/internal/store"
)

const (
	// minTrailing is kept behind a snapshot whatever the sizes say.
	minTrailing = 64
	// maxTrailing is the most entries that are kept.
	maxTrailing = 100_000
	// compactRetry is how long a snapshot that failed is not tried again.
	compactRetry = time.Second
	// marksPerSnapshot is how often between two snapshots the durable mark is raised.
	marksPerSnapshot = 8
)

// compact takes snapshots by bytes of applied log, which raft's own thresholds cannot, and by entries where
// those are small. It also takes the checkpoints (restart.go), and raises the durable mark that a start compares
// the log with.
func (g *Group) compact() {
	var marked int64
	var retry <-chan time.Time // pending after a failure
	var since sinceTruncation
	for {
		select {
		case <-g.stop:
			return
		case req := <-g.snapshotCh:
			err := g.takeSnapshot(req.trailing)
			if err == nil {
				since.restart(g)
			}
			req.reply <- err
			continue
		case <-g.grown:
		case <-retry:
			retry = nil
		}
		behind := since.bytes(g)
		if behind < marked {
			marked = 0
		}
		if behind-marked >= g.cfg.SnapshotBytes/marksPerSnapshot {
			marked = behind
			_ = g.stable.RaiseMark() // a failure has stopped the node
		}
		many, checkpoint := g.snapshotDue.Swap(false), g.checkpointDue.Swap(false)
		// The sizes of unverified entries are unknown, so a truncation now would keep too few for followers.
		if (many || behind >= g.cfg.SnapshotBytes) && retry == nil && g.unverifiedBefore.Load() == 0 {
			if err := g.takeSnapshot(g.trailing()); err == nil {
				since.restart(g)
			} else if !g.isDead() {
				retry = time.After(compactRetry)
				g.lg.Warn("snapshot failed", event("raft.snapshot_taken"), errField(err))
			}
		} else if many || checkpoint {
			_ = g.checkpoint() // raft refuses one during a membership change; the next one makes up for it
		}
		if g.checkpointWanted.Swap(false) && g.checkpoint() != nil {
			g.checkpointWanted.Store(true) // the entry of the membership change wakes this loop again
		}
	}
}

// sinceTruncation measures the applied log since the last snapshot that truncated it.
type sinceTruncation struct {
	known   bool
	index   uint64 // of that snapshot, or of the last checkpoint before a restart
	carried int64  // what checkpoints had left before index at the restart, beyond the trailing entries
}

func (s *sinceTruncation) restart(g *Group) {
	index, _ := g.snaps.Current()
	*s = sinceTruncation{known: true, index: index}
}

func (s *sinceTruncation) bytes(g *Group) int64 {
	if !s.known {
		verified := g.unverifiedBefore.Load() == 0
		s.index, _ = g.snaps.Current()
		s.known, s.carried = verified, max(0, g.LogBytes()-g.log.BytesAfter(s.index)-g.cfg.TrailingBytes)
	}
	return s.carried + g.log.BytesAfter(s.index) - g.log.BytesAfter(g.applied.get())
}

// snapshotRequest asks compact for a snapshot that keeps trailing entries of the log.
type snapshotRequest struct {
	trailing uint64
	reply    chan error
}

// trailing is how many entries an ordinary snapshot keeps for replicas that lag.
func (g *Group) trailing() uint64 {
	return min(max(g.log.EntriesWithin(g.cfg.TrailingBytes), minTrailing), maxTrailing)
}

// takeSnapshot takes a snapshot now. raft then truncates the log, except for the trailing entries.
func (g *Group) takeSnapshot(trailing uint64) error {
	start := time.Now()
	if taken, err := g.snapshotKeeping(trailing); !taken {
		return err
	}
	at, in := g.snaps.Current()
	g.lg.Info("snapshot taken", event("raft.snapshot_taken"), index(at), term(in))
	g.metrics.snapshot.Observe(time.Since(start).Seconds())
	return g.stable.RaiseMark()
}

// snapshotKeeping has raft take a snapshot and keep trailing entries. It reports false if there was nothing new.
func (g *Group) snapshotKeeping(trailing uint64) (taken bool, err error) {
	if err := g.reload(func(c *raft.ReloadableConfig) { c.TrailingLogs = trailing }); err != nil {
		return false, err
	}
	// This future is always answered: the snapshot goroutine that takes it does so before it exits.
	switch err := g.raft().Snapshot().Error(); {
	case errors.Is(err, raft.ErrNothingNewToSnapshot):
		return false, nil
	case errors.Is(err, raft.ErrRaftShutdown):
		return false, ErrClosed
	default:
		return err == nil, err
	}
}

// Snapshot takes a snapshot and truncates the log before it.
func (g *Group) Snapshot(ctx context.Context) error { return g.requestSnapshot(ctx, g.trailing()) }

func (g *Group) requestSnapshot(ctx context.Context, trailing uint64) error {
	reply := make(chan error, 1)
	select {
	case g.snapshotCh <- snapshotRequest{trailing, reply}:
	case <-ctx.Done():
		return ctx.Err()
	case <-g.stop:
		return ErrClosed
	}
	select {
	case err := <-reply:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// leastTrailing is how many entries TrimLog keeps, however large they are.
const leastTrailing = 4

// TrimLog is Snapshot for a node that is short of disk space. It keeps about keep bytes of the log, and returns
// when the space of the rest is free. A replica that lags by more then needs a snapshot. step bounds the bytes
// that one compaction rewrites.
func (g *Group) TrimLog(ctx context.Context, keep, step int64) error {
	if err := g.requestSnapshot(ctx, min(g.trailing(), max(g.log.EntriesWithin(keep), leastTrailing))); err != nil {
		return err
	}
	first, _, _ := g.log.Bounds()
	if first == 0 {
		return nil
	}
	log := store.SharedLog{DB: g.h.logDB, Group: g.cfg.ID}
	return g.h.state.CompactLog(ctx, &log, first, step)
}

// LogBytes returns the size of the entries in the log.
func (g *Group) LogBytes() int64 {
	_, _, bytes := g.log.Bounds()
	return bytes
}

// StateBytes estimates the disk space of the group's state, including deleted records that still take space.
func (g *Group) StateBytes() (int64, error) { return g.h.state.DiskBytes(g.cfg.ID) }

// CompactState frees the space of the records whose deletion the machine has written back, as it does for a
// Snapshot. step bounds the bytes that one compaction rewrites.
func (g *Group) CompactState(ctx context.Context, step int64) error {
	return g.h.state.Compact(ctx, g.cfg.ID, step)
}
