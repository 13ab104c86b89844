package state_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestIdleShardFollowsALowerCacheLimit(t *testing.T) {
	limit := 1 << 20
	r := newRig(t, state.Options{CacheLimit: func() int { return limit }})
	c := r.connect("c")
	r.one(command.OK, sub(c, filters(1, "x")...))
	for range 100 {
		r.one(command.OK, pub("x", "p", 1))
	}
	_, before := r.s.Digest()
	for _, want := range []int64{100, 0} {
		if r.writeBack(); r.s.Stats().HotMessages != want {
			t.Fatalf("with a limit of %d: %+v", limit, r.s.Stats())
		}
		limit = 0
	}
	if _, after := r.s.Digest(); after != before || len(fetchAll(t, r.s, c, 100)) != 100 {
		t.Error("the eviction has changed the state")
	}
}
