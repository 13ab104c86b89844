package checker

func storedOrderCases() []borderCase {
	// The two values have different QoS, so that I4 does not order them.
	two := func(at int64) *story { return begun().publish(1, 1, 10).retained().publish(2, 2, at).retained() }
	reversed := func(at int64) *story { return two(at).takes("s", 2, 2, 1, 30).takes("s", 1, 1, 1, 32) }
	resubscribed := func() *story {
		return two(20).unsubscribe("s", "a/#", 15).subscribe(1, "a/#", 25).takes("s", 1, 1, 1, 30).reads("p", "a/b", 2, 40).drained(1, 50)
	}
	afterWill := func(end int64, retain bool) *story {
		s := willed(0, false)
		s.events[2].WillRetain = retain
		return s.add(Event{Kind: Publish, T: 20, End: end, Client: "w", Conn: 1, Topic: "will/w", Seq: 2, QoS: 2, Retain: retain}).
			willComes(60, 1).willComes(70, 1).with(func(e *Event) { e.Seq, e.PacketID = 2, 9 })
	}
	abandoned := begun().connect("p", 2, 8, true).noAnswer().publish(1, 1, 9).on(2).noAnswer().retained().leaves("p", 10).on(2).
		connect("p", 3, 20, true).publish(2, 1, 25).on(3).retained().takes("s", 2, 1, 1, 30).takes("s", 1, 1, 1, 32)
	unstored := func() *story {
		return begun().publish(1, 1, 10).retained().publish(2, 0, 20).retained().takes("s", 1, 1, 1, 12).gets("s", 2, 0, 1, 22).reads("p", "a/b", 1, 40)
	}
	return []borderCase{
		{"I14", "QoS 0 is delivered and not stored", unstored()},
		{"ok", "QoS 0 at a limit of retained messages", unstored().add(Event{Kind: RetainedFull, T: 15, End: 30})},
		{"ok", "concurrent values in the stored order", reversed(11).reads("p", "a/b", 1, 40).drained(1, 50)},
		{"I14", "concurrent values in another order", reversed(11).reads("p", "a/b", 2, 40)},
		{"I14", "consecutive values in another order", reversed(20)},
		{"I14", "two subscribers disagree", reversed(11).connect("z", 1, 2, false).subscribe(1, "a/#", 5).as("z").
			takes("z", 1, 1, 1, 30).takes("z", 2, 2, 1, 32)},
		{"I14", "a backlog hides the retained value", resubscribed()},
		{"ok", "the retained value follows a backlog", resubscribed().gets("s", 2, 2, 1, 35).retained()},
		{"I4", "an acknowledged publish after the will", afterWill(22, false)},
		{"I4", "a retained publish after the retained will", afterWill(0, true)},
		{"I4", "an unanswered publish after the will", afterWill(0, false)},
		{"U1", "an unanswered publish of a failed node after the will", afterWill(0, false).fault(21)},
		{"I9", "a value from an abandoned CONNECT", abandoned},
	}
}
