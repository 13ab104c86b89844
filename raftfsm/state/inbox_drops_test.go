package state_test

import (
	"fmt"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// TestClientIsToldWhatItLost: a connect says how many messages the inbox dropped, until the client has shown
// that it heard.
func TestClientIsToldWhatItLost(t *testing.T) {
	set := command.ShardSettings{InboxMaxMessages: 3, InboxOverflow: command.OverflowDropOldest}
	r := newRig(t, state.Options{Settings: set})
	v311 := func(c *command.Connect) { c.Version = 4 }
	told := func(want uint64, edit ...func(*command.Connect)) command.SessionRef {
		t.Helper()
		res := r.one(command.OK, conn("a", edit...))
		if res.Dropped != want {
			t.Fatalf("told of %d, want %d", res.Dropped, want)
		}
		return command.SessionRef{SessionKey: key("a"), Epoch: res.Epoch}
	}
	lose := func(ref command.SessionRef, n int) {
		t.Helper()
		r.one(command.OK, disc(ref, command.DisconnectLost, 0))
		for i := range n {
			r.one(command.OK, pub("x", fmt.Sprint(i), 1))
		}
		r.writeBack()
		r.restart()
	}
	a := told(0)
	r.one(command.OK, sub(a, filters(1, "x")...))
	lose(a, 5)
	a = told(0, v311)
	lose(a, 1)
	told(3)
	a = told(3) // nothing shows that the first answer arrived
	r.one(command.OK, ack(a, 4, 4))
	lose(a, 0)
	a = told(0)
	lose(a, 2)
	told(1)
	if in, _ := r.s.Session(key("a")); in.Dropped != (state.SessionDrops{InboxFull: 4}) {
		t.Fatalf("dropped %+v", in.Dropped)
	}
}

// TestDropsBecomeState_I20: replicas that have counted for themselves agree from the setting on.
func TestDropsBecomeState_I20(t *testing.T) {
	set := command.ShardSettings{FeatureLevel: 5, InboxMaxMessages: 1, InboxOverflow: command.OverflowDropOldest}
	r := newRig(t, state.Options{Settings: set})
	a := r.connect("a")
	r.one(command.OK, sub(a, filters(1, "x")...))
	r.one(command.OK, disc(a, command.DisconnectLost, 0))
	r.do(pub("x", "1", 1), pub("x", "2", 1))
	r.writeBack()
	other := state.NewShard(7, r.opts) // it has lost count
	if err := other.Load(r.st); err != nil {
		t.Fatal(err)
	}
	r.upgrade()
	r.one(command.OK, pub("x", "3", 1))
	for i := other.Applied(); i < r.index; i++ {
		if _, _, err := other.Apply(i+1, r.log[i]); err != nil {
			t.Fatal(err)
		}
	}
	for _, s := range []*state.Shard{r.s, other} {
		if in, _ := s.Session(key("a")); in.Dropped.InboxFull != 1 {
			t.Errorf("%d dropped, want 1", in.Dropped.InboxFull)
		}
	}
	if digestOf(other) != digestOf(r.s) {
		t.Error("digests differ")
	}
}
