package checker

import (
	"fmt"
	"testing"
)

// hand adds a delivery, whose label is its answer topic, and the worker's answer 10 ms later, unless that is "".
func (s streamStory) hand(label, worker string, seq uint64, number uint32, at int64, answer string) {
	e := s.job(label, worker, seq, number, at)
	e.End, e.Topic, e.Stream.AnswerTopic = 0, s[fmt.Sprint("m", seq)].Topic, label
	if s.drop(label + "!"); answer != "" {
		s.answer(label+"!", label, worker, at+10, answer)
	}
}

func (s streamStory) answer(label, topic, worker string, at int64, answer string) *Event {
	e := s.put(label, Answered, at, 0, StreamFields{Queue: "q", AnswerTopic: topic, Answer: answer})
	e.Client = worker
	return e
}

// twoJobs has two jobs of one key. Worker x retries the first and y finishes it. Then z finishes the second.
func twoJobs() streamStory {
	s, rules := streamStory{}, QueueRules{Prefetch: 1, AckTimeout: 3, RetryDelay: 1, Explicit: true, Keyed: true, KeyLevel: 1}
	created := s.put("queue", QueueCreated, 1, 0, StreamFields{Queue: "q", Rules: &rules})
	created.Topic, created.Count = "#", 2
	s.put("m1", Produced, 10, 1, StreamFields{})
	s.put("m2", Produced, 20, 2, StreamFields{}).Topic = "t/other"
	s.hand("a", "x", 1, 1, 100, "retry")
	s.hand("b", "y", 1, 2, 2000, "done")
	s.hand("c", "z", 2, 1, 3000, "done")
	return s
}

func (s streamStory) dead(seq uint64, reason string, failures uint32) {
	e := s.put("dead", DeadLetter, 20_000, seq, StreamFields{Queue: "q", Reason: reason})
	e.Topic, e.Count = s[fmt.Sprint("m", seq)].Topic, failures
}

func TestAnswerRules_I48_I54(t *testing.T) {
	type st = streamStory
	again := func(s st) { s.hand("d", "x", 2, 1, 9000, "done") }
	checkStories(t, []storyCase{
		{"answered", twoJobs, func(st) {}, valid},
		{"finished by its PUBACK", twoJobs, func(s st) { s.drop("c!"); s["c"].End = 3001 * ms }, "I54: an acknowledged"},
		{"finished by a late answer", twoJobs, func(s st) { s["c!"].Code = noMatch; s.fault("") }, "I54: an acknowledged"},
		{"finished by a repeated answer", twoJobs, func(s st) {
			s["c!"].Stream.Answer = "release"
			s.answer("late", "c", "z", 3020, "done").Stream.NoCodes = true
		}, "I54: an acknowledged"},
		{"lost after a lost answer", twoJobs, func(s st) { s["c!"].End = 0; s.hand("d", "z", 2, 2, 9000, "") }, "I54: an acknowledged"},
		{"unconfirmed answer", twoJobs, func(s st) { s["c!"].End = 0 }, valid},
		{"rejected and dropped", twoJobs, func(s st) { s["c!"].Stream.Answer = "reject no" }, "I54: an acknowledged"},
		{"kept twice", twoJobs, func(s st) {
			s.dead(1, "rejected", 1)
			s.put("queued", Queued, 20_000, 1, StreamFields{Queue: "q"})
		}, "I54: a job is in its queue"},
		{"again after done", twoJobs, func(s st) { again(s); s.fault("") }, "I54: a job came again"},
		{"again after reject", twoJobs, func(s st) { again(s); s["c!"].Stream.Answer = "reject" }, "I54: a job came again"},
		{"again after a restore", twoJobs, func(s st) { again(s); s.restore(2500, 8000) }, valid},
		{"published twice", twoJobs, func(s st) { again(s); s["m2"].Count = 1 }, valid},
		{"read late", twoJobs, func(s st) { s.hand("d", "w", 2, 1, 9000, ""); s.fault("") }, valid},
		{"repeated", twoJobs, func(s st) { s.answer("late", "c", "z", 3020, "retry").Code = noMatch }, valid},
		{"repeated and counted", twoJobs, func(s st) { s.answer("late", "c", "z", 3020, "retry") }, "I54: a repeated"},
		{"repeated after a refusal", twoJobs, func(s st) { s.answer("refused", "c", "z", 3005, "retry").Code = refused }, valid},
		{"another worker's", twoJobs, func(s st) { s.answer("foreign", "c", "x", 3005, "done") }, "I54: an answer has counted on"},
		{"no answer topic", twoJobs, func(s st) { s["c"].Stream.AnswerTopic = "" }, "I54: a delivery has no"},
		{"same answer topic", twoJobs, func(s st) { s["c"].Stream.AnswerTopic = "a" }, "I54: two deliveries"},
		{"taken away", twoJobs, func(s st) { s["a!"].Code = noMatch }, "I54: an answer within"},
		{"read too late by the broker", twoJobs, func(s st) {
			s["a!"].Code, s["a!"].End, s["queue"].Stream.Rules.Prompt = noMatch, 5000*ms, true
		}, "I54: an answer within"},
		{"timed out", twoJobs, func(s st) { s.answer("a!", "a", "x", 4000, "done").Code = noMatch }, valid},
		{"taken away while working", twoJobs, func(s st) {
			s.answer("working", "c", "z", 5000, "working")
			s.answer("c!", "c", "z", 5500, "done").Code = noMatch
		}, "I54: an answer within"},
		{"above the prefetch", twoJobs, func(s st) { s.hand("c", "y", 2, 1, 2005, "done") }, "I48"},
	})
}

func TestExplicitAttemptRules_I55(t *testing.T) {
	type st = streamStory
	exhaust := func(s st) { s["b!"].Stream.Answer = "retry"; s.dead(1, "delivery_limit", 2) }
	closed := func(s st) {
		s.hand("c", "z", 2, 1, 3000, "")
		s.hand("d", "x", 2, 2, 8000, "done")
		s.worker(WorkerLeft, "z", 6100)
		s["worker-left z"].Err = "EOF"
	}
	checkStories(t, []storyCase{
		{"no number", twoJobs, func(s st) { s["b"].Stream.Attempt, s["b"].Props = 0, "x" }, "I55: an MQTT 5"},
		{"MQTT 3.1.1", twoJobs, func(s st) { s["b"].Stream.Attempt, s["b!"].Stream.NoCodes = 0, true }, valid},
		{"above the limit", twoJobs, func(s st) { s["b"].Stream.Attempt = 3 }, "I55: a job has more"},
		{"after the last attempt", twoJobs, func(s st) { s["queue"].Count, s["b"].Stream.Attempt = 1, 0 }, "I55: a job came again after"},
		{"uncounted retry", twoJobs, func(s st) { s["b"].Stream.Attempt = 1; s.fault("") }, "I55: a failed attempt"},
		{"uncounted silence", twoJobs, func(s st) { s["b"].Stream.Attempt = 1; s.drop("a!") }, "I55: a failed attempt"},
		{"node failure", twoJobs, func(s st) { s["b"].Stream.Attempt = 1; s.drop("a!"); s.fault("x") }, valid},
		{"back", twoJobs, func(s st) { s["a"].Stream.Attempt, s["b"].Stream.Attempt, s["queue"].Count = 2, 1, 3 }, "I55: an attempt number"},
		{"released", twoJobs, func(s st) { s["a!"].Stream.Answer, s["b"].Stream.Attempt = "release", 1 }, valid},
		{"counted release", twoJobs, func(s st) { s["a!"].Stream.Answer = "release" }, "I55: an attempt was counted"},
		{"sent but not read", twoJobs, func(s st) { s.drop("a", "a!"); s.worker(WorkerLeft, "x", 200) }, valid},
		{"early", twoJobs, func(s st) { s.hand("b", "y", 1, 2, 1000, "done") }, "I55: a job came again before"},
		{"own delay", twoJobs, func(s st) { s["a!"].Stream.Answer = "retry 100ms"; s.hand("b", "y", 1, 2, 300, "done") }, valid},
		{"own delay ignored", twoJobs, func(s st) { s["a!"].Stream.Answer = "retry 5s" }, "I55: a job came again before"},
		{"exhausted", twoJobs, exhaust, valid},
		{"dead too soon", twoJobs, func(s st) { exhaust(s); s.drop("b", "b!") }, "I55: a dead letter has not used"},
		{"dead and done", twoJobs, func(s st) { s.dead(1, "delivery_limit", 2) }, "I55: a dead letter was finished"},
		{"rejected", twoJobs, func(s st) { s["b!"].Stream.Answer = "reject no"; s.dead(1, "rejected", 2) }, valid},
		{"not rejected", twoJobs, func(s st) { exhaust(s); s.dead(1, "rejected", 2) }, "I55: a dead letter was rejected"},
		{"other reason", twoJobs, func(s st) { exhaust(s); s.dead(1, "denied", 2) }, "I55: a dead letter has a reason"},
		{"disconnected", twoJobs, closed, "I55: the broker has closed"},
		{"disconnected by a fault", twoJobs, func(s st) { closed(s); s.fault("z") }, valid},
	})
}

func TestKeyRules_I56(t *testing.T) {
	type st = streamStory
	during := func(s st) { s.hand("c", "z", 2, 1, 1000, "done") }
	checkStories(t, []storyCase{
		{"in flight together", twoJobs, func(s st) { s.hand("c", "z", 2, 1, 2005, "done"); s.fault("") }, "I56: two jobs"},
		{"during a retry delay", twoJobs, during, "I56: a job has overtaken"},
		{"of another publisher", twoJobs, func(s st) { during(s); s["m2"].Publisher, s["c"].Publisher = "o", "o" }, "I56: a job has overtaken"},
		{"of another key", twoJobs, func(s st) { during(s); s["queue"].Stream.Rules.KeyLevel = 0 }, valid},
		{"first", twoJobs, func(s st) { s.hand("c", "z", 2, 1, 50, "done") }, "I56: a job has overtaken"},
		{"first of two that were sent together", twoJobs, func(s st) { s.hand("c", "z", 2, 1, 50, "done"); s["m1"].End = 30 * ms }, valid},
		{"first of two across topics", twoJobs, func(s st) {
			s.hand("c", "z", 2, 1, 50, "done")
			s["m1"].End, s["queue"].Stream.Rules.AcrossTopics = 30*ms, true
		}, "I56: a job has overtaken"},
		{"after a lost answer", twoJobs, func(s st) {
			during(s)
			s["a!"].Stream.Answer, s["a!"].End = "done", 0
		}, "I56: a job has overtaken"},
		{"cut off", twoJobs, func(s st) { s.answer("a!", "a", "x", 5000, "done").Code = noMatch; s.fault("x") }, valid},
	})
}
