package state_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestStreamKnowsWhetherATimeWasRemoved(t *testing.T) {
	for _, c := range []struct {
		level       uint32
		removed, at int64 // a message of the time 300 follows the removed one
		want        bool
	}{
		{20, 100, 100, true}, {20, 100, 101, false},
		{19, 100, 100, true}, {19, 100, 101, true}, {19, 100, 301, false},
		{20, 1 << 50, 200, true}, {20, 1 << 50, 301, false},
		{20, 600_000, 301, true}, // the publisher's node was ten minutes ahead
	} {
		r := newRig(t, optionsAt(c.level))
		ref := r.createStream("s", command.StreamConfig{Filter: "#", MaxBytes: 1})
		r.one(command.OK, toStreams("t", "a", stampedAt(c.removed)))
		r.one(command.OK, toStreams("t", "b", stampedAt(300)))
		r.writeBack()
		r.checkStore()
		r.restart()
		for _, s := range []*state.Shard{r.s, r.restoredAt(r.now).s} {
			found, err := s.SeekStream(ref, c.at)
			if v, _ := s.Stream(ref); err != nil || v.Truncated(c.at, found, 1000) != c.want {
				t.Errorf("%+v: found %v (%v) in %+v", c, found, err, v)
			}
		}
	}
}
