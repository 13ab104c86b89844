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

func TestOnlyReadsFromTheStoreWaitForAdmission(t *testing.T) {
	var r *rig
	admitted, done := 0, 0
	r = newRig(t, state.Options{HotBytes: 1, AdmitRead: func() func() {
		admitted++
		r.one(command.OK, pub("x", "during the wait", 1))
		r.writeBack()
		return func() { done++ }
	}})
	c := r.connect("c")
	r.one(command.OK, sub(c, filters(1, "x")...))
	r.one(command.OK, pub("x", "p", 1))
	for want := range 2 {
		page, err := r.s.Fetch(c, 0, 10, 1<<20)
		if err != nil || len(page.Deliveries) != want+1 || admitted != want || done != want {
			t.Fatalf("%d messages, %d reads admitted, %d done: %v", len(page.Deliveries), admitted, done, err)
		}
		r.writeBack()
	}
}

func TestFetchDuringAnIdleEvictionSkipsNothing_I1(t *testing.T) {
	limit := 0
	r := newRig(t, state.Options{CacheLimit: func() int { return limit }})
	slow := &slowStore{MemStore: r.st}
	if err := r.s.Load(slow); err != nil {
		t.Fatal(err)
	}
	c := r.connect("c")
	r.one(command.OK, sub(c, filters(1, "x")...))
	for range 2 { // three entries on disk, then three that are also cached
		for range 3 {
			r.one(command.OK, pub("x", "p", 1))
		}
		r.writeBack()
		limit = 1 << 20
	}
	slow.between = func() { limit = 0; r.writeBack() }
	if got := fetchAll(t, r.s, c, 100); len(got) != 6 {
		t.Fatalf("got %d messages, want 6", len(got))
	}
}
