package checker

func (s *story) life(seconds uint32) *story { return s.with(func(e *Event) { e.Lifetime = seconds }) }

func (s *story) noQuorum(from, to int64) *story {
	return s.outage("cut", "", from, to).add(Event{Kind: NoQuorum, T: from, End: to})
}

func timerCases() []borderCase {
	queued := func() *story { return begun().publish(1, 1, 10).life(20) }
	offline := func() *story {
		return subscribed("a/#", func(e *Event) { e.Expiry = 30 }).leaves("s", 10).noQuorum(1000, 36_000)
	}
	outage := func(until int64) *story { return queued().leaves("s", 20).noQuorum(1000, until) }
	returns := func(s *story, at int64) *story {
		return s.connect("s", 2, at, true).gets("s", 1, 1, 1, at+100).with(func(e *Event) { e.Conn = 2 })
	}
	crashed := func(wrongClock bool) *story {
		return queued().leaves("s", 20).add(Event{Kind: Fault, Err: "crash", T: 1000, End: 26_000, WrongClock: wrongClock})
	}
	return []borderCase{
		{"I12", "revived by an outage", returns(outage(26_000), 26_100).life(1)},
		{"I12", "revived by a crash", returns(crashed(false), 26_100).life(19)},
		{"ok", "a crash with a wrong clock", returns(crashed(true), 26_100).life(19)},
		{"I12", "not aged by an outage", returns(outage(11_000), 11_100).life(19)},
		{"ok", "aged by an outage", returns(outage(11_000), 11_100).life(9)},
		{"ok", "sent before an outage", queued().noQuorum(1000, 26_000).gets("s", 1, 1, 1, 26_100).life(20)},
		{"E5", "expired in the queue", queued().drained(1, 30_000)},
		{"I1", "missing before its expiry", queued().drained(1, 10_000)},
		{"I1", "passed over before its expiry", queued().publish(2, 1, 20).takes("s", 2, 1, 1, 5000).drained(1, 30_000)},
		{"D1", "only a late copy is left", queued().again(1, 1, 11).publish(2, 1, 20).takes("s", 2, 1, 1, 21_000).takes("s", 1, 1, 1, 21_002)},
		{"I4", "overtaken before its expiry", queued().again(1, 1, 11).publish(2, 1, 20).takes("s", 2, 1, 1, 30).takes("s", 1, 1, 1, 32)},
		{"ok", "aged in the queue", queued().gets("s", 1, 1, 1, 5000).life(15)},
		{"I12", "aged too fast", queued().gets("s", 1, 1, 1, 5000).life(10)},
		{"I12", "with a longer life", queued().gets("s", 1, 1, 1, 5000).life(21)},
		{"I12", "delivered after its expiry", queued().gets("s", 1, 1, 1, 30_000).life(1)},
		{"I1", "expired by a restore", queued().restore(20, 30).reconnect(30).drained(2, 50)},
		{"E5", "restored with a wrong clock", queued().restore(20, 30).with(func(e *Event) { e.WrongClock = true }).reconnect(30).drained(2, 50)},
		{"I10", "expired without a quorum", offline().connect("s", 2, 40_000, false)},
		{"U3", "expired after the quorum returned", offline().connect("s", 2, 66_000, false)},
		{"I15", "a delay that ran without a quorum", willed(5, false).noQuorum(1000, 9000).willComes(9500, 1)},
		{"ok", "a delay that paused without a quorum", willed(5, false).noQuorum(1000, 9000).willComes(13_100, 1)},
	}
}

func refusalCases() []borderCase {
	forbidden := func() *story { return begun().add(Event{Kind: Deny, T: 1, Topic: "a/+"}).publish(1, 1, 10) }
	full := func(qos byte) *story { return begun().publish(1, qos, 10).with(func(e *Event) { e.Code = 0x97 }) }
	return []borderCase{
		{"E10", "denied", forbidden().drained(1, 50)},
		{"E13", "a denied publish", begun().add(Event{Kind: Deny, T: 1, Topic: "a/b", Exception: "E13"}).publish(1, 1, 10).drained(1, 50)},
		{"I30", "denied and delivered", forbidden().takes("s", 1, 1, 1, 12)},
		{"U1", "only the resend was refused", full(1).again(1, 1, 11).takes("s", 1, 1, 1, 12)},
		{"I7", "a refused QoS 2 resend arrives", full(2).again(1, 1, 11).takes("s", 1, 2, 1, 12)},
	}
}
