package session

import (
	"cmp"
	"hash/maphash"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// A persistent session gets a relayed QoS 0 message from its inbox, as a weak entry. The forward of that message only
// announces it, so that older entries of the same publisher and topic can give way to it, and later plain messages wait
// for it even if the local replica lags. No entry waits for its announcement.

// supersededAfter is how long a weak entry waits before it gives way to a newer one.
const supersededAfter = 2 * time.Second

// weakEntries has a record for each publisher and topic whose announcements and entries do not match up yet, so it is
// empty for a client that keeps up. Conn.mu guards it, and Config.QueueMessages bounds it.
type weakEntries struct {
	seed     maphash.Seed
	bySource map[uint64]weakSource // nil while it is empty
	index    weakIndex
	held     heldQueue
	// forgotten counts the announcements that the limit has displaced, and recovered those that measureLoop has made up for.
	forgotten, recovered uint32
	unread               bool // the session was resumed, and its inbox has not been read since
	measuring            bool // measureLoop runs
	// lastCancelled is the source and the version of the last cancelled entry. Its other copies follow it in the inbox.
	lastCancelled [2]uint64
	// mayRelieve lets one starved source send an old value. Only another entry sets it, so that old values cannot keep a
	// client behind by themselves.
	mayRelieve bool
}

// weakSource holds values of Message.Version, and times of node.now.
type weakSource struct {
	finished   uint64 // the last entry that was sent or dropped
	superseded uint64 // the entries up to this one give way to a newer one
	// starvesAt is supersededAfter later than the first entry that has given way since one was sent, or 0. A client that
	// stays behind never reaches the newest entry, and would otherwise get no value at all.
	starvesAt int64
	// The newest announcement, and an earlier one whose age stands for that of all entries up to it.
	newest, aging     uint64
	newestAt, agingAt int64
}

// isAnnounced reports whether a message is a relayed one with QoS 0.
func isAnnounced(m *command.Message) bool { return m.QoS == 0 && m.Version != 0 }

func (sc *scheduler) announce(m *command.Message) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	sc.weakLocked().announce(m, sc.now(), sc.cfg.QueueMessages)
}

func (sc *scheduler) weakLocked() *weakEntries {
	if sc.weak == nil {
		sc.weak = new(weakEntries)
	}
	return sc.weak
}

func (w *weakEntries) find(m *command.Message) (key uint64, s weakSource, known bool) {
	if w.seed == (maphash.Seed{}) {
		w.seed = maphash.MakeSeed()
	}
	key = maphash.Bytes(w.seed, m.Topic)*31 + maphash.String(w.seed, m.Publisher)
	s, known = w.bySource[key]
	return key, s, known
}

// update stores a record, or removes it if the last announced entry is the last finished one.
func (w *weakEntries) update(key uint64, s weakSource) {
	switch {
	case s.finished == s.newest:
		if delete(w.bySource, key); len(w.bySource) == 0 {
			w.bySource = nil
		}
	case w.bySource == nil:
		w.bySource = map[uint64]weakSource{key: s}
	default:
		w.bySource[key] = s
	}
}

// announce notes that a message is or will be in the inbox. At the limit it forgets an arbitrary source.
func (w *weakEntries) announce(m *command.Message, now int64, limit int) {
	key, s, known := w.find(m)
	if m.Version <= s.newest {
		return
	}
	if !known && len(w.bySource) >= limit {
		for other := range w.bySource {
			delete(w.bySource, other)
			break
		}
		w.forgotten++
	}
	s.age(now)
	if s.newest, s.newestAt = m.Version, now; s.aging <= s.finished {
		s.aging, s.agingAt = m.Version, now
	}
	w.update(key, s)
}

// finished notes that an entry was sent or dropped, which often precedes its announcement. That may never come, so
// such records may use only half of the limit.
func (w *weakEntries) finished(m *command.Message, limit int) {
	if key, s, known := w.find(m); known || len(w.bySource) < limit/2 {
		s.finished = m.Version
		w.update(key, s)
	}
}

// awaits reports whether the inbox may hold unsent entries with the publisher and topic of a message.
func (w *weakEntries) awaits(m *command.Message) bool {
	if w == nil || w.bySource == nil {
		return false
	}
	_, s, _ := w.find(m)
	return s.newest > s.finished
}

// withdraw forgets the announcements of a message's source up to a version, because the inbox has no unsent entry for them.
func (w *weakEntries) withdraw(m *command.Message, version uint64) {
	if key, s, known := w.find(m); known {
		s.finished = max(s.finished, version)
		w.update(key, s)
	}
}

// cancels reports whether a weak entry gives way to a newer one.
func (w *weakEntries) cancels(d *Delivery, now int64) bool {
	key, s, _ := w.find(&d.Msg)
	aged := s
	switch aged.age(now); {
	case d.Msg.Version > aged.superseded, d.Msg.Version <= s.finished: // a further copy shares the fate of the first
	case s.starvesAt == 0 || now < s.starvesAt || !w.mayRelieve:
		s.starvesAt = cmp.Or(s.starvesAt, now+int64(supersededAfter))
		w.bySource[key], w.lastCancelled = s, [2]uint64{key, d.Msg.Version}
	}
	return d.Msg.Version != 0 && w.lastCancelled == [2]uint64{key, d.Msg.Version}
}

// sent notes that an entry of any kind has gone to the client.
func (w *weakEntries) sent(d *Delivery) {
	if w == nil || w.bySource == nil {
		return
	}
	if w.mayRelieve = true; !d.Weak {
		return
	}
	if key, s, _ := w.find(&d.Msg); s.starvesAt != 0 {
		s.starvesAt = 0
		w.bySource[key], w.mayRelieve = s, false
	}
}

// age supersedes the entries that are known to have waited for supersededAfter, except the newest.
func (s *weakSource) age(now int64) {
	switch {
	case s.aging >= s.newest:
	case now-s.newestAt >= int64(supersededAfter):
		s.superseded, s.aging, s.agingAt = max(s.superseded, s.newest-1), s.newest, s.newestAt
	case now-s.agingAt >= int64(supersededAfter):
		s.superseded, s.aging, s.agingAt = max(s.superseded, s.aging), s.newest, s.newestAt
	}
}
