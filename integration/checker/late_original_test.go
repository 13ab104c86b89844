package checker

func lateOriginalCases() []borderCase {
	// Messages 1 and 2 get no answer on the first connection, and the reason code on the second.
	resent := func(s *story, code byte) *story {
		answer := func(e *Event) { e.End, e.Code = 35e6, code }
		return s.publish(1, 1, 10).with(answer).publish(2, 1, 11).with(answer).
			connect("p", 2, 20, true).again(1, 2, 22).again(2, 2, 23)
	}
	arrive := func(s *story, order ...uint64) *story {
		for i, seq := range order {
			s.takes("s", seq, 1, 1, int64(40+2*i))
		}
		return s
	}
	cut := func(code byte) *story { return resent(begun().fault(9), code) }
	return []borderCase{
		{"I4", "late originals of refused resends", arrive(cut(0x97).publish(3, 1, 30).on(2), 3, 1, 2)},
		{"I4", "late originals in the wrong order", arrive(cut(0x97).publish(3, 1, 30).on(2), 3, 2, 1)},
		{"I4", "late originals of accepted resends", arrive(cut(0).publish(3, 1, 30).on(2), 3, 1, 2)},
		{"I4", "late originals without a fault", arrive(resent(begun(), 0x97).publish(3, 1, 30).on(2), 3, 1, 2)},
		{"I4", "late originals from a healthy node", arrive(resent(begun().outage("crash", "n2", 9, 50), 0x97).
			publish(3, 1, 30).on(2), 3, 1, 2)},
		{"I4", "an original overtaken on its own connection", arrive(cut(0x97), 2, 1)},
		{"I4", "an unanswered resend overtaken on its own connection", arrive(cut(0x97).publish(3, 1, 24).on(2).
			connect("p", 3, 30, true).again(1, 3, 32).again(2, 3, 33), 3, 1, 2)},
	}
}
