package gateway

import (
	"errors"
	"fmt"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/publish"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func forwardFrame(target, source, seq uint64, msgs ...outgoing) []byte {
	b := &lane.Batch{}
	for i := range msgs {
		b.Body = appendForward(b.Body, &msgs[i], msgs[i].raw, true, nil)
	}
	return sealForward(target)(command.BatchHeader{Incarnation: source, Seq: seq}, b)
}

func outgoingOf(topic string, origin command.OriginKey) outgoing {
	m := command.Message{Topic: []byte(topic), QoS: 2}
	return outgoing{Message: publish.Message{Message: &m, Tenant: "t"}, raw: m.Append(nil), origin: origin}
}

// TestForwardSinkTakesEachFrameOnce_I2: repeated frames deliver nothing,
// frames out of sequence and frames for another process are refused.
func TestForwardSinkTakesEachFrameOnce_I2(t *testing.T) {
	var got []string
	s := newForwardSink(func() uint64 { return 9 }, func(f *forwarded, m *command.Message) { got = append(got, f.tenant+":"+string(m.Topic)) })
	none := command.OriginKey{}
	steps := []struct {
		name  string
		frame []byte
		want  error
	}{
		{"first", forwardFrame(9, 4, 1, outgoingOf("a", none), outgoingOf("b", none)), nil},
		{"repeated", forwardFrame(9, 4, 1, outgoingOf("a", none), outgoingOf("b", none)), nil},
		{"gap", forwardFrame(9, 4, 3, outgoingOf("x", none)), errForwardGap},
		{"next", forwardFrame(9, 4, 2, outgoingOf("c", none)), nil},
		{"older process of the source", forwardFrame(9, 3, 1, outgoingOf("x", none)), errForwardStale},
		{"for another process of this node", forwardFrame(8, 4, 3, outgoingOf("x", none)), errForwardStale},
		{"newer process of the source", forwardFrame(9, 5, 1, outgoingOf("d", none)), nil},
		{"malformed", forwardFrame(9, 5, 2, outgoingOf("x", none))[:6], wire.ErrMalformed},
	}
	for _, st := range steps {
		if err := s.handle("n1", st.frame); !errors.Is(err, st.want) {
			t.Fatalf("%s: got %v, want %v", st.name, err, st.want)
		}
	}
	if fmt.Sprint(got) != "[t:a t:b t:c t:d]" {
		t.Fatalf("delivered %v", got)
	}
}

// TestForwardSinkSkipsKnownOrigins_I2: a message that a shard originated is
// delivered once, whichever leader forwards it.
func TestForwardSinkSkipsKnownOrigins_I2(t *testing.T) {
	n := 0
	s := newForwardSink(func() uint64 { return 9 }, func(*forwarded, *command.Message) { n++ })
	send := func(from string, seq uint64, key command.OriginKey) {
		t.Helper()
		if err := s.handle(from, forwardFrame(9, 1, seq, outgoingOf("w", key))); err != nil {
			t.Fatal(err)
		}
	}
	send("n1", 1, command.OriginKey{Shard: 2, Seq: 7, Low: 5})
	send("n3", 1, command.OriginKey{Shard: 2, Seq: 7, Low: 5}) // the next leader repeats it
	send("n3", 2, command.OriginKey{Shard: 2, Seq: 4, Low: 5}) // below the mark: long done
	if n != 1 {
		t.Fatalf("delivered %d times, want 1", n)
	}
	send("n3", 3, command.OriginKey{Shard: 3, Seq: 7, Low: 5}) // another shard
	send("n3", 4, command.OriginKey{Shard: 2, Seq: 8, Low: 8})
	if n != 3 {
		t.Fatalf("delivered %d messages, want 3", n)
	}
	if len(s.origins[2].above) != 1 {
		t.Fatalf("%d keys are kept below the mark", len(s.origins[2].above)-1)
	}
}

// TestForwardPositionBelongsToAnIncarnation: a frame that was judged under the old incarnation and noted
// under the new one must not make repeats of the first frames of the new stream.
func TestForwardPositionBelongsToAnIncarnation(t *testing.T) {
	s := newForwardSink(func() uint64 { return 2 }, nil)
	for seq := uint64(1); seq <= 3; seq++ {
		if fresh, err := s.advance("n2", forwardHeader{targetInc: 1, sourceInc: 5, seq: seq}); !fresh || err != nil {
			t.Fatalf("frame %d of the old stream: %v, %v", seq, fresh, err)
		}
	}
	if fresh, err := s.advance("n2", forwardHeader{targetInc: 2, sourceInc: 5, seq: 1}); !fresh || err != nil {
		t.Errorf("the first frame of the new stream: fresh %v, %v", fresh, err)
	}
	if fresh, err := s.advance("n2", forwardHeader{targetInc: 1, sourceInc: 5, seq: 4}); fresh || err == nil {
		t.Errorf("a late frame of the old stream: fresh %v, %v", fresh, err)
	}
}

// A new leader uploads the payload again before it repeats an originated message. An upload that no message
// claims keeps its file in the spool.
func TestForwardSinkClaimsThePayloadOfADuplicate(t *testing.T) {
	delivered := 0
	s := newForwardSink(func() uint64 { return 9 }, func(*forwarded, *command.Message) { delivered++ })
	unclaimed := map[string]bool{"n1": true, "n2": true} // the upload of n3 has expired
	s.payload = func(from string, _ uint64, _ *command.Message) bool {
		found := unclaimed[from]
		delete(unclaimed, from)
		return found
	}
	for _, leader := range []string{"n1", "n2", "n3"} {
		frame := forwardFrame(9, 1, 1, outgoingOf("w", command.OriginKey{Shard: 2, Seq: 7, Low: 5}))
		if err := s.handle(leader, frame); err != nil {
			t.Fatalf("the frame of %s: %v", leader, err)
		}
	}
	if delivered != 1 {
		t.Errorf("delivered %d times, want 1", delivered)
	}
	if len(unclaimed) != 0 {
		t.Errorf("unclaimed uploads: %v", unclaimed)
	}
}

// A leader has confirmed will 7 while its link to this node was cut. The next leader does not resend it, and its Low
// stays at an earlier entry. Then the link heals.
func TestForwardSinkDropsAnOvertakenQoS0Will_I4(t *testing.T) {
	var got, dropped []string
	s := newForwardSink(func() uint64 { return 9 }, func(_ *forwarded, m *command.Message) { got = append(got, string(m.Payload)) })
	s.overtaken = func(_ string, m *command.Message) { dropped = append(dropped, string(m.Payload)) }
	will := func(seq uint64, client, topic string, qos byte) outgoing {
		m := command.Message{Topic: []byte(topic), Publisher: client, QoS: qos, Payload: fmt.Append(nil, seq)}
		return outgoing{Message: publish.Message{Message: &m, Tenant: "t"}, raw: m.Append(nil), origin: command.OriginKey{Shard: 2, Seq: seq, Low: 5}}
	}
	if err := errors.Join(
		s.handle("n3", forwardFrame(9, 1, 1, will(11, "lamp", "status", 0))),
		s.handle("n2", forwardFrame(9, 1, 1, will(7, "lamp", "status", 0), will(8, "door", "status", 0), will(9, "lamp", "other", 0), will(10, "lamp", "status", 1))),
		s.handle("n3", forwardFrame(9, 1, 2, will(12, "lamp", "status", 0))),
	); err != nil {
		t.Fatal(err)
	}
	if fmt.Sprint(got, dropped) != "[11 8 9 10 12] [7]" {
		t.Fatalf("delivered %v and dropped %v, want only will 7 dropped", got, dropped)
	}
}

func TestForwardSinkDropsAnOvertakenQoS0Value_I14(t *testing.T) {
	var got []string
	s := newForwardSink(func() uint64 { return 9 }, func(_ *forwarded, m *command.Message) { got = append(got, string(m.Payload)) })
	value := func(seq uint64, client string, qos byte) outgoing {
		m := command.Message{Topic: []byte("valve"), Publisher: client, QoS: qos, Payload: fmt.Append(nil, seq), Version: seq}
		return outgoing{Message: publish.Message{Message: &m, Tenant: "t"}, raw: m.Append(nil), origin: command.OriginKey{Shard: 2, Seq: seq, Low: 5}}
	}
	if err := errors.Join(
		s.handle("n3", forwardFrame(9, 1, 1, value(11, "a", 1))),
		s.handle("n2", forwardFrame(9, 1, 1, value(7, "b", 0), value(8, "b", 1))),
	); err != nil {
		t.Fatal(err)
	}
	if fmt.Sprint(got) != "[11 8]" {
		t.Errorf("delivered %v, want only the QoS 0 value dropped", got)
	}
}
