package state

import (
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/internal/msglog"
)

// A connected session gets a relayed QoS 0 message through its queue, so that the queue orders all values of a topic
// (I14). The entry is weak: it counts against neither the limits of the queue nor the quota of the tenant, so it
// takes no room from an acknowledged message. The connection may also skip it.

// levelWeakEntries is the feature level from which such a message becomes a weak entry.
const levelWeakEntries = 26

// maxQoS0Backlog is the size of a queue's weak entries from which it takes no more of them.
const maxQoS0Backlog = 64 << 20

// counted returns the part of a queue to which its limits apply.
func (b *inbox) counted() msglog.Size { return b.size().Minus(b.weak) }

// countWeak marks a part of what the queue and its tenant have counted as weak.
func (q *queue) countWeak(size msglog.Size) {
	q.box.weak = q.box.weak.Plus(size)
	q.tenant.inboxBytes -= size.Bytes
}

// uncountWeak is the opposite of countWeak.
func (q *queue) uncountWeak(size msglog.Size) {
	if q.countWeak(msglog.Size{}.Minus(size)); q.box.weak.Count == 0 {
		q.box.weakEnd = 0
	}
}

// noteWeak follows the queueing of a weak entry. It adds the entry to the notice of the session's Wake.
func (ss *session) noteWeak(s *Shard, seq uint64, source uint32) {
	if s.fx.weak == nil {
		s.fx.weak = map[*session]command.WeakNotice{}
	}
	n, begun := s.fx.weak[ss]
	if !begun {
		n.From = ss.box.weakEnd
	}
	n.End, n.Sources = seq+1, append(n.Sources, source)
	s.fx.weak[ss], ss.box.weakEnd = n, n.End
}

// WeakEntries returns the number and the size of the weak entries in a session's queue.
func (s *Shard) WeakEntries(key command.SessionKey) (count, bytes uint64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if ss := s.find(key); ss != nil && ss.box != nil {
		return ss.box.weak.Count, ss.box.weak.Bytes
	}
	return 0, 0
}

// hasRoomForQoS0 reports whether a session takes a message with the flag command.ToConnected. Below levelWeakEntries
// the message is an ordinary entry, and half of the limits is reserved for acknowledged ones.
func (ss *session) hasRoomForQoS0(s *Shard, msg *message) bool {
	if s.settings.FeatureLevel >= levelWeakEntries {
		return ss.box == nil || ss.box.weak.Bytes < maxQoS0Backlog
	}
	messages, bytes := ss.limits(&s.settings)
	var size msglog.Size
	if ss.box != nil {
		size = ss.box.size()
	}
	return !ss.full && size.Bytes < maxQoS0Backlog && (messages == 0 || 2*size.Count < messages) &&
		(bytes == 0 || size.Bytes+msg.size() <= bytes/2)
}
