package checker

import "slices"

// streamPlace is a position as a client has seen it.
type streamPlace struct {
	stream    string
	partition int
	position  uint64
}

// withoutJumps returns copies of the events in which offsets have replaced positions, so that the other rules can
// count messages. It checks that a position has one message, whatever restores have happened (I43). A Jumped event
// that is wrong leaves a hole or a collision, which those rules find.
func (s *streamIndex) withoutJumps(events []*Event) []*Event {
	jumps := slices.DeleteFunc(slices.Clone(events), func(e *Event) bool { return e.Kind != Jumped })
	seen, streamOf := map[streamPlace]*Event{}, map[string]string{}
	out := make([]*Event, len(events))
	for i, e := range events {
		c, f := *e, *e.Stream
		out[i], c.Stream = &c, &f
		switch e.Kind {
		case Jumped:
			continue
		case QueueCreated:
			streamOf[f.Queue] = f.Name
		}
		at, skipped := streamPlace{f.Name, f.Partition, f.Position}, false
		if f.Position, skipped = s.offsetOf(jumps, at, e.T); e.Kind == Replayed {
			if first := seen[at]; first == nil {
				seen[at] = e
			} else if !sameEntry(first, e) {
				s.r.add("I43", "one position has two different messages", first, e)
			}
		}
		if skipped && (e.Kind == Replayed || e.Kind == GapTold) {
			s.r.add("I43", "a delivery has a position inside a jump", e)
		}
		if f.Positions != nil {
			f.Positions = map[int]uint64{}
		}
		for partition, position := range e.Stream.Positions {
			f.Positions[partition], _ = s.offsetOf(jumps, streamPlace{streamOf[f.Queue], partition, position}, e.T)
		}
	}
	return out
}

// offsetOf returns the offset of the first message at or after a position at a time, and whether a jump skips the position.
func (s *streamIndex) offsetOf(jumps []*Event, at streamPlace, when int64) (offset uint64, skipped bool) {
	offset = at.position
	for _, e := range jumps { // ascending within a partition
		switch j := e.Stream; {
		case j.Name != at.stream || j.Partition != at.partition || s.era(e.T) != s.era(when):
		case at.position >= j.Position:
			offset, skipped = j.Offset+at.position-j.Position, false
		case offset >= j.Offset:
			offset, skipped = j.Offset, true
		}
	}
	return offset, skipped
}
