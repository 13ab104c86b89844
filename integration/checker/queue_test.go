package checker

import (
	"fmt"
	"testing"
)

// job adds a delivery that a worker acknowledges after a millisecond. Each worker has one connection and its own node.
func (s streamStory) job(label, worker string, seq uint64, number uint32, at int64) *Event {
	e := s.put(label, Assigned, at, seq, StreamFields{Queue: "q", Attempt: number, Nth: int(at)})
	e.Client, e.Node = worker, worker
	return e
}

func (s streamStory) worker(kind Kind, worker string, at int64) {
	s.put(fmt.Sprint(kind, " ", worker), kind, at, 0, StreamFields{Queue: "q"}).Client = worker
}

// crash adds a connection that gets job 1, and ends 100 ms later.
func (s streamStory) crash(worker string, number uint32, at int64) {
	s.worker(WorkerJoined, worker, at-5)
	s.job(worker, worker, 1, number, at).End = 0
	s.worker(WorkerLeft, worker, at+100)
}

// other adds a job that is published just before it arrives.
func (s streamStory) other(worker string, seq uint64, at int64) *Event {
	s.put(fmt.Sprint("m", seq), Produced, at-1, seq, StreamFields{})
	return s.job(fmt.Sprint("j", seq), worker, seq, 1, at)
}

// fault adds a fault of a node, or of all for "", that lasts for the whole story.
func (s streamStory) fault(node string) {
	s["fault"] = &Event{Kind: Fault, T: 1, End: 60_000 * ms, Node: node}
}

// poisoned has a job that crashes the workers x, y and z, and becomes a dead letter.
func poisoned() streamStory {
	s, rules := streamStory{}, QueueRules{Prefetch: 2, AckTimeout: 2, RetryDelay: 1, DeadLetterRejected: true}
	s.put("queue", QueueCreated, 1, 0, StreamFields{Queue: "q", Rules: &rules}).Count = 3
	s.put("m1", Produced, 10, 1, StreamFields{})
	s.crash("x", 1, 20)
	s.crash("y", 2, 1200)
	s.crash("z", 3, 3400)
	s.put("dead", DeadLetter, 9000, 1, StreamFields{Queue: "q", Reason: "delivery_limit"}).Count = 3
	return s
}

// hashed has three jobs of a topic. Worker x finishes two, and y the third. A fault lasts all the time.
func hashed() streamStory {
	s := streamStory{}
	s.put("queue", QueueCreated, 1, 0, StreamFields{Queue: "q", Rules: &QueueRules{Prefetch: 2, HashTopic: true}})
	s.other("x", 1, 100)
	s.other("x", 2, 200)
	s.other("y", 3, 300)
	s.fault("")
	return s
}

// grouped has a group that starts at the second of three messages, and is rewound to the third during a fault.
func grouped() streamStory {
	s := replayed()
	s.put("queue", QueueCreated, 100, 0, StreamFields{Name: "s", Queue: "q", From: 2, Rules: &QueueRules{Prefetch: 1, HashTopic: true}})
	s.job("j2", "x", 2, 0, 200)
	s.job("j3", "x", 3, 0, 300)
	s.put("rewind", Rewound, 400, 0, StreamFields{Queue: "q", Positions: map[int]uint64{0: 3}})
	s.job("again", "x", 3, 0, 500)
	s.fault("")
	return s
}

func TestAttemptRules_I45_I49(t *testing.T) {
	type st = streamStory
	reject := func(s st) { s["z"].End, s["z"].Code = 3401*ms, refused }
	late := func(s st) { s.crash("z", 3, 8000); s.other("z", 2, 8010) }
	checkStories(t, []storyCase{
		{"poison", poisoned, func(st) {}, valid},
		{"no number", poisoned, func(s st) { s["y"].Stream.Attempt, s["y"].Props = 0, "x" }, "I49: an MQTT 5"},
		{"MQTT 3.1.1", poisoned, func(s st) { s["y"].Stream.Attempt = 0 }, valid},
		{"above the limit", poisoned, func(s st) { s.crash("w", 4, 8000); s.fault("") }, "I49: a job has more"},
		{"above the limit with MQTT 3.1.1", poisoned, func(s st) { s.crash("w", 0, 8000) }, "I49: a job has more"},
		{"uncounted", poisoned, func(s st) { s.crash("w", 3, 8000); s.fault("x") }, "I49: a failed attempt"},
		{"node failure", poisoned, func(s st) { s.crash("w", 3, 3600); s.fault("z") }, valid},
		{"back", poisoned, func(s st) { s.crash("w", 2, 8000); s.fault("") }, "I49: an attempt number"},
		{"read late", poisoned, func(s st) { s.crash("y", 2, 8000); s.worker(WorkerJoined, "y", 5); s.fault("") }, valid},
		{"restored", poisoned, func(s st) { s.crash("w", 2, 8000); s.restore(3000, 7000) }, valid},
		{"reset by a restore", poisoned, func(s st) { s.crash("w", 1, 8000); s.restore(3000, 7000) }, "I49: an attempt number"},
		{"retried", poisoned, func(s st) { s["dead"].Kind = Retried; s.job("w", "w", 1, 1, 9100) }, valid},
		{"sent but not read", poisoned, func(s st) { s.drop("y") }, valid},
		{"counted twice", poisoned, func(s st) { s.drop("y", "worker-left y") }, "I49: an attempt was counted"},
		{"early", poisoned, func(s st) { s.crash("y", 2, 1100) }, "I49: a job came again"},
		{"delay does not grow", poisoned, func(s st) { s.crash("z", 3, 3100); s.fault("") }, "I49: a job came again"},
		{"early after unread attempts", poisoned, func(s st) { s.drop("x", "y"); s.crash("z", 3, 2900) }, "I49: a job came again"},
		{"not alone", poisoned, late, "I49: the last attempt"},
		{"not alone during a fault", poisoned, func(s st) { s.other("z", 2, 3410); s.fault("") }, "I49: the last attempt"},
		{"timed out", poisoned, func(s st) { late(s); s.worker(WorkerLeft, "y", 3200) }, valid},

		{"dead too soon", poisoned, func(s st) { s["dead"].Count = 2 }, "I45: a dead letter has not used"},
		{"dead too late", poisoned, func(s st) { s["dead"].Count = 4 }, "I45: a dead letter has not used"},
		{"invented failure", poisoned, func(s st) { s.drop("z", "worker-left z"); s.fault("") }, "I45: a dead letter has not used"},
		{"lost PUBACK", poisoned, func(s st) { s["z"].End = 3401 * ms }, valid},
		{"finished", poisoned, func(s st) { s["z"].End = 3401 * ms; s.drop("worker-left z") }, "I45: a dead letter was finished"},
		{"rejected", poisoned, func(s st) { reject(s); s["dead"].Stream.Reason = "rejected" }, valid},
		{"rejected and dropped", poisoned, func(s st) { reject(s); s.drop("dead") }, "I45: an acknowledged"},
		{"not rejected", poisoned, func(s st) { s["dead"].Stream.Reason = "rejected" }, "I45: a dead letter was rejected"},
		{"expired", poisoned, func(s st) { s["dead"].Stream.Reason, s["m1"].Lifetime = "expired", 4 }, valid},
		{"expired and dropped", poisoned, func(s st) { s["m1"].Lifetime = 4; s.drop("dead") }, "I45: an acknowledged"},
		{"not expired", poisoned, func(s st) { s["dead"].Stream.Reason, s["m1"].Lifetime = "expired", 10 }, "I45: a dead letter has not expired"},
		{"other reason", poisoned, func(s st) { s["dead"].Stream.Reason = "denied" }, "I45: a dead letter has a reason"},
	})
}

func TestWorkerRules_I48_I50(t *testing.T) {
	type st = streamStory
	slow := func(s st) { s["j1"].End, s["j2"].End = 350*ms, 360*ms }
	checkStories(t, []storyCase{
		{"handover", hashed, func(st) {}, valid},
		{"above the prefetch", hashed, func(s st) { slow(s); s.other("x", 3, 300).End = 370 * ms }, "I48"},
		{"skipped", hashed, func(s st) {
			s["j1"].End, s.other("x", 3, 300).End = 0, 400*ms
			s.other("x", 4, 400)
			s.job("again", "x", 1, 0, 500)
		}, valid},
		{"two workers", hashed, func(s st) { slow(s); s.other("x", 4, 400); s.other("y", 5, 500) }, "I50: two workers"},
		{"cut off", hashed, func(s st) { s["j2"].End = 900 * ms; s.job("again", "y", 2, 0, 250) }, valid},
		{"overtaken", hashed, slow, "I50: a job has overtaken"},
		{"swapped", hashed, func(s st) { s.job("j1", "x", 1, 0, 250) }, "I50: a job has overtaken"},
		{"lost PUBACK", hashed, func(s st) { s.job("again", "y", 2, 0, 250) }, valid},
		{"overtaken after a lost PUBACK", hashed, func(s st) { s.job("again", "y", 2, 0, 350) }, "I50: a job has overtaken"},
		{"twice", hashed, func(s st) { s.job("again", "y", 3, 0, 350) }, "I45: a job came again"},
		{"published twice", hashed, func(s st) { s.job("again", "y", 3, 0, 350); s["m3"].Count = 1 }, valid},
	})
}

func TestGroupRules_I51(t *testing.T) {
	type st = streamStory
	checkStories(t, []storyCase{
		{"group", grouped, func(st) {}, valid},
		{"skipped", grouped, func(s st) { s.drop("j3", "rewind", "again") }, "I51: a group has missed"},
		{"earliest", grouped, func(s st) { s.drop("rewind", "again"); s["queue"].Stream.From = Earliest }, "I51: a group has missed"},
		{"before the time", grouped, func(s st) { s.job("j1", "x", 1, 0, 150) }, "I51: a group got a message from"},
		{"before latest", grouped, func(s st) { s["queue"].Stream.From = Latest }, "I51: a group got a message from"},
		{"unfiltered", grouped, func(s st) { s["queue"].Topic = "u" }, "I51: a group got a message that"},
		{"out of order", grouped, func(s st) { s.job("j2", "x", 2, 0, 350) }, "I50: a job has overtaken"},
		{"fed twice", grouped, func(s st) { s.drop("rewind") }, "I51: a job came again"},
		{"fed twice after a rewind", grouped, func(s st) { s.job("third", "x", 3, 0, 600) }, "I51: a job came again"},
		{"rewound too far", grouped, func(s st) { s.worker(WorkerJoined, "y", 440); s.job("far", "y", 2, 0, 450) }, "I51: a job came again"},
		{"not rewound", grouped, func(s st) { s.drop("again") }, "I51: a group has missed"},
		{"rewind without an answer", grouped, func(s st) { s.drop("again"); s["rewind"].End = 0 }, valid},
		{"rewind undone", grouped, func(s st) { s.drop("again"); s.restore(350, 1000) }, valid},
		{"moved forward", grouped, func(s st) { s.drop("j2", "j3") }, valid},
	})
}
