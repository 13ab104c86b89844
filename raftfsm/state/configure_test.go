package state_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestShardRefusesOlderSettings_I57(t *testing.T) {
	r := newRig(t, state.Options{})
	r.one(command.OK, configureCmd(command.ShardSettings{InboxMaxMessages: 1000, ControlIndex: 20}))
	r.checkStore()
	r.restart()
	r.one(command.Overtaken, configureCmd(command.ShardSettings{InboxMaxMessages: 50, ControlIndex: 19}))
	if got := r.s.Settings().InboxMaxMessages; got != 1000 {
		t.Errorf("the limit went back to %d", got)
	}
	// A disk shortage changes the limits although the view stays the same.
	r.one(command.OK, configureCmd(command.ShardSettings{InboxMaxMessages: 500, ControlIndex: 20}))
}
