package gateway

import (
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// A node that has received only the origin key of a message discards the copy that a later leader sends.
func TestForwardedFenceIsRecorded_I4(t *testing.T) {
	s, key := newForwardSink(nil, nil), command.OriginKey{Shard: 1, Seq: 7, Low: 7}
	if s.keepUnserved(&forwarded{origin: key}) {
		t.Error("the fence is delivered")
	}
	if s.keepUnserved(&forwarded{origin: key, plain: true}) {
		t.Error("the message is delivered after its fence")
	}
}

// A relayed message is routed at once, and so overtakes a QoS 2 message that is still being retained.
func TestOvertakenMessageIsRememberedForFences_I4(t *testing.T) {
	var targets originTargets
	note := func(seq, low uint64) (earlier []uint64) {
		o := outgoing{msg: &command.Message{Topic: []byte("t")}}
		o.origin = command.OriginKey{Shard: 1, Seq: seq, Low: low}
		for _, e := range targets.note(&o, 1) {
			earlier = append(earlier, e.seq)
		}
		return earlier
	}
	note(2, 1)
	note(1, 1)
	if got := note(1, 1); got != nil {
		t.Errorf("a resend follows %v", got)
	}
	if got := note(3, 1); !slices.Equal(got, []uint64{2, 1}) {
		t.Errorf("message 3 follows %v", got)
	}
	if got := note(4, 3); !slices.Equal(got, []uint64{3}) {
		t.Errorf("message 4 follows %v", got)
	}
}
