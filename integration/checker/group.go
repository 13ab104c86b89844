package checker

import "slices"

// groupIndex relates a consumer group to its stream, which must keep its messages for the whole run.
type groupIndex struct {
	// starts are the QueueCreated and all Rewound events. Each begins a pass over the stream.
	starts []*Event
	// entries has the first entry of each matching message, in the order of the stream, and last the final one.
	entries []*Event
	last    map[msgKey]*Event
	// newest is the highest publish time in a partition up to an entry. The times are not sorted.
	newest map[*Event]int64
}

func (q *queueIndex) indexGroup() *groupIndex {
	g := &groupIndex{starts: append([]*Event{q.created}, q.events(Rewound)...), last: map[msgKey]*Event{}, newest: map[*Event]int64{}}
	newest := map[int]int64{}
	for _, e := range q.streams[q.created.Stream.Name].entries() {
		newest[e.Stream.Partition] = max(newest[e.Stream.Partition], e.Stream.Time)
		if g.last[e.message()] == nil && matches(q.created.Topic, e.Topic) {
			g.entries = append(g.entries, e)
		}
		g.last[e.message()], g.newest[e] = e, newest[e.Stream.Partition]
	}
	return g
}

// checkGroup is I51, apart from the duplicates that checkRepeats finds.
func (q *queueIndex) checkGroup() {
	for _, a := range q.arrived {
		if m := q.messages[a.message()]; !matches(q.created.Topic, a.Topic) {
			q.r.add("I51", "a group got a message that does not match its filter", q.created, a.Event)
		} else if q.passes(m, a.T) == 0 {
			q.r.add("I51", "a group got a message from before its start", q.created, m.Event, q.group.last[a.message()], a.Event)
		}
	}
	for _, entry := range q.group.entries {
		m := q.messages[entry.message()]
		if q.excludes(q.created, m) {
			q.r.Streams.Withheld++
		}
		for _, start := range q.group.starts {
			if q.final(start) && q.includes(start, entry) && !q.passedOver(start, entry) {
				q.checkFed(m, start, entry)
			}
		}
	}
}

// checkFed checks that a pass has brought a message to a worker.
func (q *queueIndex) checkFed(m *produced, start, entry *Event) {
	assigned := m.all(Assigned, q.name)
	switch done := slices.ContainsFunc(assigned, func(e *Event) bool { return e.End >= start.T && q.completes(e) }); {
	case !done && len(m.all(DeadLetter, q.name)) == 0:
		q.r.add("I51", "a group has missed a message of its stream", append(assigned, start, entry)...)
	case start == q.created:
		q.r.Streams.Fed++
	case done && assigned[0].T < start.T:
		q.r.Streams.Refed++
	}
}

// includes reports whether a pass certainly begins at or before an entry.
func (q *queueIndex) includes(start, entry *Event) bool {
	switch f := start.Stream; {
	case f.Positions != nil:
		return entry.Stream.Position >= f.Positions[entry.Stream.Partition]
	case f.From == Latest:
		return start.End != 0 && q.messages[entry.message()].T > start.End
	default:
		return entry.Stream.Time >= f.From
	}
}

// excludes reports whether a pass certainly begins after all copies of a message.
func (q *queueIndex) excludes(start *Event, m *produced) bool {
	switch f, entry := start.Stream, q.group.last[m.message()]; {
	case entry == nil: // a restore has removed it
		return false
	case f.Positions != nil:
		return !q.includes(start, entry)
	default:
		return m.storedBefore(start.T) && (f.From == Latest || q.group.newest[entry] < f.From)
	}
}

// tookEffectBy returns a time after which a start no longer moves the group. One without an answer may be late (U1).
func (q *queueIndex) tookEffectBy(start *Event) int64 {
	if start.acked() {
		return start.End
	}
	return q.deadline(start.T, recovery)
}

// passedOver reports whether a later rewind may have moved the group forward past an entry.
func (q *queueIndex) passedOver(start, entry *Event) bool {
	return slices.ContainsFunc(q.group.starts[1:], func(e *Event) bool { return q.tookEffectBy(e) > start.T && !q.includes(e, entry) })
}

// passes returns how often the group may have been fed a message by a time.
func (q *queueIndex) passes(m *produced, at int64) (n int) {
	for _, start := range q.group.starts {
		switch {
		case start.T > at || q.excludes(start, m):
		case q.tookEffectBy(start) < m.T: // no earlier pass has seen the message
			n = max(n, 1)
		default:
			n++
		}
	}
	return n
}

// rewoundBy reports whether the queue is a group that may have been rewound by a time.
func (q *queueIndex) rewoundBy(at int64) bool {
	return q.group != nil && len(q.group.starts) > 1 && q.group.starts[1].T <= at
}
