package checker

import "slices"

// checkBackfills is I47 for a queue that has no workers, and gets only one range.
func (s *streamIndex) checkBackfills(queue *Event) {
	name := queue.Stream.Queue
	for _, b := range s.byKind[Backfilled] {
		if b.Stream.Queue != name {
			continue
		}
		if !b.acked() {
			s.r.add("I47", "a backfill has failed", b)
			continue
		}
		log := s.streams[b.Stream.Name]
		for _, entry := range log.entries() {
			m := s.messages[entry.message()]
			queued := m.all(Queued, name)
			found := slices.ContainsFunc(queued, func(e *Event) bool { return e.Stream.ID == entry.Stream.ID })
			switch {
			case !matches(queue.Topic, m.Topic) || !b.covers(entry):
				if found && m.storedBefore(queue.T) {
					s.r.add("I47", "a backfill has queued a message from outside its range", queue, b, entry, queued[0])
				}
			case found && m.storedBefore(queue.T):
				s.r.Streams.Backfilled++
			case !found && (entry.T < b.T || m.storedBefore(b.T)) && !s.expired(log, m, b.End):
				s.r.add("I47", "a completed backfill has not queued a message with its ID", append(queued, b, entry)...)
			}
		}
	}
}

// covers reports whether an entry is in the time range of a backfill.
func (e *Event) covers(entry *Event) bool {
	return e.Stream.From <= entry.Stream.Time && entry.Stream.Time < e.Stream.To
}

// inBackfill reports whether a backfill, which delivers at least once, may have put a message into a queue.
func (s *streamIndex) inBackfill(m *produced, queue string) bool {
	entries := m.all(Replayed, "")
	return slices.ContainsFunc(s.byKind[Backfilled], func(b *Event) bool {
		return b.Stream.Queue == queue && (s.undone(m.T, b.End) || slices.ContainsFunc(entries, b.covers))
	})
}
