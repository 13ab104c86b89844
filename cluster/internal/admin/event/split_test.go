package event

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestSplitIsReportedOnceWhenItIsDecided(t *testing.T) {
	at := func(attempt uint64, phase command.SplitPhase) *state.ControlView {
		v := &state.ControlView{ClusterID: "c"}
		if attempt > 0 {
			v.Split = &command.Split{Attempt: attempt, Parent: 1, Child: 2, Boundary: 2048, To: 4096, Phase: phase}
		}
		return v
	}
	for i, c := range []struct {
		before, after *state.ControlView
		want          string
	}{
		{at(0, 0), at(1, command.SplitCopying), ""},
		{at(1, command.SplitCopying), at(1, command.SplitCommitted), "shard.split"},
		{at(1, command.SplitCommitted), at(1, command.SplitCommitted), ""},
		{at(1, command.SplitCommitted), at(0, 0), ""},
		{at(1, command.SplitCopying), at(1, command.SplitAborted), "shard.split_aborted"},
		{at(1, command.SplitAborted), at(2, command.SplitAborted), "shard.split_aborted"},
	} {
		if got := typesOf(controlEvents(c.before, c.after)); got != c.want {
			t.Errorf("case %d: got %q, want %q", i, got, c.want)
		}
	}
}
