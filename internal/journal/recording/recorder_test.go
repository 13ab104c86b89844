package recording

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const someTime = 1_800_000_000_000

func open(t testing.TB) *Recorder {
	j := journal.Open(journal.Config{Dir: t.TempDir()})
	t.Cleanup(func() { j.Close() })
	return New(j)
}

func message(publisher, payload string) *command.Message {
	return &command.Message{Topic: []byte("a/b"), Payload: []byte(payload), QoS: 1, Publisher: publisher, PublishedAt: someTime}
}

// written returns the individual records of a kind, and its summaries.
func written(t *testing.T, r *Recorder, kind journal.Kind) (each, summaries []journal.Record) {
	t.Helper()
	r.Flush()
	page, err := r.journal.Query(t.Context(), journal.Query{Kinds: journal.KindsOf(kind), Limit: journal.MaxLimit})
	if err != nil {
		t.Fatal(err)
	}
	for _, rec := range page.Records {
		if rec.Flags&journal.Summary != 0 {
			summaries = append(summaries, rec)
		} else {
			each = append(each, rec)
		}
	}
	return each, summaries
}

func TestIDSurvivesEncoding(t *testing.T) {
	m := message("dev", "21.5")
	m.Username, m.Epoch = "ann", 7
	stored, err := command.DecodeMessage(m.Append(nil))
	if err != nil {
		t.Fatal(err)
	}
	if ID(m) != ID(&stored) || PublishedAt(ID(m)).UnixMilli() != someTime {
		t.Errorf("ID %x at %v became %x", ID(m), PublishedAt(ID(m)), ID(&stored))
	}
	if ID(m) == ID(message("dev", "21.6")) || ID(m) == ID(message("other", "21.5")) {
		t.Error("different messages of one millisecond share an ID")
	}
	whole, divided := message("dev", ""), message("dev", "")
	whole.Payload, divided.Body.Size = bytes.Repeat([]byte("x"), command.LargePayload), command.LargePayload
	if ID(whole) != ID(divided) {
		t.Error("the ID of a large message depends on how its payload travels")
	}
}

func TestBusyStreamIsSummarized(t *testing.T) {
	r := open(t)
	deliver := func(m *command.Message) bool {
		return r.Message(&journal.Record{Kind: journal.Delivered, Client: "backend"}, m)
	}
	for i := range StreamLimit + 30 {
		deliver(message("noisy", fmt.Sprint(i)))
	}
	later := message("noisy", "later")
	later.PublishedAt += 1000
	if !deliver(later) || !deliver(message("quiet", "x")) {
		t.Error("a busy stream hides its next second, or another publisher")
	}
	each, sums := written(t, r, journal.Delivered)
	if len(each) != StreamLimit+2 || len(sums) != 1 {
		t.Fatalf("%d records and the summaries %+v", len(each), sums)
	}
	if s := sums[0]; s.Count != 30 || s.Client != "backend" || s.Publisher != "noisy" || s.Topic != "a/b" || s.ID != 0 {
		t.Errorf("summary %+v", s)
	}
}

func TestLargeFanOutIsSummarized(t *testing.T) {
	r, m := open(t), message("dev", "x")
	for i := range FanOutLimit + 50 {
		r.OneOfMany(&journal.Record{Kind: journal.Delivered, Client: fmt.Sprint("s", i)}, m)
	}
	each, sums := written(t, r, journal.Delivered)
	if len(each) != FanOutLimit || len(sums) != 1 || sums[0].Count != 50 || sums[0].ID != ID(m) || sums[0].Client != "" {
		t.Errorf("%d records and the summaries %+v", len(each), sums)
	}
	for range FanOutLimit + 5 { // identical messages to one session are no fan-out
		r.OneOfMany(&journal.Record{Kind: journal.Dropped, Client: "s"}, m)
	}
	if each, _ := written(t, r, journal.Dropped); len(each) != FanOutLimit+5 {
		t.Errorf("%d records for one session", len(each))
	}
}

func TestAcknowledgementNamesItsMessage(t *testing.T) {
	r, m := open(t), message("dev", "x")
	id := ID(m)
	var f InFlight
	r.Delivered(&journal.Record{Client: "s", QoS: 1, PacketID: 9}, m, &f, false)
	copy(m.Topic, "zzz") // the caller reuses its buffer
	r.Acknowledged(&journal.Record{Client: "s", PacketID: 8}, &f)
	r.Acknowledged(&journal.Record{Client: "s", PacketID: 9}, &f)
	acks, _ := written(t, r, journal.Acknowledged)
	if len(acks) != 1 || acks[0].ID != id || acks[0].Topic != "a/b" || acks[0].Publisher != "dev" || !f.Empty() {
		t.Errorf("acknowledgements %+v, nothing in flight: %v", acks, f.Empty())
	}
}

func TestInFlightIsBounded(t *testing.T) {
	r, m := open(t), message("dev", "x")
	var f InFlight
	var last journal.Record
	for pid := range uint16(maxInFlightBytes/heldCost + 1) {
		m.PublishedAt += 1000
		last = journal.Record{Client: "s", QoS: 1, PacketID: pid + 1}
		r.Delivered(&last, m, &f, false)
	}
	if last.Reason != Untracked || f.bytes > maxInFlightBytes+2*heldCost {
		t.Errorf("%d bytes in flight, and the last record is %+v", f.bytes, last)
	}
}

func TestOn(t *testing.T) {
	r, topic := open(t), []byte("a")
	r.Exclude([]string{"default", "acme"})
	if r.On("", topic) || r.On("acme.7", topic) || !r.On("other.8", topic) || r.On("other.8", []byte("$SYS/x")) {
		t.Error("an excluded tenant or a $SYS topic is recorded, or another tenant is not")
	}
	if r.Exclude(nil); !r.On("acme.7", topic) || New(nil).On("", topic) {
		t.Error("a tenant stays excluded, or a node without a journal records")
	}
}

func TestRecordingDoesNotAllocate(t *testing.T) {
	r, m := open(t), message("dev", "x")
	for range StreamLimit + 1 {
		r.Message(&journal.Record{Kind: journal.Published}, m)
	}
	if n := testing.AllocsPerRun(100, func() { r.Message(&journal.Record{Kind: journal.Published}, m) }); n > 0 {
		t.Errorf("%v allocations for a summarized message", n)
	}
}

// BenchmarkDelivery measures the records of one QoS 1 delivery from a session queue.
func BenchmarkDelivery(b *testing.B) {
	for name, step := range map[string]int64{"summarized": 0, "individual": 1000} {
		b.Run(name, func(b *testing.B) {
			r, m := open(b), message("device-0001", "21.5")
			var f InFlight
			b.ReportAllocs()
			for b.Loop() {
				m.PublishedAt += step
				r.Delivered(&journal.Record{Client: "backend", QoS: 1, PacketID: 1}, m, &f, true)
				if !f.Empty() {
					r.Acknowledged(&journal.Record{Client: "backend", PacketID: 1}, &f)
				}
			}
		})
	}
}

// BenchmarkBusyStream measures a QoS 0 publish above StreamLimit.
func BenchmarkBusyStream(b *testing.B) {
	r, m := open(b), message("device-0001", "21.5")
	b.ReportAllocs()
	for b.Loop() {
		if r.On("", m.Topic) {
			r.Message(&journal.Record{Kind: journal.Published, Client: m.Publisher}, m)
		}
	}
}
