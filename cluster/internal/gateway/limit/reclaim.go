package limit

import (
	"cmp"
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
)

// A deleted message takes disk space until its shard has written the deletion back, the state database has
// compacted it, and the Raft log is truncated. Normally new messages drive all three. A node that is idle, or
// refuses publishes, needs reclaim for that.

const (
	// reclaimFrom is how many deleted bytes are worth a snapshot. reclaimTightFrom applies on a tight disk.
	reclaimFrom      = 16 << 20
	reclaimTightFrom = 64 << 10
	// deletingFrom is how many deleted bytes between two checks show that deletions are still in progress.
	deletingFrom = 256 << 10
	// compactShare is the part of a shard's state that must be deleted before a compaction pays: a half, and a
	// sixteenth if the disk needs the space.
	compactShare, compactTightShare = 2, 16
	// logLeast is the smallest allowance for a shard's log, in bytes.
	logLeast = 2 << 20
	// stepMost bounds the bytes of one compaction.
	stepMost = 256 << 20
)

// space is the state of the disk at one check.
type space struct {
	// tight means that the free space is below disk_free_min, or less than a quarter above it.
	tight bool
	// log is how many bytes the log of each shard may have, step how many one compaction may rewrite.
	log, step int64
	// lag is how many more bytes a leader may keep for a follower that is catching up.
	lag int64
}

// spaceOf divides the free space. The logs of all replicas may take half of what is free above the minimum.
func spaceOf(free, least int64, replicas int) space {
	s := space{tight: free-least/4 < least, log: math.MaxInt64, step: min(free/4, stepMost)}
	s.lag = max((free-least)/4, free/32)
	if least > 0 {
		s.log = max(logLeast, (free-least)/int64(2*max(replicas, 1)))
	}
	return s
}

// trim reports whether a log of size bytes must be truncated, and how much of it to keep. A follower needs the
// last lag bytes. Without them it needs a snapshot, and another one for what was truncated during the transfer.
func (s space) trim(size, lag int64) (keep int64, due bool) {
	lag = min(lag, s.lag)
	return s.log/2 + lag, size-lag > s.log
}

// deletions are readings of a replica's DeletedBytes: at the last check, snapshot and compaction.
type deletions struct {
	checked, flushed, compacted uint64
	ongoing                     bool
	unknown                     bool   // the replica may hold deletions from before it was opened
	wiped                       uint64 // the last aborted attempt of a split whose copy was freed
}

// needSnapshot reports whether enough was deleted for a snapshot. With enough space it waits until the deletions
// pause, because a busy shard flushes and compacts by itself.
func (d *deletions) needSnapshot(s space) bool {
	n := int64(d.checked - d.flushed)
	return n >= reclaimFrom && !d.ongoing || n >= s.log/2 || s.tight && (d.unknown || n >= reclaimTightFrom)
}

// needCompaction reports whether enough of a state of size bytes was deleted for a compaction.
func (d *deletions) needCompaction(s space, size int64) bool {
	n := int64(d.checked - d.compacted)
	return s.tight && d.unknown || n >= size/compactShare || n >= size/compactTightShare && (s.tight || n >= s.log/2)
}

// reclaim gives disk space back until the node stops. It serves the replica with the most to give first, and
// measures again when that has taken long.
func (l *Guard) reclaim() {
	known := map[*group.Replica]*deletions{}
	for began := time.Now(); local.Sleep(l.Ctx, diskEvery-time.Since(began)) == nil && l.Ctx.Err() == nil; {
		began = time.Now()
		replicas := l.groups.Replicas()
		s := spaceOf(math.MaxInt64, 0, len(replicas))
		if free := l.LastDiskFree(); l.disk.active.Load() || free > 0 { // else the disk cannot be measured
			s = spaceOf(free, l.Cfg.Limits.DiskFreeMin, len(replicas))
		}
		maps.DeleteFunc(known, func(r *group.Replica, _ *deletions) bool { return !slices.Contains(replicas, r) })
		gain := make(map[*group.Replica]int64, len(replicas))
		for _, r := range replicas {
			d := known[r]
			if d == nil {
				size, err := r.Group.StateBytes()
				d = &deletions{unknown: s.tight || err != nil || size >= reclaimTightFrom}
			}
			deleted := r.State.DeletedBytes()
			known[r], d.checked, d.ongoing = d, deleted, deleted-d.checked >= deletingFrom
			gain[r] = int64(deleted-d.flushed) + max(0, r.Group.LogBytes()-s.log/2)
		}
		for _, r := range slices.SortedFunc(maps.Keys(gain), func(a, b *group.Replica) int {
			return cmp.Or(cmp.Compare(gain[b], gain[a]), cmp.Compare(a.ID, b.ID))
		}) {
			if err := l.reclaimReplica(r, known[r], s); err != nil && l.Ctx.Err() == nil && !errors.Is(err, raftfsm.ErrClosed) {
				l.Log.Debug("could not reclaim disk space, retrying", zap.Error(err))
			}
			if time.Since(began) > diskEvery {
				break
			}
		}
	}
}

// reclaimReplica frees what one replica has deleted, and keeps its log within the allowance.
func (l *Guard) reclaimReplica(r *group.Replica, d *deletions, s space) error {
	if r.State.IsWiped() {
		return l.reclaimCopy(r, d, s)
	}
	// Each snapshot deletes a part of the inboxes of ended sessions.
	for began := time.Now(); s.tight && r.State.Sweeping() && time.Since(began) < diskEvery; {
		before := r.State.DeletedBytes()
		if err := r.Group.Snapshot(l.Ctx); err != nil {
			return err
		}
		if r.State.DeletedBytes() == before {
			break
		}
	}
	due := d.needSnapshot(s)
	var err error
	switch keep, trim := s.trim(r.Group.LogBytes(), r.Group.LagBytes()); {
	case trim:
		err = r.Group.TrimLog(l.Ctx, keep, s.step)
	case due: // an idle log would keep the space of the entries that the snapshot truncates
		err = r.Group.TrimLog(l.Ctx, r.Group.LogBytes(), s.step)
	}
	if err != nil || !due {
		return err
	}
	size, err := r.Group.StateBytes()
	if err != nil {
		return err
	}
	if d.needCompaction(s, size) {
		if err := r.Group.CompactState(l.Ctx, s.step); err != nil {
			return err
		}
		d.compacted, d.unknown = d.checked, false
	}
	d.flushed = d.checked
	return nil
}

// reclaimCopy frees the log and the state that an aborted split has left in its child. That group is idle until
// the next attempt, which may be waiting for this space.
func (l *Guard) reclaimCopy(r *group.Replica, d *deletions, s space) error {
	attempt := r.State.Split().Attempt
	if attempt == d.wiped || !r.State.IsWiped() { // the next attempt may just have begun
		return nil
	}
	// Compacting the log holds up the appends of all shards for a moment, which a small copy is not worth.
	stored, err := r.Group.StateBytes()
	if err != nil || !s.tight && stored+r.Group.LogBytes() < min(reclaimFrom, s.step) {
		return err
	}
	if err := r.Group.TrimLog(l.Ctx, 0, s.step); err != nil {
		return err
	}
	if err := r.Group.CompactState(l.Ctx, s.step); err != nil {
		return err
	}
	d.wiped = attempt
	return nil
}
