package checker

import (
	"fmt"
	"slices"
)

// checkAnswers is I48 and I54 to I56 for a queue with explicit answers.
func (q *queueIndex) checkAnswers() {
	x := q.indexAnswers()
	for _, e := range q.byKind[Produced] {
		m := q.messages[e.message()]
		x.checkJobKept(m)
		x.checkJobEnded(m)
		if x.single(m) {
			x.checkNumbers(m)
		}
	}
	held := map[*workerConn][]*handout{}
	for _, h := range x.handouts {
		x.checkOwnership(h)
		others := slices.DeleteFunc(held[h.conn], func(a *handout) bool { return a.alive <= h.T || !x.before(a, h) })
		if held[h.conn] = append(others, h); q.rules.Prefetch != 0 && len(others) >= q.rules.Prefetch {
			q.r.add("I48", fmt.Sprintf("a worker holds %d jobs", len(others)+1), q.created, others[0].Event, h.Event)
		}
	}
	if q.rules.Keyed {
		x.checkKeys()
		x.checkPublisherOrder()
	}
}

// checkJobKept checks that a job leaves its queue only by a "done" for its last delivery, or as a dead letter.
func (x *answerIndex) checkJobKept(m *produced) {
	handouts, kept := x.byJob[m.message()], slices.Concat(m.all(Queued, x.name), m.all(DeadLetter, x.name))
	finishes := func(h *handout) bool { return h.mayEndBy("done") && !x.returnsAfter(m, h) }
	switch {
	case len(kept) > x.entered(m, forever):
		x.r.add("I54", fmt.Sprintf("a job is in its queue %d times", len(kept)), x.story(m, kept...)...)
	case len(kept) == 0 && x.owed(m, x.created) && !slices.ContainsFunc(handouts, finishes):
		x.r.add("I54", "an acknowledged job is neither done, queued nor a dead letter", x.story(m)...)
	}
	for _, dead := range m.all(DeadLetter, x.name) {
		x.checkDeadJob(m, dead)
	}
}

// checkJobEnded checks that each copy of a job is finished or rejected once, and then not delivered again.
func (x *answerIndex) checkJobEnded(m *produced) {
	handouts := x.byJob[m.message()]
	for _, b := range handouts {
		if b.endedBy("done") {
			x.r.Streams.Answered++
		}
		ended := 0
		for _, a := range handouts {
			if a.endedBy("done", "reject") && x.before(a, b) {
				ended++
			}
		}
		if ended >= x.entered(m, b.T) {
			x.r.add("I54", "a job came again after its done or reject had counted", x.story(m)...)
		}
	}
}

// checkDeadJob checks that the reason of a dead letter is true.
func (x *answerIndex) checkDeadJob(m *produced, dead *Event) {
	handouts, limit := x.byJob[m.message()], x.created.Count
	require := func(ok bool, text string) {
		if !ok {
			x.r.add("I55", "a dead letter "+text, x.story(m, x.created, dead)...)
		}
	}
	endedBy := func(verb string) bool {
		return x.single(m) && slices.ContainsFunc(handouts, func(h *handout) bool { return h.endedBy(verb) && x.era(h.T) == x.era(dead.T) })
	}
	require(!endedBy("done"), "was finished by a worker")
	switch reason := dead.Stream.Reason; {
	case reason == "delivery_limit" && limit != 0:
		x.r.Streams.Exhausted++
		require(dead.Count == limit && limit <= x.failuresBetween(m, nil, nil) && !endedBy("reject"), "has not used exactly its attempts")
	case reason == "rejected":
		x.r.Streams.Refused++
		require(slices.ContainsFunc(handouts, func(h *handout) bool { return h.mayEndBy("reject") }), "was rejected by no worker")
	default:
		require(false, "has a reason that cannot apply")
	}
}

// checkOwnership checks that, without a fault, a worker keeps a job until its timeout, and its connection beyond that.
func (x *answerIndex) checkOwnership(h *handout) {
	timeout, started := int64(x.rules.AckTimeout)*1e9, h.T
	for _, e := range h.answers {
		read := e.End
		if x.rules.Prompt {
			read = e.T
		}
		if e.void() && (timeout == 0 || read < started+timeout-2*x.slack()) && !x.disturbed(h.T, e.End) {
			x.r.add("I54", "an answer within the timeout has not counted", append([]*Event{h.Event}, h.answers...)...)
		}
		if e.counts() {
			started = e.T
		}
	}
	c, due := h.conn, started+timeout
	unanswered := h.final == nil || h.final.T > due
	if c.lost && unanswered && timeout != 0 && due-x.slack() < c.to && c.to < due+x.slack() && !x.disturbed(h.T, c.to) {
		x.r.add("I55", "the broker has closed a worker's connection at the timeout of a job", x.created, h.Event)
	}
}
