package checker

import (
	"fmt"
	"slices"
)

// checkQueue is I45.
func (s *streamIndex) checkQueue(queue *Event) {
	name := queue.Stream.Queue
	for _, e := range s.byKind[Produced] {
		m := s.messages[e.message()]
		assigned, queued, dead := m.all(Assigned, name), m.all(Queued, name), m.all(DeadLetter, name)
		failures := slices.DeleteFunc(slices.Clone(assigned), func(d *Event) bool { return d.Err == "" })
		switch kept := slices.Concat(queued, dead); {
		case len(kept) > m.copies(queue.Stream.Dedup) && !s.inBackfill(m, name):
			s.r.add("I45", fmt.Sprintf("a job is in its queue %d times", len(kept)), append(kept, e)...)
		case len(dead) > 0:
			s.r.Streams.Dead++
			// U1: the broker cannot tell a worker that a fault has cut off from one that has crashed.
			if dead[0].Count < queue.Count || len(failures) < int(queue.Count) && !s.disturbed(m.T, dead[0].T) {
				s.r.add("I45", "a dead letter has not failed as often as the limit allows", append(assigned, queue, dead[0])...)
			}
		case slices.ContainsFunc(assigned, (*Event).acked):
			s.r.Streams.Done++
			s.r.Streams.Reassigned += min(1, len(failures))
		case len(queued) == 0 && !queue.Clean && s.owed(m, queue):
			s.r.add("I45", "an acknowledged job is neither finished, queued nor a dead letter", append(assigned, e)...)
		}
	}
}
