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
func (st *stream) stamp(seq uint64, clock, publishedAt int64) *[]uint32 {
	t := entryTimes{stored: clock, latest: publishedAt}
	if !st.delayed {
		if n := len(st.runs); n == 0 || n < maxRuns && publishedAt < st.runs[n-1].latest-runSkew {
			st.runs = append(st.runs, timeRun{first: seq})
		}
		if publishedAt < st.runs[len(st.runs)-1].latest-runSkew {
			st.unsortedTo = seq + 1
		}
		run := &st.runs[len(st.runs)-1]
		run.latest = max(run.latest, publishedAt)
		t.latest = run.latest
	}
	if st.times == nil || timesOf(*st.times) != t {
		st.times = t.ids()
	}
	return st.times
}

// clockError returns how much too early an entry's time is after a restore below feature level 19. Such a
// restore advances the clock by all outages of the old cluster too.
func (st *stream) clockError(c *entryInfo) int64 {
	if c.seq >= st.restoredTo {
		return 0
	}
	t := timesOf(c.ids)
	return min(max(t.latest-t.stored, 0), st.clockJump)
}

// publishToStreams appends a message to the matching partitions, and reports whether there was one.
func (s *Shard) publishToStreams(t *tenant, m *command.Message, msg *message) bool {
	list := s.shareHits[:0]
	t.streamTrie.Match(m.Topic, func(_ uint64, ss *session) {
		if ss.share.part.TakesFor(ss.share.name, m.Topic) {
			list = append(list, ss)
		}
	})
	slices.SortFunc(list, compareSID)
	s.shareHits = list
	for _, ss := range list {
		switch st := ss.share.stream; {
		case st.delayed:
			s.delay(ss, m, msg)
		case s.isRepeated(ss, m, st.DedupS):
			st.duplicates++
			s.queues.markDirty(ss)
		case planted("stream-append-skipped") && msg.hash%16 == 0:
		default:
			s.appendExpiring(ss, msg, 0, qosBits(m.QoS), st.stamp(ss.box.next, s.clock, m.PublishedAt))
			s.wakeReaders(ss)
			if ss.box.count == 1 || ss.overMaxBytes() {
				s.trimStream(ss, &trimBudget{entries: maxDrops, bytes: 2 * int64(msg.size())})
			}
		}
	}
	return len(list) > 0
}

// appendExpiring appends a message with the given expiry time instead of its own.
func (s *Shard) appendExpiring(ss *session, msg *message, expiresAt int64, bits entryBits, times *[]uint32) {
	if msg.expiresAt != expiresAt {
		msg = s.msgs.create(msg.body, expiresAt, msg.large)
	}
	s.appendEntry(ss, msg, bits, times)
}

// backfill queues a message for one partition of one shared subscription. It is never a reason to drop another.
func (s *Shard) backfill(p *command.Publish, raw []byte, large *body) command.ResultCode {
	ss := s.findShare(p.Tenant, p.Share)
	switch {
	case ss == nil:
		return command.NoMatch
	case p.Flags&command.Admitted == 0 && s.quarterFull(ss):
		return command.Full
	}
	msg := s.msgs.create(raw, s.expiryOf(&s.cmd.message), large)
	s.ledger.entered++
	s.witnessMatches(ss.tenant, 1, false)
	s.witnessPublish(FateQueued, ss, s.appendEntry(ss, msg, 0, nil))
	s.assign(ss)
	return command.OK
}

// quarterFull reports whether a backfill must wait. It thus stays below the alarm for a filling queue.
func (s *Shard) quarterFull(ss *session) bool {
	messages, bytes := s.limitsOf(ss)
	return ss.shareFull() || messages > 0 && 4*ss.box.count >= messages || bytes > 0 && 4*ss.box.bytes >= bytes
}
