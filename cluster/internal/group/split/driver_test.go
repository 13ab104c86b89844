package split

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// TestNextAction has what any leader finds after a crash, also with an old view. Attempt 7 splits shard 1.
func TestNextAction(t *testing.T) {
	during := func(attempt uint64, phase command.SplitPhase) *state.ControlView {
		return &state.ControlView{LastAttempt: attempt, Split: &command.Split{Attempt: attempt, Parent: 1, Child: 2, Generation: 1, Phase: phase}}
	}
	copying, aborted, committed := during(7, command.SplitCopying), during(7, command.SplitAborted), during(7, command.SplitCommitted)
	committed.Lineages = map[uint32]state.Lineage{1: {Generation: 1}, 2: {Generation: 1, Parent: 1}}
	old, ended := during(6, command.SplitAborted), &state.ControlView{LastAttempt: 7}
	in := func(phase state.SplitPhase) state.SplitStatus { return state.SplitStatus{Phase: phase, Attempt: 7} }
	done := state.SplitStatus{Attempt: 7, Generation: 1}

	for _, c := range []struct {
		name  string
		view  *state.ControlView
		shard uint32
		st    state.SplitStatus
		want  action
	}{
		{"planned", copying, 1, state.SplitStatus{}, copyOut},
		{"another shard", copying, 3, state.SplitStatus{}, nothing},
		{"frozen and undecided", copying, 1, in(state.Frozen), abort},
		{"frozen, with an old view", old, 1, in(state.Frozen), abort},
		{"frozen and aborted", aborted, 1, in(state.Frozen), thaw},
		{"frozen after the end", ended, 1, in(state.Frozen), thaw},
		{"frozen during the next attempt", during(8, command.SplitCopying), 1, in(state.Frozen), thaw},
		{"frozen and committed", committed, 1, in(state.Frozen), cut},
		{"cut", committed, 1, done, nothing},
		{"cut, with an old view", copying, 1, done, nothing},
		{"child, undecided", copying, 2, in(state.CaughtUp), nothing},
		{"child, with an old view", old, 2, in(state.Following), nothing},
		{"child, aborted", aborted, 2, in(state.Staging), wipe},
		{"child, after the end", ended, 2, in(state.CaughtUp), wipe},
		{"child, wiped", ended, 2, in(state.Wiped), nothing},
		{"child, committed", committed, 2, in(state.CaughtUp), cut},
	} {
		if got := nextAction(c.view, c.shard, &c.st); got != c.want {
			t.Errorf("%s: action %d, want %d", c.name, got, c.want)
		}
	}
}
