package checker

import (
	"cmp"
	"slices"
)

// checkTopicOwners is the part of I50 that gives a topic to one worker at a time.
func (q *queueIndex) checkTopicOwners() {
	longest := map[string]*attempt{} // by topic, the attempt so far that was held until the latest time
	for _, b := range q.arrived {
		a := longest[b.Topic]
		if q.heldUntil(b) < b.T { // the broker may have taken it back before it arrived
			continue
		}
		if a != nil && a.Client != b.Client {
			if q.r.Streams.Moved++; q.heldUntil(a) > b.T {
				q.r.add("I50", "two workers hold jobs of one topic", a.Event, b.Event)
			}
		}
		if a == nil || q.heldUntil(b) > q.heldUntil(a) {
			longest[b.Topic] = b
		}
	}
}

// checkTopicOrder is the part of I50 about order. A group has the order of its stream. In other queues, only the
// order of each publisher is known.
func (q *queueIndex) checkTopicOrder() {
	var jobs []*Event
	if q.group != nil {
		jobs = slices.DeleteFunc(slices.Clone(q.group.entries), func(e *Event) bool { return !q.includes(q.created, e) })
	} else {
		jobs = slices.DeleteFunc(slices.Clone(q.byKind[Produced]), func(e *Event) bool { return !q.owed(q.messages[e.message()], q.created) })
		slices.SortStableFunc(jobs, func(a, b *Event) int { return cmp.Compare(a.Seq, b.Seq) })
	}
	previous := map[msgKey]*produced{}
	for _, e := range jobs {
		source := msgKey{topic: e.Topic}
		if q.group == nil {
			source.publisher = e.Publisher
		}
		for _, b := range q.jobs[e.message()] {
			if m := previous[source]; m != nil && !q.rewoundBy(b.T) {
				q.checkFollows(m, b)
			}
		}
		previous[source] = q.messages[e.message()]
	}
}

// checkFollows checks that the job before a delivery in its topic had left the queue, or was with the same worker.
func (q *queueIndex) checkFollows(earlier *produced, b *attempt) {
	q.r.Streams.Ordered++
	// The history does not say when a job became a dead letter, and a restore can undo that.
	left := len(earlier.all(DeadLetter, q.name))+len(earlier.all(Retried, q.name)) > 0 || q.created.Count != 0 && q.undone(b.T, b.T)
	returned := false
	for _, a := range q.jobs[earlier.message()] {
		if a.conn == b.conn && q.precedes(a, b) {
			return
		}
		left = left || a.End != 0 && a.End <= b.T
		returned = returned || q.precedes(b, a) && q.era(a.T) == q.era(b.T) && q.entered(earlier, a.T) == 1
	}
	if !left || returned {
		q.r.add("I50", "a job has overtaken an earlier one of its topic", append(earlier.all(Assigned, q.name), earlier.Event, b.Event)...)
	}
}
