package state_test

import (
	"math"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func (r *rig) wantLag(ref state.StreamRef, offset uint64, filter string, unread, missed uint64, used float64) {
	r.t.Helper()
	lags, err := r.s.MeasureStream(ref, []state.StreamProbe{{From: state.StreamPosition{Offset: offset}, Filter: filter}}, r.now)
	if err != nil || lags[0].Unread != unread || lags[0].Missed != missed || math.Abs(lags[0].RetentionUsed-used) > 0.03 {
		r.t.Fatalf("from %d: got %+v (%v), want %d unread, %d missed, %v used", offset, lags, err, unread, missed, used)
	}
}

func TestStreamLagByBytesFollowsUnevenSizes(t *testing.T) {
	r := newStreamRig(t)
	ref, large := r.createStream("s", command.StreamConfig{Filter: "#", MaxBytes: 1_000_000}), strings.Repeat("x", 100_000)
	for range 200 {
		r.do(toStreams("t", "x"))
	}
	r.wantLag(ref, 1, "", 200, 0, 0)
	for range 8 {
		r.do(toStreams("t", large))
	}
	r.wantLag(ref, 201, "", 8, 0, 0.8)
	r.wantLag(ref, 209, "", 0, 0, 0)
	for range 2 {
		r.do(toStreams("t", large))
		r.passTime(1000)
	}
	r.wantLag(ref, 201, "", 9, 1, 1)
	r.wantLag(ref, 208, "", 3, 0, 0.3)
	r.writeBack()
	r.restart()
	r.wantLag(ref, 208, "", 3, 0, 0.3)
}

func TestStreamLagSkipsOtherTopicsWithinABudget(t *testing.T) {
	r := newStreamRig(t)
	ref := r.createStream("s", command.StreamConfig{Filter: "#", MaxAgeS: 1000})
	for range 1100 {
		r.do(toStreams("a", "x"))
	}
	r.writeBack()
	r.passTime(600_000)
	r.do(toStreams("b", "x"))
	r.passTime(200_000)
	r.wantLag(ref, 1000, "a", 102, 0, 0.8)
	r.wantLag(ref, 1000, "b", 1, 0, 0.2)
	r.wantLag(ref, 1000, "c", 0, 0, 0)
	r.wantLag(ref, 1, "c", 76, 0, 0.8)
}

func TestStreamLagOfACursorFromBeforeARestore(t *testing.T) {
	r := newStreamRig(t)
	ref := r.createStream("s", command.StreamConfig{Filter: "#"})
	r.do(toStreams("a", "x"))
	r = r.restoredAt(r.now + 1000)
	r.do(toStreams("a", "y"))
	r.wantLag(ref, 50, "", 1, 0, 0)
}

func TestStreamLagFindsTheFirstMatchWithinAPage(t *testing.T) {
	r := newStreamRig(t)
	ref := r.createStream("s", command.StreamConfig{Filter: "#"})
	for _, topic := range []string{"x", "x", "ab", "a", "a/b/c", "a/c", "x"} {
		r.do(toStreams(topic, "x"))
	}
	for filter, unread := range map[string]uint64{"a/#": 4, "a/b/c": 3, "a/+": 2, "+/c": 2, "a/b": 0} {
		r.wantLag(ref, 1, filter, unread, 0, 0)
	}
}
