package checker

import (
	"slices"
	"testing"
)

func qos0Cases() []borderCase {
	return slices.Concat(atMostOnceCases(), lastQoS0ValueCases(), qos0OrderCases(), qos0WillCases())
}

func TestQoS0ExcusesNoLoss(t *testing.T) {
	wantRules(t, begun().publish(1, 1, 10).state(2, 20).gets("s", 2, 0, 1, 30).drained(1, 50), "I1")
}

// state lets the publisher retain a value at QoS 0.
func (s *story) state(seq uint64, at int64) *story {
	return s.publish(seq, 0, at).noAnswer().retained()
}

func atMostOnceCases() []borderCase {
	returned := func() *story {
		return subscribed("a/#", transient).fault(9).state(1, 10).gets("s", 1, 0, 1, 12).leaves("s", 20).
			connect("s", 2, 25, false).clean().subscribe(2, "a/#", 30).gets("s", 1, 0, 2, 40)
	}
	workers := func() *story {
		return new(story).connect("p", 1, 1, false).member("a", 1, 2).member("b", 1, 2).state(1, 10)
	}
	both := func() *story { return workers().gets("a", 1, 0, 1, 12).gets("b", 1, 0, 1, 40) }
	return []borderCase{
		{"I3", "QoS 0 again in the next session", returned()},
		{"ok", "QoS 0 again with RETAIN", returned().retained()},
		{"I3", "QoS 0 again on the replaced connection", begun().state(1, 10).connect("s", 2, 11, true).
			gets("s", 1, 0, 2, 14).gets("s", 1, 0, 1, 15)},
		{"I16", "QoS 0 to two members", both()},
		{"I16", "QoS 0 to two members during a fault", both().fault(11)},
		{"ok", "QoS 0 to one member", workers().gets("a", 1, 0, 1, 12).rests("a", 1, 50)},
		{"ok", "QoS 0 to no member", workers().reads("p", "a/b", 1, 40).rests("a", 1, 50)},
	}
}

func lastQoS0ValueCases() []borderCase {
	missed := func() *story {
		return begun().state(1, 10).gets("s", 1, 0, 1, 12).state(2, 30).reads("p", "a/b", 2, 60).drained(1, 70)
	}
	downgraded := begun().with(func(e *Event) { e.QoS, e.Code = 0, 0 }).publish(1, 1, 10).retained()
	will := func(resumed int64) *story {
		return begun().connect("p", 2, 10, true).with(qos0Will).with(func(e *Event) { e.WillRetain = true }).
			reconnect(resumed).leaves("p", 5000).on(2).reads("p", "a/b", 9, 7000).drained(2, 9000)
	}
	return []borderCase{
		{"I14", "the last QoS 0 value is missing", missed()},
		{"I14", "the last QoS 0 value is missing after a reconnect", missed().reconnect(15)},
		{"I14", "a QoS 0 subscription misses the last value", downgraded.reads("p", "a/b", 1, 60).drained(1, 70)},
		{"I14", "an earlier plain message cancels nothing", begun().publish(1, 0, 10).noAnswer().gets("s", 1, 0, 1, 12).state(2, 30).
			reads("p", "a/b", 2, 60).drained(1, 70)},
		{"I14", "a plain message that has not arrived cancels nothing", missed().publish(3, 0, 35).noAnswer()},
		{"ok", "a later plain message cancels the last QoS 0 value", missed().publish(3, 0, 35).noAnswer().gets("s", 3, 0, 1, 37)},
		{"I14", "a retained QoS 0 will is missing", will(20)},
		{"E2", "a retained QoS 0 will while offline", will(4999)},
		{"E2", "the last QoS 0 value during a fault", missed().fault(31)},
		{"E2", "the last QoS 0 value while offline", missed().reconnect(28)},
		{"ok", "the last QoS 0 value at a limit", missed().gets("s", 2, 0, 1, 32).add(Event{Kind: RetainedFull, T: 20, End: 40})},
		{"ok", "only the last QoS 0 value", begun().state(1, 10).state(2, 30).gets("s", 2, 0, 1, 32).
			reads("p", "a/b", 2, 60).drained(1, 70)},
	}
}

func qos0OrderCases() []borderCase {
	swapped := func(qos byte) *story {
		return begun().publish(1, qos, 10).noAnswer().retained().leaves("p", 11).connect("p", 2, 15, true).
			publish(2, qos, 20).on(2).gets("s", 2, qos, 1, 22).gets("s", 1, qos, 1, 24)
	}
	joined := func(replayed, live uint64) *story {
		return begun().state(1, 3).state(2, 4).gets("s", replayed, 0, 1, 8).retained().gets("s", live, 0, 1, 9)
	}
	return []borderCase{
		{"I4", "the next connection overtakes QoS 0", swapped(0)},
		{"I4", "the next connection overtakes unanswered QoS 1", swapped(1)},
		{"U1", "the next connection overtakes during a failover", swapped(0).outage("crash", "n2", 9, 30)},
		{"U1", "the next connection overtakes a node that is cut off", swapped(0).outage("isolate", "n1", 9, 30)},
		{"I4", "an older value follows the retained message", joined(2, 1)},
		{"D4", "the same value follows the retained message", joined(2, 2)},
		{"ok", "a newer value follows the retained message", joined(1, 2)},
	}
}

func qos0Will(e *Event) { e.WillTopic, e.WillSeq = "a/b", 9 }

func qos0WillCases() []borderCase {
	died := func(qos byte, arrival int64) *story {
		return begun().connect("p", 2, 10, true).with(qos0Will).publish(1, qos, 20).on(2).retained().
			leaves("p", 25).on(2).gets("s", 9, 0, 1, 30).gets("s", 1, qos, 1, arrival)
	}
	return []borderCase{
		{"ok", "a plain will follows QoS 0", died(0, 29)},
		{"I4", "a plain will overtakes QoS 0", died(0, 31)},
		{"U1", "a plain will overtakes during a failover", died(0, 31).outage("crash", "n2", 19, 40)},
		{"U1", "a plain will overtakes a node that is cut off", died(0, 31).outage("isolate", "n1", 19, 40)},
		{"ok", "a plain QoS 0 will overtakes queued QoS 1", died(1, 31)},
	}
}
