package state_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestAwayCountsSleepersWithQoS0Subscriptions(t *testing.T) {
	r := newRig(t, state.Options{})
	qos0 := command.Subscription{Filter: "t", Inbox: true}
	sleeper, offline, active := r.connect("sleeper", viaSN), r.connect("offline", viaSN), r.connect("active", viaSN)
	for _, ref := range []command.SessionRef{sleeper, offline, active} {
		r.one(command.OK, sub(ref, qos0))
	}
	r.one(command.OK, sleep(sleeper, 100, 0))
	r.one(command.OK, command.AppendDisconnect(nil, &command.Disconnect{Ref: offline}))
	if n := r.s.Away(sleeper.Tenant, []byte("t")); n != 1 {
		t.Errorf("a message would wait for %d sessions, want only the sleeping one", n)
	}
}
