package checker

// change adds a confirmed change that is in force 2 ms later.
func (s *story) change(key, value string, at int64) *story {
	return s.add(Event{Kind: Changed, T: at, End: at + 1, Change: &ChangeFields{Key: key, Value: value, InForce: (at + 2) * ms}})
}

func (s *story) unseen() *story { return s.with(func(e *Event) { e.Change.InForce = 0 }) }

func (s *story) observes(key, value string, at int64) *story {
	return s.add(Event{Kind: Observed, T: at, End: at + 1, Client: "o", Change: &ChangeFields{Key: key, Value: value}})
}

func changeCases() []borderCase {
	raised := func() *story { return begun().change("k", "low", 1).change("k", "high", 100) }
	onlyLimit := func(limit string) *story { return begun().change("inbox.max_messages", limit, 1) }
	limited := func(limit string) *story { return onlyLimit(limit).change("inbox.overflow", "drop_oldest", 1) }
	dropped := func(s *story) *story {
		return s.publish(1, 1, 200).publish(2, 1, 210).takes("s", 2, 1, 1, 300).drained(1, 900)
	}
	resent := func(s *story) *story {
		return s.publish(1, 1, 200).publish(2, 1, 201).again(1, 1, 202).takes("s", 2, 1, 1, 300).takes("s", 1, 1, 1, 310)
	}
	refusal := func(s *story) *story { return s.publish(1, 1, 9000).with(func(e *Event) { e.Code = quotaExceeded }) }
	capped := func(s *story) *story { return s.publish(1, 1, 200).retained().gets("s", 1, 1, 1, 210).life(3600) }
	rewritten := func() *story {
		return begun().state(1, 10).connect("p", 2, 20, true).publish(2, 2, 30).on(2).retained()
	}
	// The CONNECT without an answer may have got the lower limit.
	returns := func(limit string) *story {
		return begun().change("mqtt.max_session_expiry", limit, 1).leaves("s", 10).connect("s", 2, 20, true).noAnswer().connect("s", 3, 30_000, false)
	}
	resumes := func(present bool) *story {
		return begun().change("mqtt.max_session_expiry", "6s", 1).publish(1, 2, 8).gets("s", 1, 2, 1, 9).leaves("s", 10).
			connect("s", 2, 20, true).noAnswer().connect("s", 3, 6000, true).noAnswer().connect("s", 4, 6100, present).deliver(1, 2, 4, 1, true, 6200)
	}
	return []borderCase{
		{"ok", "the new value", raised().observes("k", "high", 200)},
		{"ok", "either value during the change", raised().observes("k", "high", 100).observes("k", "low", 101)},
		{inForceRule, "a value before its change", raised().observes("k", "high", 50)},
		{inForceRule, "an old value that comes back", raised().fault(150).observes("k", "low", 200)},
		{"ok", "an old value while a fault delays the new one", raised().unseen().fault(150).observes("k", "low", 9000)},
		{inForceRule, "an old value long after the new one", raised().unseen().observes("k", "low", 9000)},
		{"ok", "either value after an unknown outcome", raised().noAnswer().observes("k", "low", 9000).observes("k", "high", 9100)},
		{"ok", "a late change", raised().noAnswer().change("k", "low", 200).observes("k", "high", 9000)},
		{inForceRule, "a change that is too late", raised().noAnswer().change("k", "low", 5000).observes("k", "high", 9000)},

		{"E6", "dropped at a low limit", dropped(limited("1"))},
		{"I1", "dropped although nobody chose drop_oldest", dropped(onlyLimit("1"))},
		{"D1", "only the resend is left", resent(limited("1"))},
		{"I4", "overtaken below the limit", resent(limited("1000"))},
		{"I1", "dropped below the limit", dropped(limited("1000"))},
		{"I1", "dropped after the limit was raised", dropped(limited("1").change("inbox.max_messages", "1000", 100).fault(150))},
		{"I1", "dropped before the limit was lowered", dropped(limited("1000").change("inbox.max_messages", "1", 400))},
		{"I1", "dropped under the policy refuse", dropped(onlyLimit("1").change("inbox.overflow", "refuse", 1))},

		{"ok", "refused at a low limit", refusal(onlyLimit("1").change("inbox.overflow", "refuse", 1))},
		{inForceRule, "refused under the policy drop_oldest", refusal(limited("1"))},
		{"ok", "refused at a quota", refusal(begun().change("quota.inbox_bytes", "1", 1))},
		{inForceRule, "refused after the quota was lifted", refusal(begun().change("quota.inbox_bytes", "1", 1).change("quota.inbox_bytes", "0", 100))},

		{"ok", "a lifetime from retained.expiry", capped(begun().change("retained.expiry", "1h", 1))},
		{"I12", "a lifetime without retained.expiry", capped(begun().change("retained.expiry", "1h", 1).change("retained.expiry", "0s", 100))},
		{"U3", "a session under a low limit", returns("6s")},
		{"ok", "a retransmission in a session that may have expired", resumes(true)},
		{"I2", "a retransmission in a session that has expired", resumes(false)},
		{"I10", "a session under a high limit", returns("720h")},

		{"ok", "the value of the later connection", rewritten().reads("p", "a/b", 2, 100)},
		{"I13", "the value of the earlier connection", rewritten().reads("p", "a/b", 1, 100)},
	}
}
