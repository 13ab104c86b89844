package checker

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// streamStory is a history whose events have labels, so that a test can change them.
type streamStory map[string]*Event

// put adds an event that takes a millisecond and names the message seq.
func (s streamStory) put(label string, kind Kind, at int64, seq uint64, f StreamFields) *Event {
	s[label] = &Event{Kind: kind, T: at * ms, End: (at + 1) * ms, Publisher: "p", Topic: "t", Seq: seq, QoS: 1, Stream: &f}
	return s[label]
}

// read adds the acknowledged delivery of a position, which has the message with that number.
func (s streamStory) read(client string, conn int32, pos uint64, at int64) *Event {
	f := StreamFields{Name: "s", Position: pos, ID: fmt.Sprint(pos), Time: int64(pos)}
	e := s.put(fmt.Sprintf("%s%d.%d", client, conn, pos), Replayed, at, pos, f)
	e.Client, e.Conn, e.Node = client, conn, fmt.Sprint("n", conn)
	return e
}

func (s streamStory) reader(label string, kind Kind, client string, at int64) *Event {
	e := s.put(label, kind, at, 0, StreamFields{Name: "s"})
	e.Client, e.Conn, e.Topic = client, 1, "#"
	return e
}

func (s streamStory) drop(labels ...string) {
	for _, label := range labels {
		delete(s, label)
	}
}

func (s streamStory) restore(backup, at int64) {
	s["backup"], s["restore"] = &Event{Kind: Backup, T: backup * ms}, &Event{Kind: Restore, T: at * ms}
}

// replace loses message 3 in a restore. Reader b then gets message 4 at a position.
func (s streamStory) replace(position uint64) {
	s.restore(28, 1000)
	s.put("m4", Produced, 1500, 4, StreamFields{})
	s.read("b", 2, 4, 2040).Stream.Position = position
}

func (s streamStory) jump(offset, position uint64) {
	s.put("jump", Jumped, 1010, 0, StreamFields{Name: "s", Offset: offset, Position: position})
}

// storeAgain puts a copy of message 1 at position 4.
func (s streamStory) storeAgain() {
	for _, e := range []*Event{s.read("a", 1, 4, 50), s.read("b", 2, 4, 2050)} {
		e.Seq, e.Stream.ID = 1, "1"
	}
}

// replayed has three messages. Reader a reads them live. Reader b reads one, and the others two seconds later.
func replayed() streamStory {
	s := streamStory{}
	s.put("stream", StreamCreated, 1, 0, StreamFields{Name: "s"})
	s.reader("a", ReaderStarted, "a", 3)
	for i := range int64(3) {
		s.put(fmt.Sprint("m", i+1), Produced, 10+10*i, uint64(i+1), StreamFields{})
		s.read("a", 1, uint64(i+1), 15+10*i)
	}
	s.reader("b", ReaderStarted, "b", 17)
	s.read("b", 1, 1, 19)
	s.read("b", 2, 2, 2020)
	s.read("b", 2, 3, 2030)
	s.reader("drained", ReaderDrained, "b", 3000).Conn = 0
	return s
}

// backfilled adds a backfill of the second message.
func backfilled() streamStory {
	s := replayed()
	s.put("queue", QueueCreated, 100, 0, StreamFields{Queue: "q"})
	s.put("backfill", Backfilled, 110, 0, StreamFields{Name: "s", Queue: "q", From: 2, To: 3})
	s.put("queued", Queued, 120, 2, StreamFields{Queue: "q", ID: "2"})
	return s
}

// worked has a job that is finished, and one that is a dead letter.
func worked() streamStory {
	s, q := streamStory{}, StreamFields{Queue: "q"}
	s.put("queue", QueueCreated, 1, 0, q).Count = 1
	s.put("m1", Produced, 10, 1, StreamFields{})
	s.put("m2", Produced, 12, 2, StreamFields{})
	s.put("done", Assigned, 20, 1, q)
	s.put("crash", Assigned, 22, 2, q).Err = "crash"
	s.put("dead", DeadLetter, 30, 2, q).Count = 1
	return s
}

// postponed has a delayed message that arrives, and one that is cancelled.
func postponed() streamStory {
	s := streamStory{}
	s.put("m1", Produced, 10, 1, StreamFields{Delay: 1}).QoS = 2
	s.put("m2", Produced, 12, 2, StreamFields{Delay: 1})
	s.put("cancel", Cancelled, 500, 2, StreamFields{})
	s.put("released", Released, 1010, 1, StreamFields{})
	return s
}

func TestStreamRules(t *testing.T) {
	type st = streamStory
	checkStories(t, []storyCase{
		{"replay", replayed, func(st) {}, valid},
		{"not stored", replayed, func(s st) { s.drop("a1.3", "b2.3") }, "I42: an acknowledged"},
		{"not acknowledged", replayed, func(s st) { s.drop("a1.3", "b2.3"); s["m3"].End = 0 }, valid},
		{"after the backup", replayed, func(s st) { s.drop("b2.3"); s.restore(28, 1000) }, valid},
		{"before the backup", replayed, func(s st) { s.drop("b2.3"); s.restore(33, 1000) }, "I42: an acknowledged"},
		{"stored twice", replayed, st.storeAgain, "I42: a message is in"},
		{"resent", replayed, func(s st) { s.storeAgain(); s["m1"].Count = 1 }, valid},
		{"resent QoS 2", replayed, func(s st) { s.storeAgain(); s["m1"].Count, s["m1"].QoS = 1, 2 }, "I42: a message is in"},
		{"repeated ID", replayed, func(s st) {
			s.storeAgain()
			s["m1"].Count, s["m1"].Stream.ID, s["stream"].Stream.Dedup = 1, "1", true
		}, "I42: a message is in"},
		{"foreign topic", replayed, func(s st) { s["stream"].Topic = "u" }, "I42: a stream has"},
		{"gap", replayed, func(s st) { s.drop("b2.2"); s["b2.3"].Count, s["stream"].Keep = 1, 2 }, valid},
		{"early gap", replayed, func(s st) { s.drop("b2.2"); s["b2.3"].Count, s["stream"].Keep = 1, 3 }, "I42: a message was removed"},
		{"invented", replayed, func(s st) { s.drop("m3") }, "I7"},

		{"other message", replayed, func(s st) { s["b2.3"].Seq = 2 }, "I43: one position"},
		{"other ID", replayed, func(s st) { s["b2.3"].Stream.ID = "x" }, "I43: one position"},
		{"changed by a restore", replayed, func(s st) { s["b2.3"].Stream.Time++; s.restore(500, 1000) }, "I43: one position"},
		{"position used again", replayed, func(s st) { s.drop("b2.3"); s.replace(3) }, "I43: one position"},
		{"jump", replayed, func(s st) { s.drop("b2.3"); s.replace(1 << 50); s.jump(3, 1<<50) }, valid},
		{"unexplained jump", replayed, func(s st) { s.drop("b2.3"); s.replace(1 << 50) }, "I43: a delivery has no"},
		{"hole after a jump", replayed, func(s st) { s.drop("b2.3"); s.replace(1<<50 + 1); s.jump(3, 1<<50) }, "I44: b has missed position 3"},
		{"inside a jump", replayed, func(s st) { s.drop("a1.3", "b2.3"); s.replace(3); s.jump(3, 1<<50) }, "I43: a delivery has a position inside"},
		{"start inside a jump", replayed, func(s st) {
			s.drop("b1.1", "b2.2", "b2.3")
			s.replace(1 << 50)
			s.jump(3, 1<<50)
			s["b"].T, s["b"].End, s["b"].Stream.From, s["b"].Stream.Position = 1100*ms, 1101*ms, Exact, 9
		}, valid},
		{"no position", replayed, func(s st) { s["b2.3"].Stream.Position = 0 }, "I43: a delivery has no"},
		{"lost properties", replayed, func(s st) { s["m1"].Props = "x" }, "I43: a delivery lacks"},
		{"two partitions", replayed, func(s st) { s["b2.3"].Stream.Partition = 1 }, "I43: a topic"},
		{"reordered", replayed, func(s st) { s.drop("a1.2", "a1.3"); s["b2.2"].Seq, s["b2.3"].Seq = 3, 2 }, "I43: a publisher's"},

		{"hole", replayed, func(s st) { s.drop("a1.2") }, "I44: a has missed position 2"},
		{"silent gap", replayed, func(s st) { s.drop("b2.2"); s["stream"].Keep = 1 }, "I44: b has missed position 2"},
		{"silent gap at the end", replayed, func(s st) { s.drop("b2.3"); s["stream"].Keep = 1 }, "I44: b has missed position 3"},
		{"notice", replayed, func(s st) { s["b2.3"].Kind, s["b2.3"].Count, s["stream"].Keep = GapTold, 1, 1 }, valid},
		{"early notice", replayed, func(s st) { s["b2.3"].Kind, s["b2.3"].Count = GapTold, 1 }, "I42: a message was removed"},
		{"silent gap after the time", replayed, func(s st) { s.drop("b1.1"); s["b"].Stream.From, s["stream"].Keep = 1, 1 }, "I44: b has missed position 1"},
		{"exact", replayed, func(s st) { s.drop("b1.1"); s["b"].Stream.From, s["b"].Stream.Position = Exact, 2 }, valid},
		{"after the position", replayed, func(s st) { s.drop("b1.1"); s["b"].Stream.From, s["b"].Stream.Position = Exact, 1 }, "I44: b has missed position 1"},
		{"before the position", replayed, func(s st) { s["b"].Stream.From, s["b"].Stream.Position = Exact, 2 }, "I44: a reader got a message from"},
		{"cursor ahead", replayed, func(s st) { s["b1.1"].End = 0 }, "I44: b has missed position 1"},
		{"stuck", replayed, func(s st) { s.drop("b2.3") }, "I44: b has missed position 3"},
		{"late start", replayed, func(s st) { s.drop("b1.1") }, "I44: b has missed position 1"},
		{"latest", replayed, func(s st) { s.drop("b1.1"); s["b"].Stream.From = Latest }, valid},
		{"after latest", replayed, func(s st) { s.drop("b1.1", "b2.2"); s["b"].Stream.From = Latest }, "I44: b has missed position 2"},
		{"before latest", replayed, func(s st) { s["b"].Stream.From = Latest }, "I44: a reader got a message from"},
		{"time", replayed, func(s st) { s.drop("b1.1"); s["b"].Stream.From = 2 }, valid},
		{"after the time", replayed, func(s st) { s.drop("b1.1"); s["b"].Stream.From = 1 }, "I44: b has missed position 1"},
		{"before the time", replayed, func(s st) { s["b"].Stream.From = 2 }, "I44: a reader got a message from"},
		{"unfiltered", replayed, func(s st) { s["b"].Topic = "u" }, "I44: a reader got a message that"},
		{"back", replayed, func(s st) { s.read("b", 2, 1, 2040) }, "I44: a reader went back"},
		{"again after a crash", replayed, func(s st) { s.read("b", 2, 1, 2010) }, valid},
		{"again after DISCONNECT", replayed, func(s st) {
			s.reader("left", ReaderLeft, "b", 22)
			s.read("b", 2, 1, 2010)
		}, "I44: a reader got a message again"},
		{"reused offset", replayed, func(s st) {
			s.drop("b2.3")
			s.replace(1 << 50)
			s.jump(3, 1<<50)
			s["drained"].Client = "a"
		}, "I44: a has missed position 3"},

		{"work", worked, func(st) {}, valid},
		{"lost job", worked, func(s st) { s["done"].End = 0 }, "I45: an acknowledged"},
		{"waiting job", worked, func(s st) { s["done"].Kind = Queued }, valid},
		{"lost dead letter", worked, func(s st) { s.drop("dead") }, "I45: an acknowledged"},
		{"bystander", worked, func(s st) { s["crash"].Err, s["crash"].End = "", 0 }, "I45: a dead letter"},
		{"below the limit", worked, func(s st) { s["dead"].Count = 0 }, "I45: a dead letter"},
		{"dead and queued", worked, func(s st) { s.put("copy", Queued, 31, 2, StreamFields{Queue: "q"}) }, "I45: a job is in"},

		{"delay", postponed, func(st) {}, valid},
		{"early", postponed, func(s st) { s["released"].T-- }, "I46: a delayed message was"},
		{"early after a restore", postponed, func(s st) { s["released"].T--; s.restore(600, 700) }, "I46: a delayed message was"},
		{"never", postponed, func(s st) { s.drop("released") }, "I46: an acknowledged"},
		{"twice", postponed, func(s st) { s.put("copy", Released, 1020, 1, StreamFields{}) }, "I46: a delayed QoS 2"},
		{"cancelled", postponed, func(s st) { s.put("copy", Released, 1020, 2, StreamFields{}) }, "I46: a cancelled"},
		{"cancel undone", postponed, func(s st) { s.put("copy", Released, 1020, 2, StreamFields{}); s.restore(400, 700) }, valid},

		{"backfill", backfilled, func(st) {}, valid},
		{"incomplete", backfilled, func(s st) { s["backfill"].Stream.To++ }, "I47: a completed"},
		{"new ID", backfilled, func(s st) { s["queued"].Stream.ID = "x" }, "I47: a completed"},
		{"too much", backfilled, func(s st) { s["backfill"].Stream.To-- }, "I47: a backfill has queued"},
		{"failed", backfilled, func(s st) { s["backfill"].Err = "gap" }, "I47: a backfill has failed"},
	})
}

// storyCase is a change of a valid story.
type storyCase struct {
	name   string
	base   func() streamStory
	change func(streamStory)
	want   string // the start of a violation, or valid
}

const valid = ""

func checkStories(t *testing.T, cases []storyCase) {
	t.Helper()
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			s := c.base()
			c.change(s)
			var file bytes.Buffer // a saved history must give the same result
			for _, e := range s {
				if err := Write(&file, []Event{*e}); err != nil {
					t.Fatal(err)
				}
			}
			events, err := Read(&file)
			if err != nil {
				t.Fatal(err)
			}
			r := check(t, &story{events})
			found := slices.ContainsFunc(r.Violations, func(v Violation) bool { return strings.HasPrefix(v.String(), c.want) })
			if found != (c.want != valid) {
				t.Errorf("want the violation %q, got %s", c.want, r)
			}
		})
	}
}
