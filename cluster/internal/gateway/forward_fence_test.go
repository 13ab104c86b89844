package gateway

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// A node that has received only the origin key of a message discards the copy that a later leader sends.
func TestForwardedFenceIsRecorded_I4(t *testing.T) {
	s, key := newForwardSink(nil, nil), command.OriginKey{Shard: 1, Seq: 7, Low: 7}
	if s.keepUnserved(&forwarded{origin: key}, &command.Message{}) {
		t.Error("the fence is delivered")
	}
	if s.keepUnserved(&forwarded{origin: key, plain: true}, &command.Message{}) {
		t.Error("the message is delivered after its fence")
	}
}
