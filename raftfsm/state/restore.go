package state

import (
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// A backup comes back as the records of the store that it was taken from. While they arrive (staging) they
// lie in the store and nowhere else, so the machine is as large as it was, and it takes no other change. Load
// makes state of all of them at one entry; from then on it is a machine like any other that has no owners,
// and it originates nothing before it is opened, since other shards may not be whole yet.

// formatRestoring stands in the meta record meanwhile, so that a program that knows nothing of restores does
// not take the records for its state.
const formatRestoring = 0x59

// restoring is a restore under way.
type restoring struct {
	id     string
	loaded bool // all records are state; else they only lie in the store
	next   uint64
	staged RecordSum

	clockStopped bool // see Shard.ClockStopped
}

func (r *restoring) append(dst []byte) []byte {
	dst = putFlag(putBlob(putUvarint(dst, 1), r.id), r.loaded)
	dst = putUvarint(putUvarint(dst, r.next), r.staged.Records)
	dst = appendU64(appendU64(dst, r.staged.sum.lo), r.staged.sum.hi)
	if r.clockStopped {
		dst = append(dst, 1)
	}
	return dst
}

func (r *restoring) read(v []byte) error {
	rd := recordReader{b: v}
	if format := rd.uint(); format != 1 {
		return errFormat(format)
	}
	r.id, r.loaded = rd.string(), rd.flag()
	r.next, r.staged.Records = rd.uint(), rd.uint()
	if len(rd.rest()) < 16 {
		rd.bad = true
	} else {
		r.staged.sum = sum{lo: beUint64(rd.b), hi: beUint64(rd.b[8:])}
		r.clockStopped = len(rd.b) > 16 && rd.b[16] == 1
	}
	return rd.err("restore")
}

// IsMeta says that a key is that of the meta record, which RestoreLoad carries.
func IsMeta(key []byte) bool { return len(key) == 1 && key[0] == keyMeta }

// Restoring tells whether a restore is under way, which attempt, and how many chunks have come.
func (s *Shard) Restoring() (id string, chunks uint64, loaded, ok bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.restore == nil {
		return "", 0, false, false
	}
	return s.restore.id, s.restore.next, s.restore.loaded, true
}

// Blank says that the shard holds nothing that a restore would replace.
func (s *Shard) Blank() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.blank()
}

func (s *Shard) blank() bool {
	return s.sessions.n == 0 && s.shares.n == 0 && s.streams.n == 0 && s.retained.count == 0 && s.origins.live == 0 && s.commands.all.n == 0
}

// ContentDigest is a hash of what a backup brings back: everything but lanes, authors and the meta record.
func (s *Shard) ContentDigest() [16]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.contentDigest()
}

func (s *Shard) contentDigest() [16]byte {
	s.queues.rehash()
	total := s.sum
	var buf []byte
	for _, src := range s.sources {
		buf = putUvarint(src.append(buf[:0]), uint64(src.shard))
		total.add(recordHash(keySource, buf))
	}
	return total.bytes()
}

// applyRestore takes a step.
func (s *Shard) applyRestore(c *command.Restore) command.ResultCode {
	r := s.restore
	late := c.Ordered && r != nil && c.ID < r.id // ids of attempts grow
	switch c.Step {
	case command.RestoreBegin:
		if c.ID == "" || late {
			return command.Invalid
		}
		if c.Ordered && r != nil && r.id == c.ID && r.loaded {
			return command.Duplicate // it is whole, and may be about to be opened
		}
		if r == nil && !s.blank() {
			return command.NotEmpty
		}
		s.wipe()
		s.restore = &restoring{id: strings.Clone(c.ID)}
		return command.OK
	case command.RestoreClear:
		if r == nil || late {
			return command.Duplicate
		}
		s.wipe()
		s.endRestore()
		return command.OK
	case command.RestoreLoad:
		switch {
		case r == nil || r.id != c.ID:
			return command.Invalid
		case r.loaded:
			return command.Duplicate
		case r.staged.Records != c.Records || r.staged.Sum() != c.Sum || len(s.ops.list) > 0:
			return command.Invalid
		}
		return s.loadRestored(c)
	case command.RestoreOpen:
		switch {
		case r == nil:
			return command.Duplicate
		case r.id != c.ID || !r.loaded && !c.Ordered:
			return command.Invalid
		case !r.loaded: // it was opened, with nothing in it, and then a late begin locked it again
			s.wipe()
		}
		s.endRestore()
		s.fx.origins = true
		return command.OK
	}
	return command.Invalid
}

func (s *Shard) endRestore() {
	s.restore = nil
	s.ops.delete([]byte{keyRestore})
}

// applyRestoreChunk lets the next write-back put records into the store.
func (s *Shard) applyRestoreChunk(c *command.RestoreChunk) command.ResultCode {
	r := s.restore
	switch {
	case r == nil || r.loaded || r.id != c.ID || c.Seq > r.next:
		return command.Invalid
	case c.Seq < r.next:
		return command.Duplicate
	case !s.stage(c.Pairs, Restorable, &r.staged):
		return command.Invalid
	}
	r.next++
	return command.OK
}

// restoreEpochStep exceeds the connections that a shard can get while the other shards are captured. Their messages can
// have the epochs of those connections in command.Order.
const restoreEpochStep = 1 << 32

// loadRestored makes state of the records, and ends what was true in the cluster that they come from: every
// connection. Records that do not fit together change nothing: all replicas find that alike.
func (s *Shard) loadRestored(c *command.Restore) command.ResultCode {
	own := s.meta
	empty := len(c.Meta) == 0 && c.Records == 0 // that shard had not applied anything
	if !empty && !s.loadStaged(c.Meta, inBackup) || s.contentDigest() != c.Digest {
		s.forgetRoutes()
		lanes := s.lanes
		s.resetRecords()
		s.meta, s.lanes, s.changed = own, lanes, true
		return command.Invalid
	}
	if !s.settings.Guarantees { // the backup has no ledger
		s.openLedger()
	}
	saved := s.settings
	s.applied, s.check, s.settings = own.applied, own.check, own.settings
	pause, jump := s.restoreClock(c, own.clock)
	if s.lastEpoch = max(own.lastEpoch, s.lastEpoch); max(saved.FeatureLevel, own.settings.FeatureLevel) >= levelWeakEntries {
		s.lastEpoch += restoreEpochStep
	}
	if c.KeepOrigin { // gateways and the leader's pump remember what this shard has originated before: no number comes again
		s.lastOrigin = max(own.lastOrigin, s.lastOrigin)
	}
	s.restore.loaded = true
	s.msgs.dropUploads()
	if c.ForgetPacketIDs {
		s.forgetPacketIDs()
	}
	// The settings of the backup arrive later, and a connection that was announced needs its end now.
	s.settings.ClientEvents = s.settings.ClientEvents || saved.ClientEvents
	for _, q := range s.queues.bySID() {
		if q.full {
			s.fx.full = append(s.fx.full, FullChange{Key: q.publicKey(), Full: true})
		}
		q.markDirty(s)
		q.kind.afterRestore(s, c, pause)
		if ss, ok := q.kind.(*session); ok && !ss.ended {
			s.liftOldExpiry(ss, &saved)
		}
	}
	if c.JumpPositions {
		s.raisePositionFloor(own.used.floor)
		s.jumpPositions(c.At)
	}
	for st := range s.streams.all {
		st.fork(s, jump)
	}
	s.settings = own.settings
	return command.OK
}

// wipe drops everything but lanes and counters, in memory and in the store.
func (s *Shard) wipe() {
	s.forgetRoutes()
	for _, q := range s.queues.byID {
		if q.full {
			s.fx.full = append(s.fx.full, FullChange{Key: q.key})
		}
	}
	own, lanes := s.meta, s.lanes
	s.resetRecords()
	s.meta, s.lanes, s.changed = own, lanes, true
	if s.restore != nil && s.restore.loaded { // the ledger is that of the abandoned backup
		s.openLedger()
	}
	s.ops.add(storeOp{key: []byte{0}, hi: []byte{keyLane}})
	s.ops.add(storeOp{key: []byte{keyLane + 1}, hi: []byte{keyMeta}})
	s.ops.add(storeOp{key: []byte{keyMeta + 1}, hi: []byte{0xff}})
	for _, l := range s.lanes {
		l.dirty = true
	}
}

// forgetRoutes lets the entry's effects say that no filter is subscribed to any more.
func (s *Shard) forgetRoutes() {
	for _, t := range s.tenants {
		for r := range t.routes.all {
			s.touchRoute(t, r)
			r.subs, r.queueing, r.live = 0, 0, nil
		}
	}
}
