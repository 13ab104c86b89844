package state

import (
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// stream makes a share without members a partition of a stream. Its session is in Shard.streams instead of
// Shard.shares, and session.expiresAt is the time of its next trim. See cluster/internal/stream/DESIGN.md.
type stream struct {
	command.StreamConfig
	delayed bool // it is router.DelayedStream; never changes

	forks []uint64 // the end of each earlier timeline
	runs  []timeRun
	// unsortedTo follows the last entry that would have started a run beyond maxRuns.
	unsortedTo uint64
	// The entries below restoredTo come from a backup, and restores have advanced the clock by clockJump.
	restoredTo uint64
	clockJump  int64

	duplicates, cancelled uint64

	times *[]uint32 // of the newest entry, so that the next ones can share them
}

func (st *stream) timeline() uint32 { return uint32(len(st.forks)) }

func (ss *session) isStream() bool { return ss.share != nil && ss.share.stream != nil }

func (ss *session) isDelayed() bool { return ss.isStream() && ss.share.stream.delayed }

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
	ss := t.streams[c.Key]
	switch {
	case c.Op == command.StreamCreate, c.Op == command.StreamOpen, c.Op == command.StreamAdopt:
		return s.openStream(t, ss, c)
	case ss == nil || ss.share.stream.ID != c.Config.ID:
		return command.NoMatch
	case c.Op == command.StreamUpdate && !ss.isDelayed():
		s.updateStream(ss, c)
	case c.Op == command.StreamDelete, c.Op == command.StreamClose:
		s.endStream(ss)
	case c.Op == command.StreamCancel && ss.isDelayed():
		return s.cancelDelayed(ss, c.Offset)
	default:
		return command.Invalid
	}
	return command.OK
}

// openStream applies the operations that may create a partition. ss is the one that has the key, or nil.
func (s *Shard) openStream(t *tenant, ss *session, c *command.Stream) command.ResultCode {
	if !validStream(c.Key, &c.Config) {
		return command.Invalid
	}
	if ss != nil && ss.share.stream.ID != c.Config.ID {
		switch c.Op {
		case command.StreamCreate:
			return command.Occupied
		case command.StreamAdopt:
			s.tellStream(ss.key, command.StreamClose, &c.Config, 0)
			return command.OK
		}
		s.forgetStream(ss)
		ss = nil
	}
	created := ss == nil
	if created {
		s.lastSID++
		ss = newStream(t, c.Key, &c.Config)
		ss.sid = s.lastSID
		s.registerStream(ss)
	}
	// A partition that has missed a restore or a recovery was lost in it, so none of the old offsets is valid.
	for st := ss.share.stream; st.timeline() < c.Timeline; {
		st.forks = append(st.forks, 1)
	}
	if created || c.Op == command.StreamOpen {
		s.setRetention(ss, &c.Config)
	}
	s.queues.markDirty(ss)
	s.wakeReaders(ss)
	return command.OK
}

func newStream(t *tenant, key string, c *command.StreamConfig) *session {
	key = strings.Clone(key)
	home, p := router.CutPartition(key)
	p.Count = partitionCount(c.Partitions)
	st := &stream{StreamConfig: *c, delayed: home == router.StreamKey(router.DelayedStream)}
	st.Filter = strings.Clone(c.Filter)
	return &session{
		key: command.SessionKey{Tenant: t.name, ClientID: key}, tenant: t, box: newInbox(),
		share: &share{name: p.Mark(home), part: p, stream: st},
	}
}

// registerStream puts a partition into all indexes.
func (s *Shard) registerStream(ss *session) {
	t := ss.tenant
	s.addGroup(ss, ss.share.stream.Filter)
	if t.streams == nil {
		t.streams, t.streamTrie = make(map[string]*session), router.NewTrie[*session]()
	}
	t.streams[ss.key.ClientID] = ss
	t.streamTrie.Set(ss.share.route.filter, ss.sid, ss)
	s.queues.byID[ss.sid] = ss
	s.streams.insert(ss)
}

func (s *Shard) updateStream(ss *session, c *command.Stream) {
	old, config := ss.share.stream, c.Config
	if c.Keep.MaxAge {
		config.MaxAgeS = old.MaxAgeS
	}
	if c.Keep.MaxBytes {
		config.MaxBytes = old.MaxBytes
	}
	if c.Keep.Dedup {
		config.DedupS = old.DedupS
	}
	s.setRetention(ss, &config)
}

// setRetention takes the changeable part of a configuration, and passes it on if ss is a home.
func (s *Shard) setRetention(ss *session, c *command.StreamConfig) {
	st := ss.share.stream
	st.MaxAgeS, st.MaxBytes, st.DedupS = c.MaxAgeS, c.MaxBytes, c.DedupS
	if st.DedupS == 0 {
		s.forgetIDs(ss)
	}
	s.trimStream(ss, &trimBudget{})
	if ss.share.part.Index == 0 {
		s.tellStream(ss.key, command.StreamOpen, &st.StreamConfig, st.timeline())
	}
}

// tellStream sends an operation from a home to all other partitions.
func (s *Shard) tellStream(home command.SessionKey, op command.StreamOp, config *command.StreamConfig, timeline uint32) {
	for i := uint16(1); i < config.Partitions; i++ {
		key := router.Partition{Index: i, Count: config.Partitions}.Key(home.ClientID)
		c := command.Stream{Tenant: home.Tenant, Key: key, Op: op, Config: *config, Timeline: timeline}
		s.originateCommand(c.Tenant, key, command.AppendStream(nil, &c), nil)
	}
}

// endStream deletes a partition, and the whole stream if that is its home.
func (s *Shard) endStream(ss *session) {
	if ss.share.part.Index == 0 {
		s.tellStream(ss.key, command.StreamClose, &ss.share.stream.StreamConfig, 0)
	}
	s.forgetStream(ss)
}

// forgetStream deletes a partition from this shard and tells no other shard.
func (s *Shard) forgetStream(ss *session) {
	t, r := ss.tenant, ss.share.route
	s.touchRoute(r)
	r.groups = slices.DeleteFunc(r.groups, func(o *session) bool { return o == ss })
	t.streamTrie.Delete(r.filter, ss.sid)
	delete(t.streams, ss.key.ClientID)
	delete(s.queues.byID, ss.sid)
	s.streams.remove(ss)
	s.endInbox(ss, ss.box.count) // the ledger covers only queues
	s.retire(ss)
	s.wakeReaders(ss)
	if ss.inStore {
		s.ops.delete(keyPair(nil, keyStream, t.name, ss.key.ClientID))
	}
}

// forkStreams starts a new timeline in each partition after a restore or a recovery. It also reconnects homes and
// partitions, because either side may have been lost.
func (s *Shard) forkStreams(clockJump int64) {
	for ss := range s.streams.all {
		st := ss.share.stream
		st.forks = append(st.forks, ss.box.next)
		if clockJump > 0 {
			st.restoredTo, st.clockJump = ss.box.next, st.clockJump+clockJump
		}
		s.wakeReaders(ss)
		s.setRetention(ss, &st.StreamConfig)
		if home := ss.publicKey(); home != ss.key {
			c := command.Stream{Tenant: home.Tenant, Key: home.ClientID, Op: command.StreamAdopt, Config: st.StreamConfig, Timeline: st.timeline()}
			s.originateCommand(c.Tenant, c.Key, command.AppendStream(nil, &c), nil)
		}
	}
}

// wakeReaders records the effect that a partition has changed.
func (s *Shard) wakeReaders(ss *session) {
	if ss.woken != s.matcher.index {
		ss.woken = s.matcher.index
		s.fx.streams = append(s.fx.streams, StreamRef{Tenant: ss.key.Tenant, Key: ss.key.ClientID})
	}
}

// inStreams returns the part of inboxMessages and inboxBytes that is in no queue.
func (s *Shard) inStreams() (messages, bytes uint64) {
	for ss := range s.streams.all {
		messages, bytes = messages+ss.box.count, bytes+ss.box.bytes
	}
	return messages, bytes
}
