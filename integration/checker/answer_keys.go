package checker

import (
	"cmp"
	"slices"
	"strings"
)

// keyOf returns the order key of a topic.
func (x *answerIndex) keyOf(topic string) string {
	levels := strings.Split(topic, "/")
	switch n := x.rules.KeyLevel; {
	case n == 0:
		return topic
	case n <= len(levels):
		return levels[n-1]
	}
	return ""
}

// checkKeys is the part of I56 that gives a key one job at a time, whoever has published it.
func (x *answerIndex) checkKeys() {
	latest, longest := map[string]*handout{}, map[string]*handout{} // by key; longest was alive until the latest time
	for _, b := range x.handouts {
		key := x.keyOf(b.Topic)
		if a := longest[key]; a != nil && x.before(a, b) && b.T < a.alive {
			x.r.add("I56", "two jobs of one key are in flight", slices.Concat([]*Event{a.Event, b.Event}, a.answers, b.answers)...)
		}
		if a := latest[key]; a != nil && a.message() != b.message() && x.before(a, b) {
			x.checkWaited(x.messages[a.message()], b)
		}
		if latest[key] = b; longest[key] == nil || b.alive > longest[key].alive {
			longest[key] = b
		}
	}
}

// checkPublisherOrder is the part of I56 about the order in which jobs start. I4 orders those of one topic. Without
// AcrossTopics, a job of another topic is earlier only if it was acknowledged before the next was sent.
func (x *answerIndex) checkPublisherOrder() {
	jobs := slices.Clone(x.byKind[Produced])
	slices.SortStableFunc(jobs, func(a, b *Event) int { return cmp.Compare(a.Seq, b.Seq) })
	previous := map[msgKey]*produced{}
	for _, e := range jobs {
		source := msgKey{publisher: e.Publisher, topic: x.keyOf(e.Topic)}
		if m := previous[source]; m != nil && (m.Topic == e.Topic || m.End < e.T || x.rules.AcrossTopics && m.QoS == e.QoS) {
			for _, b := range x.byJob[e.message()] {
				x.checkWaited(m, b)
			}
		}
		if m := x.messages[e.message()]; x.owed(m, x.created) {
			previous[source] = m
		}
	}
}

// checkWaited checks that an earlier job of its key can have left the queue before a delivery, and has not come back.
func (x *answerIndex) checkWaited(earlier *produced, b *handout) {
	x.r.Streams.Keyed++
	// The history does not say when a job reached the limit, and a restore can undo that.
	exhausted := func(e *Event) bool { return e.Stream.Reason == "delivery_limit" }
	left := slices.ContainsFunc(earlier.all(DeadLetter, x.name), exhausted) || x.created.Count != 0 && x.undone(b.T, b.T) ||
		slices.ContainsFunc(x.byJob[earlier.message()], func(a *handout) bool { return a.mayEndBy("done", "reject") && a.final.T <= b.T })
	if !left || x.returnsAfter(earlier, b) {
		x.r.add("I56", "a job has overtaken an earlier one of its key", x.story(earlier, append([]*Event{b.Event}, b.answers...)...)...)
	}
}
