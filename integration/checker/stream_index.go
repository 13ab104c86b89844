package checker

import (
	"fmt"
	"slices"
)

// streamIndex is the index of the events of stream_event.go.
type streamIndex struct {
	*timeline
	r        *Report
	byKind   map[Kind][]*Event
	byClient map[string][]*Event
	messages map[msgKey]*produced
	streams  map[string]*streamLog
	end      int64 // the time of the last event
}

// produced is a message with all other events that name it.
type produced struct {
	*Event
	events []*Event
}

// streamLog is the content of a stream, as far as any reader has seen it.
type streamLog struct {
	*Event
	// eras has the partitions before the first restore, and after each one.
	eras []map[int]partitionLog
}

// partitionLog has the first delivery of each position, or nil. Index 0 is unused.
type partitionLog []*Event

func (e *Event) message() msgKey { return msgKey{e.Publisher, e.Topic, e.Seq} }

func (x *index) checkStreams(r *Report) error {
	s := &streamIndex{
		timeline: &x.timeline, r: r, byKind: map[Kind][]*Event{}, byClient: map[string][]*Event{},
		messages: map[msgKey]*produced{}, streams: map[string]*streamLog{},
	}
	for _, e := range s.withoutJumps(x.streamEvents) {
		if err := s.add(e); err != nil {
			return err
		}
	}
	for _, e := range s.byKind[StreamCreated] {
		s.checkStored(s.streams[e.Stream.Name])
		s.checkOrder(s.streams[e.Stream.Name])
	}
	for _, e := range s.byKind[ReaderStarted] {
		s.checkReader(e)
	}
	for _, e := range s.byKind[QueueCreated] {
		s.checkQueue(e)
		s.checkBackfills(e)
	}
	s.checkDelayed()
	return nil
}

func (s *streamIndex) add(e *Event) error {
	if e.Kind != StreamCreated && e.Stream.Name != "" && s.streams[e.Stream.Name] == nil {
		return fmt.Errorf("history: %s names the unknown stream %q", e.Kind, e.Stream.Name)
	}
	switch e.Kind {
	case StreamCreated:
		log := &streamLog{Event: e}
		for range len(s.rollbacks) + 1 {
			log.eras = append(log.eras, map[int]partitionLog{})
		}
		s.streams[e.Stream.Name] = log
	case Produced:
		s.messages[e.message()] = &produced{Event: e}
	case Replayed, Assigned, Queued, DeadLetter, Retried, Released, Cancelled:
		m := s.messages[e.message()]
		if m == nil {
			s.r.add("I7", "nobody has published this message", e)
			return nil
		}
		m.events = append(m.events, e)
		if e.Kind == Replayed && !s.place(m, e) {
			return nil
		}
	case QueueCreated, ReaderStarted, GapTold, ReaderLeft, ReaderDrained, WorkerJoined, WorkerLeft, Rewound, Backfilled, Answered, Jumped:
	default:
		return fmt.Errorf("history: unknown kind %q", e.Kind)
	}
	s.byKind[e.Kind] = append(s.byKind[e.Kind], e)
	s.byClient[e.Client] = append(s.byClient[e.Client], e)
	s.end = e.T
	return nil
}

// all returns the message's events of one kind in a queue, or outside of queues for "".
func (m *produced) all(kind Kind, queue string) []*Event {
	return slices.DeleteFunc(slices.Clone(m.events), func(e *Event) bool { return e.Kind != kind || e.Stream.Queue != queue })
}

// copies returns how often the broker may store the message (D1).
func (m *produced) copies(dedup bool) int {
	if m.QoS == 2 || dedup && m.Stream.ID != "" {
		return 1
	}
	return 1 + int(m.Count)
}

// storedBefore reports whether every copy of the message was stored before a time.
func (m *produced) storedBefore(at int64) bool {
	return m.acked() && m.End < at && m.Stream.Delay == 0 && m.copies(false) == 1
}

// dueAt returns the earliest time at which the message may be published under its real topic.
func (m *produced) dueAt() int64 { return m.T + int64(m.Stream.Delay)*1e9 }

// final reports whether an operation has succeeded, and no restore can have undone it (E12).
func (s *streamIndex) final(e *Event) bool { return e.acked() && !s.undone(e.T, e.End) }

// owed reports whether a message must reach a stream or a queue.
func (s *streamIndex) owed(m *produced, created *Event) bool {
	return s.final(m.Event) && s.final(created) && m.T > created.End && matches(created.Topic, m.Topic) &&
		len(m.all(Cancelled, "")) == 0
}

// clockJumped reports whether a restore in a period has measured the age of its backup with a wrong clock (E12).
func (s *streamIndex) clockJumped(from, to int64) bool {
	return slices.ContainsFunc(s.rollbacks, func(b rollback) bool { return b.wrongClock && from < b.at && b.at < to })
}
