package checker

import (
	"os"
	"regexp"
	"slices"
	"testing"
)

// find returns the first group of each match in a file.
func find(t *testing.T, path, pattern string) (found []string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(pattern).FindAllSubmatch(text, -1) {
		found = append(found, string(m[1]))
	}
	return found
}

// TestExemptionsAreDocumented checks that the checker and the manual have the same rows, and that each
// exemption has a history that uses it.
func TestExemptionsAreDocumented(t *testing.T) {
	const tableRow = `(?m)^\| ([EDU]\d+) \|`
	rows := find(t, "../../docs/reliability.md", tableRow)
	documented := slices.DeleteFunc(rows, func(name string) bool {
		return name == "E11" // the checker reports it as a loss
	})
	coded := find(t, "exemption.go", `row = "(\w+)"`)
	if len(coded) == 0 || !slices.Equal(coded, documented) {
		t.Errorf("the checker excuses %v, but the manual grants %v", coded, documented)
	}
	for _, name := range coded {
		if !slices.ContainsFunc(borderCases(), func(c borderCase) bool { return c.want == name }) {
			t.Errorf("borderCases has no history for %s", name)
		}
	}
}

func TestBordersOfExemptions(t *testing.T) {
	for _, c := range borderCases() {
		t.Run(c.want+" "+c.name, func(t *testing.T) {
			if c.want[0] == 'I' {
				wantRules(t, c.s, c.want)
			} else if r := check(t, c.s); !r.OK() || c.want != "ok" && r.Exemptions[c.want] == 0 {
				t.Error(r)
			}
		})
	}
}

// borderCase is a history with the guarantee that it breaks, the row that excuses it, or "ok".
type borderCase struct {
	want, name string
	s          *story
}

func borderCases() []borderCase {
	return slices.Concat(lossCases(), duplicateCases(), connectionCases(), shareCases(), willCases(), retainedCases(),
		timerCases(), refusalCases(), lateOriginalCases(), storedOrderCases(), qos0Cases(), changeCases())
}

// with changes the last event.
func (s *story) with(change func(*Event)) *story {
	change(&s.events[len(s.events)-1])
	return s
}

func (s *story) retained() *story     { return s.with(func(e *Event) { e.Retain = true }) }
func (s *story) noAnswer() *story     { return s.with(func(e *Event) { e.End = 0 }) }
func (s *story) clean() *story        { return s.with(func(e *Event) { e.Clean, e.Expiry = true, 0 }) }
func (s *story) on(conn int32) *story { return s.with(func(e *Event) { e.Conn = conn }) }
func (s *story) size(n uint32) *story { return s.with(func(e *Event) { e.Size = n }) }

func (s *story) outage(what, node string, from, to int64) *story {
	return s.add(Event{Kind: Fault, T: from, End: to, Node: node, Err: what})
}

func (s *story) restore(backup, at int64) *story {
	return s.add(Event{Kind: Backup, T: backup, End: backup + 1}).add(Event{Kind: Restore, T: at, End: at + 1})
}

func (s *story) unsubscribe(client, filter string, at int64) *story {
	return s.add(Event{Kind: Unsubscribe, T: at, End: at + 1, Client: client, Conn: 1, Topic: filter})
}

func (s *story) reads(publisher, topic string, seq uint64, at int64) *story {
	return s.add(Event{Kind: RetainedRead, T: at, End: at + 1, Client: "r", Publisher: publisher, Topic: topic, Seq: seq})
}

// subscribed is like begun, with a changed CONNECT of the subscriber.
func subscribed(filter string, change func(*Event)) *story {
	return new(story).connect("p", 1, 1, false).connect("s", 1, 2, false).with(change).subscribe(1, filter, 5)
}

func transient(e *Event) { e.Expiry = 0 }
func small(e *Event)     { e.MaxPacket = 1000 }

func lossCases() []borderCase {
	fleeting := func() *story { return subscribed("a/#", transient).publish(1, 1, 10) }
	return []borderCase{
		{"E1", "unsubscribed during the publish", begun().publish(1, 1, 10).unsubscribe("s", "a/#", 11).drained(1, 50)},
		{"I1", "unsubscribed after the PUBREC", begun().publish(1, 2, 10).unsubscribe("s", "a/#", 13).drained(1, 50)},
		{"E2", "QoS 0", begun().publish(1, 0, 10).drained(1, 50)},
		{"U1", "no PUBACK", begun().publish(1, 1, 10).noAnswer().drained(1, 50)},
		{"E3", "the tail of a clean session", fleeting().leaves("s", 30)},
		{"I1", "a gap in a clean session", fleeting().publish(2, 1, 20).takes("s", 2, 1, 1, 21).leaves("s", 30)},
		{"I1", "a clean session that stayed", fleeting().leaves("s", 5000)},
		{"E3", "a clean session that was cut off", fleeting().outage("cut", "n1", 11, 4000).leaves("s", 5000)},
		{"E4", "a clean start", begun().leaves("s", 9).publish(1, 1, 10).connect("s", 2, 20, false).clean().drained(2, 50)},
		{"E9", "too large", subscribed("a/#", small).publish(1, 1, 10).size(2000).drained(1, 50)},
		{"I1", "small enough", subscribed("a/#", small).publish(1, 1, 10).size(100).drained(1, 50)},
		{"I1", "before the backup", begun().publish(1, 1, 10).restore(20, 30).reconnect(30).drained(2, 50)},
		{"E12", "after the backup", begun().publish(1, 1, 25).restore(20, 30).reconnect(30).drained(2, 50)},
		{"I1", "after the restore", begun().restore(20, 30).reconnect(30).publish(1, 2, 40).drained(2, 50)},
	}
}

func duplicateCases() []borderCase {
	once := func(qos byte) *story { return begun().publish(1, qos, 10).takes("s", 1, qos, 1, 12) }
	afterDisconnect := func() *story {
		return once(1).add(Event{Kind: Closed, T: 20, Client: "s", Conn: 1, Bye: true, ByeAt: 19 * ms}).
			connect("s", 2, 25, true).deliver(1, 1, 2, 1, true, 30)
	}
	downgraded := begun().with(func(e *Event) { e.Code = 1 }).publish(1, 2, 10).takes("s", 1, 1, 1, 12)
	return []borderCase{
		{"D1", "one resend", once(1).again(1, 1, 11).deliver(1, 1, 1, 2, false, 14)},
		{"I3", "two duplicates for one resend", once(1).again(1, 1, 11).deliver(1, 1, 1, 2, false, 14).deliver(1, 1, 1, 3, false, 15)},
		{"I2", "a resent QoS 2 message at QoS 1", downgraded.again(1, 1, 11).deliver(1, 1, 1, 2, false, 14)},
		{"D2", "a retransmission", once(1).reconnect(20).deliver(1, 1, 2, 1, true, 30)},
		{"I3", "a retransmission without DUP", once(1).reconnect(20).deliver(1, 1, 2, 1, false, 30)},
		{"D3", "a fault during the publish", once(1).fault(11).deliver(1, 1, 1, 2, false, 6000)},
		{"D3", "the same packet ID in a new session", once(1).fault(11).newSession(5000).deliver(1, 1, 2, 1, false, 6000)},
		{"I3", "a new session without a fault", once(1).newSession(5000).deliver(1, 1, 2, 1, false, 6000)},
		{"I3", "the same packet ID without DUP after a fault", once(1).fault(11).reconnect(20).deliver(1, 1, 2, 1, false, 30)},
		{"I3", "a fault after the publish", once(1).fault(5000).deliver(1, 1, 1, 2, false, 6000)},
		{"I3", "a fault that was over before the publish", begun().outage("crash", "n2", 8, 9).publish(1, 1, 5000).
			takes("s", 1, 1, 1, 5001).deliver(1, 1, 1, 2, false, 5004)},
		{"D5", "a resend after PUBREL", once(2).again(1, 1, 14).with(func(e *Event) { e.Err = "late" }).deliver(1, 2, 1, 2, false, 15)},
		{"I8", "a resent message after a fence", once(1).again(1, 1, 11).fenced("s", 15).reconnect(20).deliver(1, 1, 2, 1, true, 30)},
		{"I8", "after DISCONNECT", afterDisconnect()},
		{"I8", "after DISCONNECT and a fault of another node", afterDisconnect().outage("crash", "n2", 19, 22)},
		{"D2", "after DISCONNECT and a fault of its node", afterDisconnect().outage("crash", "n1", 19, 22)},
		{"E12", "acknowledged after the backup", once(2).restore(12, 30).reconnect(30).deliver(1, 2, 2, 1, true, 40)},
		{"I2", "acknowledged before the backup", once(2).fenced("s", 15).restore(20, 30).reconnect(30).deliver(1, 2, 2, 1, true, 40)},
		{"I4", "order across a failed CONNECT", begun().publish(1, 1, 10).publish(2, 1, 11).takes("s", 2, 1, 1, 12).leaves("s", 15).
			connect("s", 2, 16, false).noAnswer().connect("s", 3, 20, true).takes("s", 1, 1, 3, 25)},
	}
}

// newSession lets the subscriber start clean and subscribe again.
func (s *story) newSession(at int64) *story {
	return s.leaves("s", at).connect("s", 2, at+10, false).clean().subscribe(2, "#", at+20)
}

func connectionCases() []borderCase {
	moved := func(client string) *story { return begun().connect(client, 2, 20, true) }
	narrow := func() *story {
		return subscribed("a/#", func(e *Event) { e.ReceiveMax = 1 }).publish(1, 1, 10).publish(2, 1, 11)
	}
	return []borderCase{
		{"ok", "a publish before the takeover", moved("p").publish(1, 1, 20)},
		{"I9", "a publish after the takeover", moved("p").publish(1, 1, 30)},
		{"I9", "an unanswered publish that arrives", moved("p").publish(1, 1, 30).noAnswer().gets("s", 1, 1, 1, 32)},
		{"U4", "a publish on an unreachable node", moved("p").fault(15).publish(1, 1, 30)},
		{"I9", "a publish after the successor's", moved("p").fault(15).publish(1, 1, 25).on(2).publish(2, 1, 30)},
		{"I9", "a SUBSCRIBE after the takeover", moved("s").subscribe(1, "b", 30)},
		{"U4", "a delivery in transit", moved("s").publish(1, 1, 15).gets("s", 1, 1, 1, 32)},
		{"I9", "a delivery after the takeover", moved("s").publish(1, 1, 30).gets("s", 1, 1, 1, 32)},
		{"ok", "within Receive Maximum", narrow().takes("s", 1, 1, 1, 12).takes("s", 2, 1, 1, 14)},
		{"I18", "above Receive Maximum", narrow().gets("s", 1, 1, 1, 12).gets("s", 2, 1, 1, 14)},
		{"I10", "expired 5 s early", begun().leaves("s", 10).connect("s", 2, 3_595_000, false)},
		{"U3", "about to expire", begun().leaves("s", 10).connect("s", 2, 3_600_000, false)},
		{"I10", "outlived its expiry", begun().leaves("s", 10).connect("s", 2, 3_605_000, true)},
	}
}

func shareCases() []borderCase {
	guest := func() *story { return subscribed(pool, transient).member("m1", 2, 2).rests("m1", 1, 50_000) }
	abandoned := func(keep uint32) *story {
		return subscribed(pool, transient).with(func(e *Event) { e.Keep = keep }).leaves("s", 9).publish(1, 1, 10).
			member("m1", 1, 5000).rests("m1", 1, 9000)
	}
	return []borderCase{
		{"E7", "without flotilla-keep", abandoned(0)},
		{"I16", "with flotilla-keep", abandoned(60)},
		{"E8", "sent to a member that left", guest().publish(1, 2, 10).leaves("s", 20)},
		{"I1", "discarded and not counted", guest().publish(1, 2, 10).leaves("s", 20).add(Event{Kind: Dropped, T: 99, Exception: "E8"})},
		{"ok", "received before the session ended", guest().publish(1, 2, 10).publish(2, 2, 11).takes("s", 1, 2, 1, 12).
			gets("s", 2, 2, 1, 14).leaves("s", 20).add(Event{Kind: Dropped, T: 99, Exception: "E8"})},
		{"I16", "published after the member's node died", guest().outage("crash", "n1", 20, 9000).leaves("s", 20).publish(1, 2, 500)},
		{"I16", "the member left much later", guest().publish(1, 2, 10).publish(2, 2, 5000).takes("s", 2, 2, 1, 5001).leaves("s", 6000)},
		{"I16", "a member subscribed again", pooled(2).publish(1, 2, 10).subscribe(1, pool, 20).as("m2").rests("m1", 1, 50)},
		{"E2", "a QoS 0 member left", pooled(1).member("z", 0, 2).publish(1, 1, 10).leaves("z", 12).rests("m1", 1, 50)},
		{"I16", "a QoS 0 member left long ago", pooled(1).member("z", 0, 2).leaves("z", 12).publish(1, 1, 5000).rests("m1", 1, 6000)},
		{"E9", "too large for all members", subscribed(pool, small).publish(1, 1, 10).size(2000).drained(1, 50)},
		{"I16", "too large for one member", subscribed(pool, small).member("m1", 1, 2).publish(1, 1, 10).size(2000).rests("m1", 1, 50)},
		{"I16", "in flight when the queue was deleted", new(story).member("s", 1, 2).publish(1, 1, 10).publish(2, 1, 11).
			takes("s", 1, 1, 1, 12).gets("s", 2, 1, 1, 14).unsubscribe("s", pool, 15).reconnect(20).drained(2, 50)},
		{"I16", "twice after an UNSUBSCRIBE", pooled(1).publish(1, 1, 10).gets("m1", 1, 1, 1, 12).unsubscribe("m1", pool, 15).takes("m2", 1, 1, 1, 20)},
		{"I4", "out of order", pooled(1).publish(1, 1, 10).publish(2, 1, 12).takes("m1", 2, 1, 1, 16).takes("m1", 1, 1, 1, 18)},
		{"D2", "reassigned", pooled(1).publish(1, 1, 10).publish(2, 1, 12).takes("m1", 2, 1, 1, 16).leaves("m2", 17).takes("m1", 1, 1, 1, 18)},
		{"I16", "a stall before the first delivery", pooled(1).publish(1, 1, 10).takes("m1", 1, 1, 1, 6000)},
		{"I16", "a stall of a backlog", pooled(1).publish(1, 1, 10).publish(2, 1, 11).takes("m1", 1, 1, 1, 20).takes("m1", 2, 1, 1, 6000)},
	}
}

func willCases() []borderCase {
	attempt := Event{Kind: Connect, T: 100, Client: "w", Conn: 2, Expiry: Never, WillTopic: "will/w", WillSeq: 2, WillQoS: 2, WillDelay: 5}
	changed := func(s *story, at int, change func(*Event)) *story {
		change(&s.events[at])
		return s
	}
	goodbye := func() *story { return changed(willed(0, true), 2, func(e *Event) { e.Node = "n1" }).willComes(60, 1) }
	online := func() *story {
		return changed(willed(0, false), 2, func(e *Event) { e.WillRetain = true }).back(100).
			add(Event{Kind: Publish, T: 110, End: 112, Client: "w", Conn: 2, Topic: "will/w", Seq: 2, QoS: 1, Retain: true})
	}
	return []borderCase{
		{"U2", "DISCONNECT on a failing node", goodbye().outage("crash", "n1", 50, 55)},
		{"I15", "DISCONNECT on a healthy node", goodbye().outage("crash", "n2", 50, 55)},
		{"I15", "the delay of an old connection", willed(5, false).with(func(e *Event) { e.T = 20_000 * ms }).willComes(20_001, 1)},
		{"I15", "a connection that never ended", willed(0, false).as("other").willComes(60, 1)},
		{"I15", "late", willed(0, false).willComes(9000, 1)},
		{"ok", "late after a fault", willed(0, false).fault(50).willComes(9000, 1)},
		{"I15", "missing shortly before the end", willed(0, false).drained(1, 5000)},
		{"I15", "missing after a clean start", willed(5, false).connect("w", 2, 60, false).clean().drained(1, 60_000)},
		{"I15", "cancelled by a failed CONNECT", willed(5, false).add(attempt).drained(1, 60_000)},
		{"U1", "replaced by a failed CONNECT", willed(5, false).add(attempt).willComes(5200, 1).with(func(e *Event) { e.Seq = 2 }).drained(1, 60_000)},
		{"I16", "lost in a shared subscription", changed(willed(0, false), 1, func(e *Event) { e.Topic = "$share/g/will/#" }).drained(1, 60_000)},
		{"ok", "retained before the reconnect", online().reads("w", "will/w", 1, 70).reads("w", "will/w", 2, 120)},
		{"I13", "retained over a later value", online().reads("w", "will/w", 1, 120)},
	}
}

func retainedCases() []borderCase {
	stored := func(at int64) *story { return begun().publish(1, 2, at).retained() }
	replayed := func() *story { return stored(2).deliver(1, 2, 1, 9, false, 8).retained().ack(1, 1, 9, 9) }
	two := func() *story { return new(story).publish(1, 1, 10).retained().publish(2, 1, 25).retained() }
	return []borderCase{
		{"D4", "published before the SUBACK", stored(6).takes("s", 1, 2, 1, 12).deliver(1, 2, 1, 9, false, 14).retained()},
		{"I2", "published after the SUBACK", stored(10).takes("s", 1, 2, 1, 12).deliver(1, 2, 1, 9, false, 14).retained()},
		{"I2", "two copies for one SUBSCRIBE", replayed().deliver(1, 2, 1, 10, false, 14).retained()},
		{"D4", "two copies for two", replayed().subscribe(1, "a/#", 10).deliver(1, 2, 1, 10, false, 14).retained()},
		{"I8", "a copy after its acknowledgement", replayed().fenced("s", 10).reconnect(20).deliver(1, 2, 2, 9, true, 30).retained()},
		{"I4", "a copy after its replacement", stored(2).publish(2, 2, 10).retained().takes("s", 2, 2, 1, 12).gets("s", 1, 2, 1, 14).retained()},
		{"I17", "a copy with a packet ID in use", stored(2).publish(2, 1, 10).gets("s", 2, 1, 1, 12).deliver(1, 2, 1, 2, false, 14).retained().ack(1, 1, 2, 15)},
		{"I14", "stored without an answer", stored(10).noAnswer().reads("p", "a/b", 1, 20).drained(1, 5000)},
		{"I13", "stored long after its connection", stored(10).noAnswer().leaves("p", 11).publish(1, 1, 9000).as("q").retained().reads("p", "a/b", 1, 20_000)},
		{"ok", "rolled back to the backup", two().restore(20, 30).reads("p", "a/b", 1, 40)},
		{"I13", "rolled back beyond the backup", two().restore(28, 30).reads("p", "a/b", 1, 40)},
	}
}
