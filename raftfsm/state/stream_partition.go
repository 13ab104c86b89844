package state

import (
	"fmt"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// streamPartition is what streams and delayed messages have in common: their record, their commands and their
// readers. See cluster/internal/group/stream/DESIGN.md.
type streamPartition struct {
	partition
	role streamRole // the same value as kind
	command.StreamConfig

	forks     StreamForks
	numbering router.StreamNumbering
	// The entries below restoredTo come from a backup, and restores have advanced the clock by clockJump.
	restoredTo uint64
	clockJump  int64
	times      *[]uint32 // of the newest entry, so that the next ones can share them
	sizes      sizeIndex

	// The record has these for both kinds. A delayedQueue uses only cancelled, and a stream only the others.
	trimAt                int64
	removedAt             int64 // see StreamView.RemovedAt
	runs                  []timeRun
	unsortedTo            uint64 // follows the last entry that would have started a run beyond maxRuns
	duplicates, cancelled uint64

	holds []*delayedHold // of a delayedQueue, oldest first
}

// streamRole is a stream or a delayedQueue.
type streamRole interface {
	queueOwner
	publish(s *Shard, m *command.Message, msg *message)
	// change applies the operations that only one of the two has.
	change(*Shard, *command.Stream) command.ResultCode
	// configured follows a change of the configuration.
	configured(*Shard)
	// hasRetention reports whether a missing offset is a gap for its readers.
	hasRetention() bool
}

// validStream reports whether a partition may have this key and this configuration.
func validStream(key string, c *command.StreamConfig) bool {
	home, p := router.CutPartition(key)
	name, ok := strings.CutPrefix(home, router.StreamPrefix)
	if name == router.DelayedStream {
		ok = ok && c.Filter == router.DelayedFilter && c.MaxAgeS == 0 && c.MaxBytes == 0 && c.DedupS == 0
	} else {
		ok = ok && router.CheckStreamName(name) == nil && !router.IsDelayed([]byte(c.Filter))
	}
	return ok && p.Key(home) == key && c.ID != 0 && validFilter(c.Filter) && !isShared(c.Filter) &&
		c.Partitions >= 1 && c.Partitions <= router.MaxPartitions && (p.Index == 0 || p.Count == c.Partitions)
}

func (s *Shard) applyStream(c *command.Stream) command.Result {
	code := command.Duplicate
	if c.Origin.Shard == 0 || s.takeOrigin(&c.Origin) {
		code = s.changeStream(c)
	}
	return command.Result{Code: code, Index: s.matcher.index, Gate: s.lastOrigin}
}

func (s *Shard) changeStream(c *command.Stream) command.ResultCode {
	t := s.makeTenant(c.Tenant)
	_, p := router.CutPartition(c.Key)
	fromHome := c.Op == command.StreamOpen || c.Op == command.StreamClose
	if t == nil || c.Op != command.StreamCancel && fromHome != (p.Index > 0) {
		return command.Invalid
	}
	st := t.streams[c.Key]
	switch {
	case c.Op == command.StreamCreate, c.Op == command.StreamOpen, c.Op == command.StreamAdopt:
		return s.openStream(t, st, c)
	case st == nil || !st.Is(&c.Config):
		return command.NoMatch
	case c.Op == command.StreamDelete, c.Op == command.StreamClose:
		st.end(s)
	default:
		return st.role.change(s, c)
	}
	return command.OK
}

// openStream applies the operations that may create a partition. st is the one that has the key, or nil.
func (s *Shard) openStream(t *tenant, st *streamPartition, c *command.Stream) command.ResultCode {
	if !validStream(c.Key, &c.Config) {
		return command.Invalid
	}
	if st != nil && !st.Is(&c.Config) {
		switch c.Op {
		case command.StreamCreate:
			return command.Occupied
		case command.StreamAdopt:
			s.tellStream(st.key, command.StreamClose, &c.Config, 0, 0)
			return command.OK
		}
		st.retirePositions(s)
		st.forget(s)
		st = nil
	}
	created := st == nil
	if created {
		s.lastSID++
		st = newStream(t, c.Key, &c.Config)
		st.sid = s.lastSID
		st.register(s)
		st.startPositions(s, c)
	}
	st.reachTimeline(s, c, created)
	if created || c.Op == command.StreamOpen {
		st.endImport(s, c)
		st.setRetention(s, &c.Config)
	}
	st.markDirty(s)
	st.wakeReaders(s)
	return command.OK
}

func newStream(t *tenant, key string, c *command.StreamConfig) (st *streamPartition) {
	key = strings.Clone(key)
	home, p := router.CutPartition(key)
	if home == router.StreamKey(router.DelayedStream) {
		d := new(delayedQueue)
		st, d.role, d.queue = &d.streamPartition, d, newQueue(d, delayedTraits, t, key)
	} else {
		k := new(stream)
		st, k.role, k.queue = &k.streamPartition, k, newQueue(k, streamTraits, t, key)
	}
	p.Count = partitionCount(c.Partitions)
	st.box, st.name, st.part, st.StreamConfig = newInbox(), p.Mark(home), p, *c
	st.Filter = strings.Clone(c.Filter)
	return st
}

// register puts a partition into all indexes.
func (st *streamPartition) register(s *Shard) {
	t := st.tenant
	st.addRoute(s, st.Filter)
	if t.streams == nil {
		t.streams, t.streamTrie = make(map[string]*streamPartition), router.NewTrie[*streamPartition]()
	}
	t.streams[st.key.ClientID] = st
	t.streamTrie.Set(st.route.filter, st.sid, st)
	s.streams.insert(st)
}

// setRetention takes the changeable part of a configuration, and passes it on if st is a home.
func (st *streamPartition) setRetention(s *Shard, c *command.StreamConfig) {
	st.MaxAgeS, st.MaxBytes, st.DedupS = c.MaxAgeS, c.MaxBytes, c.DedupS
	st.Restoring = st.Restoring && c.Restoring
	st.role.configured(s)
	if st.part.Index == 0 {
		s.tellStream(st.key, command.StreamOpen, &st.StreamConfig, st.timeline(), st.lastJump())
	}
}

// tellStream sends an operation from a home to all other partitions.
func (s *Shard) tellStream(home command.SessionKey, op command.StreamOp, config *command.StreamConfig, timeline uint32, base uint64) {
	for i := uint16(1); i < config.Partitions; i++ {
		key := router.Partition{Index: i, Count: config.Partitions}.Key(home.ClientID)
		c := command.Stream{Tenant: home.Tenant, Key: key, Op: op, Config: *config, Timeline: timeline, Base: base}
		s.originateCommand(c.Tenant, key, command.AppendStream(nil, &c), nil)
	}
}

// end deletes a partition, and the whole stream if that is its home.
func (st *streamPartition) end(s *Shard) {
	if st.part.Index == 0 {
		s.tellStream(st.key, command.StreamClose, &st.StreamConfig, 0, 0)
	}
	st.retirePositions(s)
	st.forget(s)
}

// forget deletes a partition from this shard and tells no other shard.
func (st *streamPartition) forget(s *Shard) {
	st.tenant.streamTrie.Delete(st.route.filter, st.sid)
	delete(st.tenant.streams, st.key.ClientID)
	s.streams.remove(st)
	st.deleteWithRoute(s) // nothing counts as dropped, because the ledger covers only queues
	st.wakeReaders(s)
}

// fork starts a new timeline after a restore or a recovery. It also reconnects homes and partitions, because either
// side may have been lost.
func (st *streamPartition) fork(s *Shard, clockJump int64) {
	st.endTimeline(st.box.next)
	if clockJump > 0 {
		st.restoredTo, st.clockJump = st.box.next, st.clockJump+clockJump
	}
	st.wakeReaders(s)
	st.setRetention(s, &st.StreamConfig)
	if home := st.publicKey(); home != st.key {
		c := command.Stream{Tenant: home.Tenant, Key: home.ClientID, Op: command.StreamAdopt, Config: st.StreamConfig, Timeline: st.timeline()}
		s.originateCommand(c.Tenant, c.Key, command.AppendStream(nil, &c), nil)
	}
}

func (*streamPartition) active() bool                     { return false } // readers only look
func (*streamPartition) afterLoad(*Shard) error           { return nil }
func (st *streamPartition) afterRecovery(s *Shard)        { st.fork(s, 0) }
func (st *streamPartition) describe(_ *Shard, f *Filling) { f.Filters = []string{st.Filter} }

// afterRestore leaves the fork to loadRestored, because replicas must originate its commands in the order of the keys.
func (st *streamPartition) afterRestore(s *Shard, _ *command.Restore, pause int64) {
	st.postponeIDs(s, pause)
}

func (st *streamPartition) label() string {
	return fmt.Sprintf("partition %d of %s", st.part.Index, st.publicKey().ClientID)
}

// wakeReaders records the effect that a partition has changed.
func (st *streamPartition) wakeReaders(s *Shard) {
	if st.woken != s.matcher.index {
		st.woken = s.matcher.index
		s.fx.streams = append(s.fx.streams, StreamRef{Tenant: st.key.Tenant, Key: st.key.ClientID})
	}
}

// inStreams returns the part of the totals of queueStore that belongs to streams and delayed messages.
func (s *Shard) inStreams() (messages, bytes uint64) {
	for st := range s.streams.all {
		messages, bytes = messages+st.box.count, bytes+st.box.bytes
	}
	return messages, bytes
}
