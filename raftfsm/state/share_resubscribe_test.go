package state_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func TestRepeatedSubscribeKeepsTheOrder_I4(t *testing.T) {
	// The log of an earlier level must still replay as it did.
	for level, want := range map[uint32][2]string{22: {"3:1", "2:1 1:1"}, 23: {"1:1 3:1", "2:1"}} {
		r := newShareRig(t, optionsAt(level))
		a, b := r.member("a", 1), r.member("b", 1)
		for _, payload := range []string{"1", "2", "3"} {
			r.one(command.OK, command.AppendPublish(nil, &command.Publish{Message: msg("w/x", payload, 1), Flags: command.ToShares}))
		}
		r.one(command.OK, sub(a, command.Subscription{Filter: work, QoS: 1})) // It overtakes the deliveries.
		r.carry()
		r.want(a, want[0])
		r.want(b, want[1])

		r.commit(sub(a, command.Subscription{Filter: work, QoS: 1})) // What the member has is not sent again.
		r.want(a, want[0])
	}
}
