package checker

import (
	"fmt"
	"maps"
	"slices"
)

const (
	// maxPosition is beyond the end of any run.
	maxPosition = 1 << 24
	// clockStep is the resolution of the broker's clock.
	clockStep = int64(1e6)
)

// place enters a delivery in the log of its stream, and compares it with what others have read at its offset (I43). It
// reports whether the position is valid.
func (s *streamIndex) place(m *produced, e *Event) bool {
	log, f := s.streams[e.Stream.Name], e.Stream
	if f.Position <= uint64(e.Count) || f.Position > maxPosition {
		s.r.add("I43", "a delivery has no valid position", e)
		return false
	}
	if !matches(log.Topic, e.Topic) {
		s.r.add("I42", "a stream has a message that does not match its filter", log.Event, e)
	}
	if f.ID == "" || f.Time == 0 || m.Stream.ID != "" && f.ID != m.Stream.ID || e.Props != m.Props {
		s.r.add("I43", "a delivery lacks the ID, the time or the properties of its message", m.Event, e)
	}
	for era := s.era(e.T); ; era++ {
		p := log.eras[era][f.Partition]
		for uint64(len(p)) <= f.Position {
			p = append(p, nil)
		}
		log.eras[era][f.Partition] = p
		if first := p[f.Position]; first == nil {
			p[f.Position] = e
		} else if !sameEntry(first, e) {
			s.r.add("I43", "one position has two different messages", first, e)
		}
		if era == len(s.rollbacks) || e.T > s.rollbacks[era].backup { // the backup may lack it
			return true
		}
	}
}

func sameEntry(a, b *Event) bool {
	return a.message() == b.message() && a.Stream.ID == b.Stream.ID && a.Stream.Time == b.Stream.Time
}

// entries returns the known entries at the end of the run, by partition and position.
func (l *streamLog) entries() (list []*Event) {
	last := l.eras[len(l.eras)-1]
	for _, part := range slices.Sorted(maps.Keys(last)) {
		list = append(list, last[part]...)
	}
	return slices.DeleteFunc(list, func(e *Event) bool { return e == nil })
}

// expired reports whether retention may have removed a message by a time.
func (s *streamIndex) expired(log *streamLog, m *produced, at int64) bool {
	return log.Keep != 0 && (at+clockStep >= m.dueAt()+int64(log.Keep)*1e9 || s.clockJumped(m.T, at))
}

// checkStored is I42. That a message also stays in the stream follows from I44 for a reader that starts last.
func (s *streamIndex) checkStored(log *streamLog) {
	found := map[msgKey][]*Event{}
	for _, e := range log.entries() {
		found[e.message()] = append(found[e.message()], e)
	}
	for _, e := range s.byKind[Produced] {
		m, at := s.messages[e.message()], found[e.message()]
		switch {
		case len(at) > m.copies(log.Stream.Dedup):
			s.r.add("I42", fmt.Sprintf("a message is in the stream %d times", len(at)), append(at, e)...)
		case !s.owed(m, log.Event):
		case len(at) > 0:
			s.r.Streams.Stored++
			if m.copies(log.Stream.Dedup) < m.copies(false) {
				s.r.Streams.Deduplicated++
			}
		case !s.expired(log, m, s.end):
			s.r.add("I42", "an acknowledged message is not in the stream", log.Event, e)
		}
	}
}

// checkOrder is the part of I43 about the order of a publisher's messages on a topic.
func (s *streamIndex) checkOrder(log *streamLog) {
	newest, seen := map[msgKey]*Event{}, map[msgKey]bool{}
	for _, e := range log.entries() {
		m, source := s.messages[e.message()], msgKey{publisher: e.Publisher, topic: e.Topic}
		// D1: a copy can follow later messages, and retention may have removed the original unread.
		isCopy := seen[e.message()] || m.copies(log.Stream.Dedup) > 1 && s.expired(log, m, s.end)
		seen[e.message()] = true
		switch last := newest[source]; {
		case last != nil && last.Stream.Partition != e.Stream.Partition:
			s.r.add("I43", "a topic is in two partitions", last, e)
		case last == nil || last.Seq < e.Seq:
			newest[source] = e
		case !isCopy && m.acked() && m.Stream.Delay == 0:
			s.r.add("I43", "a publisher's messages on a topic are stored out of order", m.Event, last, e)
		}
	}
}
