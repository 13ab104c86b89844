package limit

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/grouptest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// TestFullBook: what a gateway knows is that of the newest leader, and a publisher is not refused for an
// inbox that does not take its own messages.
func TestFullBook(t *testing.T) {
	var b fullFilters
	hear := func(term, version uint64, list ...state.FullFilter) {
		t.Helper()
		if err := b.hear(&wire.Dec{B: group.AppendFull(nil, 3, term, version, list)}); err != nil {
			t.Fatal(err)
		}
	}
	want := func(refuses bool, tenant, topic, publisher string) {
		t.Helper()
		if _, got := b.refuses(3, tenant, []byte(topic), publisher); got != refuses {
			t.Errorf("%s of %q from %s is refused: %v", topic, tenant, publisher, got)
		}
	}
	want(false, "", "a/x", "p")
	hear(2, 1, state.FullFilter{Filter: "a/+"}, state.FullFilter{Filter: "b", Except: "own"})
	want(true, "", "a/x", "own")
	want(true, "", "b", "p")
	want(false, "", "b", "own")
	want(false, "t", "b", "p")
	if filter, _ := b.refuses(3, "", []byte("a/x"), "p"); filter != "a/+" {
		t.Errorf("the filter that leads to the full inbox is %q", filter)
	}
	if _, full := b.refuses(4, "", []byte("b"), "p"); full {
		t.Error("another shard refuses")
	}
	hear(1, 9) // of an older leader
	hear(2, 1)
	want(true, "", "b", "p")
	hear(2, 2)
	want(false, "", "b", "p")
	if err := b.hear(&wire.Dec{B: []byte{3, 9, 9, 200}}); err == nil {
		t.Error("half a message was taken")
	}
}

// TestPublishWithRoomAllocatesNothing: each publish asks each of its shards, and nearly always nothing is full.
func TestPublishWithRoomAllocatesNothing(t *testing.T) {
	l, m := New(nil, grouptest.New(t), nil, nil, nil), &command.Message{Topic: []byte("a"), QoS: 1}
	if n := testing.AllocsPerRun(100, func() { l.Refuses(1, "", m) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
