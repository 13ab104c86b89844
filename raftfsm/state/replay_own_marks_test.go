package state_test

import (
	"strconv"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/statetest"
)

// TestReplayKeepsItsOwnMarks checks that a horizon survives a restart and a SUBSCRIBE to another filter.
func TestReplayKeepsItsOwnMarks(t *testing.T) {
	marks := []command.Mark{{Shard: 1, ID: 300}}
	for level, want := range map[uint32]map[string][]command.Mark{13: nil, statetest.CurrentLevel: {"x": marks}} {
		r := newRig(t, optionsAt(level))
		a := r.connect("a")
		r.one(command.OK, subReplay(a, filters(2, "x", "y")...))
		r.one(command.OK, command.AppendReplay(nil, &command.Replay{Ref: a, Marks: marks}))
		r.one(command.OK, subReplay(a, filters(2, "z", "y")...))
		r.writeBack()
		r.restart()
		if d := cmp.Diff(want, r.one(command.OK, conn("a")).ReplayMarks); d != "" {
			t.Error(d)
		}
	}
}

func TestSubscribeIsRefusedIfAQoS2ReplayWouldLoseItsMarks_I2(t *testing.T) {
	marks := make([]command.Mark, 1024)
	for i := range marks {
		marks[i] = command.Mark{Shard: uint32(i + 1), ID: 300}
	}
	for _, c := range []struct {
		replays   int
		qos, want byte
	}{{64, 2, 1}, {65, 1, 1}, {65, 2, 0x97}} {
		r := newRig(t, state.Options{})
		a := r.connect("a")
		for i := range c.replays {
			r.one(command.OK, subReplay(a, filters(c.qos, strconv.Itoa(i))...))
		}
		r.one(command.OK, command.AppendReplay(nil, &command.Replay{Ref: a, Marks: marks}))
		noReplay := command.Subscription{Filter: "live", QoS: 2, RetainHandling: 2}
		got := r.one(command.OK, subReplay(a, append(filters(1, "new"), noReplay)...)).Codes
		if d := cmp.Diff([]byte{c.want, 2}, got); d != "" {
			t.Errorf("%+v: %s", c, d)
		}
		if res := r.one(command.OK, conn("a")); c.qos == 2 && len(res.Marks) == 0 && len(res.ReplayMarks) < c.replays {
			t.Errorf("%+v: a replay has lost its horizon", c)
		}
	}
}
