package state

import (
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// topicTable holds the topic IDs of a session in ascending order, in memory as in the store. It is one slice
// and no map, because most devices have a few topics and gateways keep their own index.
type topicTable []byte

// topicEntry is one entry of a table: ID (2 bytes), flags, length of the name (2 bytes), name.
type topicEntry []byte

const (
	topicHeader = 5
	// The flags of an entry.
	topicKnown    = 1 << 0
	topicByBroker = 1 << 1
	topicAccepted = 1 << 2
)

func (e topicEntry) id() uint16         { return binary.BigEndian.Uint16(e) }
func (e topicEntry) has(flag byte) bool { return e[2]&flag != 0 }
func (e topicEntry) name() []byte       { return e[topicHeader:] }

// all yields the entries. It stops at one that is truncated.
func (t topicTable) all() iter.Seq[topicEntry] {
	return func(yield func(topicEntry) bool) {
		for rest := t; len(rest) >= topicHeader; {
			size := topicHeader + int(binary.BigEndian.Uint16(rest[3:]))
			if size > len(rest) || !yield(topicEntry(rest[:size])) {
				return
			}
			rest = rest[size:]
		}
	}
}

func (t topicTable) list() (out []command.TopicID) {
	for e := range t.all() {
		out = append(out, command.TopicID{
			ID: e.id(), Name: string(e.name()), Known: e.has(topicKnown), ByBroker: e.has(topicByBroker),
			Accepted: e.has(topicAccepted),
		})
	}
	return out
}

// find returns the entry of a topic, or nil.
func (t topicTable) find(topic string) topicEntry {
	for e := range t.all() {
		if string(e.name()) == topic {
			return e
		}
	}
	return nil
}

// evictions returns the IDs that must go so that a name of the given length fits: the oldest ones that the
// broker has introduced. ok is false if even all of those are not enough.
func (t topicTable) evictions(length int) (ids []uint16, ok bool) {
	count, size := 1, length
	for e := range t.all() {
		count, size = count+1, size+len(e.name())
	}
	fits := func() bool { return count <= command.MaxTopicIDs && size <= command.MaxTopicIDBytes }
	for e := range t.all() {
		if fits() {
			break
		}
		if e.has(topicByBroker) {
			ids = append(ids, e.id())
			count, size = count-1, size-len(e.name())
		}
	}
	return ids, fits()
}

// with returns a new table that has one more entry, and lacks the evicted IDs, which must be in order.
func (t topicTable) with(id uint16, topic string, evicted []uint16) topicTable {
	out := make([]byte, 0, len(t)+topicHeader+len(topic))
	for e := range t.all() {
		if len(evicted) > 0 && evicted[0] == e.id() {
			evicted = evicted[1:]
			continue
		}
		out = append(out, e...)
	}
	out = append(binary.BigEndian.AppendUint16(out, id), topicByBroker)
	return append(binary.BigEndian.AppendUint16(out, uint16(len(topic))), topic...)
}

// applyRegister assigns a topic ID, and records which IDs the client knows.
func (s *Shard) applyRegister(c *command.Register) command.Result {
	ss, code := s.current(&c.Ref)
	if code != command.OK {
		return command.Result{Code: code}
	}
	if !ss.usesSN() || len(c.Topic) > 1<<16-1 || strings.ContainsAny(c.Topic, "+#\x00") ||
		len(c.Topic)+len(c.Known)+len(c.Unknown) == 0 {
		return command.Result{Code: command.Invalid}
	}
	n, r := ss.sn, command.Result{Code: command.OK}
	isNew := c.Topic != "" && n.topics.find(c.Topic) == nil
	var evicted []uint16
	if isNew {
		var ok bool
		if evicted, ok = n.topics.evictions(len(c.Topic)); !ok || n.lastID == command.LastTopicID {
			return command.Result{Code: command.Full}
		}
	}
	ss.editTopics(s, func() {
		n.topics.mark(c.Known, c.Unknown, s.marksAcceptedTopics())
		if isNew {
			if len(n.topics) == 0 && int(n.lastID)+int(c.Skip)+command.MaxTopicIDs <= command.LastTopicID {
				n.lastID += c.Skip
			}
			n.lastID++
			n.topics = n.topics.with(n.lastID, c.Topic, evicted)
		}
		if e := n.topics.find(c.Topic); e != nil {
			if !c.ByBroker {
				e[2] = topicKnown | e[2]&topicAccepted
			}
			r.SN = &command.SNResult{TopicID: e.id(), Forgotten: evicted}
		}
	})
	return r
}

// mark changes which IDs the client knows. It ignores IDs that have been evicted.
func (t topicTable) mark(known, unknown []uint16, remember bool) {
	for e := range t.all() {
		switch {
		case slices.Contains(unknown, e.id()):
			e[2] &^= topicKnown | topicAccepted
		case slices.Contains(known, e.id()):
			e[2] |= topicKnown
			if remember && e.has(topicByBroker) {
				e[2] |= topicAccepted
			}
		}
	}
}

// markAllUnknown makes gateways register each topic again before its next delivery.
func (ss *session) markAllUnknown(s *Shard) {
	ss.editTopics(s, func() {
		for e := range ss.sn.topics.all() {
			e[2] &^= topicKnown
		}
	})
}

// editTopics runs a change of a session's table, and keeps the digest, the quota and the store up to date.
func (ss *session) editTopics(s *Shard, edit func()) {
	ss.countTopics(s, -1)
	edit()
	ss.countTopics(s, 1)
	if n := ss.sn; !n.dirty && len(n.topics) > 0 {
		n.dirty = true
		s.dirtyBytes += int64(len(n.topics))
	}
	ss.markDirty(s)
}

// countTopics adds a session's table to the digest and to its tenant's usage, or subtracts it.
func (ss *session) countTopics(s *Shard, sign int) {
	t := ss.sn.topics
	if len(t) == 0 {
		return
	}
	hash := fold(recordHash(keyTopics, t), ss.sid)
	if sign > 0 {
		s.sum.add(hash)
		ss.tenant.inboxBytes += uint64(len(t))
	} else {
		s.sum.sub(hash)
		ss.tenant.inboxBytes -= uint64(len(t))
	}
}

// topics writes a session's table if it has changed. The table has its own record, because every wake and
// every acknowledgement rewrites that of the session.
func (w *writer) topics(ss *session) {
	if n := ss.sn; n != nil && n.dirty {
		n.dirty, n.inStore = false, true
		w.set(keyU64(w.key[:0], keyTopics, ss.sid), append(w.val[:0], n.topics...))
	}
}

func (s *Shard) loadTopics(k, v []byte) error {
	if len(k) != 9 {
		return fmt.Errorf("key of %d bytes: %w", len(k), ErrCorrupt)
	}
	ss := ownerOfRecord[*session](s, k)
	if ss == nil || ss.sn == nil {
		return fmt.Errorf("record belongs to no MQTT-SN session: %w", ErrCorrupt)
	}
	size, last := 0, uint16(0)
	for e := range topicTable(v).all() {
		if e.id() <= last || e.id() > ss.sn.lastID || len(e.name()) == 0 {
			break
		}
		size, last = size+len(e), e.id()
	}
	if size != len(v) {
		return fmt.Errorf("session %s has an invalid entry at byte %d: %w", ss.key.ClientID, size, ErrCorrupt)
	}
	ss.sn.topics, ss.sn.inStore = slices.Clone(v), true
	ss.countTopics(s, 1)
	return nil
}
