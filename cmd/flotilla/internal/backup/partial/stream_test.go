package partial

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// withStream returns a run whose backup has the stream s with the ID 1, and the offsets 5 to 9 in a timeline.
func withStream(timeline uint32, live liveStream) *run {
	saved := new(savedStream)
	saved.parts[0] = &savedPartition{StreamView: state.StreamView{
		StreamRef: state.StreamRef{ID: 1},
		First:     state.StreamPosition{Timeline: timeline, Offset: 5}, End: state.StreamPosition{Timeline: timeline, Offset: 10},
	}}
	plan := &Plan{FeatureLevel: cluster.KnownFeatureLevel, streams: map[string]*savedStream{"s": saved}}
	return &run{Plan: plan, liveStreams: map[string]liveStream{"s": live}}
}

// A stream sends nothing to the reader of a timeline that it has not reached.
func TestNoCursorIsLeftOnAFutureTimeline_I44(t *testing.T) {
	for _, c := range []struct {
		saved, cursor, live uint32
		want                state.StreamPosition
	}{
		{saved: 2, cursor: 2, live: 0, want: state.StreamPosition{Timeline: 0, Offset: 1}},
		{saved: 2, cursor: 2, live: 1, want: state.StreamPosition{Timeline: 1, Offset: 1}},
		{saved: 1, cursor: 2, live: 1, want: state.StreamPosition{Timeline: 1, Offset: 1}},
		{saved: 1, cursor: 1, live: 1, want: state.StreamPosition{Timeline: 1, Offset: 7}},
		{saved: 1, cursor: 1, live: 2, want: state.StreamPosition{Timeline: 1, Offset: 7}},
	} {
		move, _, err := withStream(c.saved, liveStream{outcome: Kept, id: 1, timeline: c.live}).mover("s", 1)
		if err != nil {
			t.Fatal(err)
		}
		if got := move(0, state.StreamPosition{Timeline: c.cursor, Offset: 7}); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestKafkaGroupKeepsItsPlaceInACopyWithNewPositions(t *testing.T) {
	r := withStream(0, liveStream{outcome: Restored, id: 2, firstPosition: 5000})
	saved := r.streams["s"].parts[0]
	saved.Numbering, saved.tooLarge = router.StreamNumbering{}.Jump(7, 900), []uint64{8}
	for position, want := range map[uint64]uint64{0: 0, 2: 2, 5: 5000, 7: 5002, 900: 5002, 902: 5003, 903: 5004, 999: 5004} {
		cursor := session.FormatCursor(1, []session.StreamPosition{{Timeline: state.AnyTimeline, Offset: position}})
		id, got, _ := session.ParseCursor(r.moveCursor("$stream/s", cursor))
		if id != 2 || got[0] != (session.StreamPosition{Timeline: state.AnyTimeline, Offset: want}) {
			t.Errorf("position %d has become %v of stream %d, want %d", position, got, id, want)
		}
	}
}
