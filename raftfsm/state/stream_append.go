package state

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// entryTimes are the times of a stream's entry, in unix ms. They take the place of its subscription identifiers,
// so they are stored and hashed with it.
type entryTimes struct {
	stored int64 // by the group's clock
	latest int64 // the latest publish time of its run, up to this entry
}

func timesOf(ids []uint32) entryTimes {
	if len(ids) != 4 {
		return entryTimes{}
	}
	return entryTimes{int64(ids[0])<<32 | int64(ids[1]), int64(ids[2])<<32 | int64(ids[3])}
}

func (t entryTimes) ids() *[]uint32 {
	return &[]uint32{uint32(t.stored >> 32), uint32(t.stored), uint32(t.latest >> 32), uint32(t.latest)}
}

// timeRun is a range of entries in which entryTimes.latest never falls.
type timeRun struct {
	first  uint64
	latest int64
}

// A new run starts when a publish time is runSkew ms before the latest one, unless there are maxRuns.
const runSkew, maxRuns = 60_000, 32

// stamp returns the times of a new entry.
func (st *streamPartition) stamp(clock, latest int64) *[]uint32 {
	if t := (entryTimes{clock, latest}); st.times == nil || timesOf(*st.times) != t {
		st.times = t.ids()
	}
	return st.times
}

// extendRuns adds the next entry to the runs, and returns its entryTimes.latest.
func (st *stream) extendRuns(publishedAt int64) int64 {
	if n := len(st.runs); n == 0 || n < maxRuns && publishedAt < st.runs[n-1].latest-runSkew {
		st.runs = append(st.runs, timeRun{first: st.box.next})
	}
	run := &st.runs[len(st.runs)-1]
	if publishedAt < run.latest-runSkew {
		st.unsortedTo = st.box.next + 1
	}
	run.latest = max(run.latest, publishedAt)
	return run.latest
}

// clockError returns how much too early an entry's time is after a restore below feature level 19. Such a
// restore advances the clock by all outages of the old cluster too.
func (st *streamPartition) clockError(c *entryInfo) int64 {
	if c.seq >= st.restoredTo {
		return 0
	}
	t := timesOf(c.ids)
	return min(max(t.latest-t.stored, 0), st.clockJump)
}

// publishToStreams appends a message to the matching partitions, and reports whether there was one.
func (s *Shard) publishToStreams(t *tenant, m *command.Message, msg *message) bool {
	list := s.matcher.streams[:0]
	t.streamTrie.Match(m.Topic, func(_ uint64, st *streamPartition) {
		if st.part.TakesFor(st.name, m.Topic) {
			list = append(list, st)
		}
	})
	slices.SortFunc(list, byNumber)
	s.matcher.streams = list
	for _, st := range list {
		st.role.publish(s, m, msg)
	}
	return len(list) > 0
}

// appendExpiring appends a message with the given expiry time instead of its own.
func (st *streamPartition) appendExpiring(s *Shard, msg *message, expiresAt int64, bits entryBits, times *[]uint32) {
	if msg.expiresAt != expiresAt {
		msg = s.msgs.create(msg.body, expiresAt, msg.large)
	}
	st.add(s, msg, bits, times)
}

// backfill queues a message for one partition of one shared subscription. It is never a reason to drop another.
func (s *Shard) backfill(p *command.Publish, raw []byte, large *body) command.ResultCode {
	sh := s.findShare(p.Tenant, p.Share)
	switch {
	case sh == nil || sh.feed != nil:
		return command.NoMatch
	case p.Flags&command.Admitted == 0 && sh.quarterFull(s):
		return command.Full
	}
	msg := s.msgs.create(raw, s.expiryOf(&s.cmd.message), large)
	s.ledger.entered++
	s.witnessMatches(sh.tenant, 1, false)
	sh.witnessPublish(s, FateQueued, sh.add(s, msg, 0, nil))
	sh.assign(s)
	return command.OK
}

// quarterFull reports whether a backfill must wait. It thus stays below the alarm for a filling queue.
func (sh *share) quarterFull(s *Shard) bool {
	messages, bytes := sh.limits(&s.settings)
	return sh.anyFull() || messages > 0 && 4*sh.box.count >= messages || bytes > 0 && 4*sh.box.bytes >= bytes
}
