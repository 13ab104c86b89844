package state_test

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/lib/fragment"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// withLargeRecords returns a shard with a session in each half whose pending replays take more than 4 MiB.
func withLargeRecords(t *testing.T) (r *rig, lower, upper string) {
	t.Helper()
	r, lower, upper = newRig(t, state.Options{}), nameIn(lowerHalf, "big"), nameIn(upperHalf, "bigger")
	for _, client := range []string{lower, upper} {
		ref := r.connect(client)
		for i := range 70 {
			subs := filters(1, fmt.Sprintf("%060000d", i))
			r.one(command.OK, command.AppendSubscribe(nil, &command.Subscribe{Ref: ref, Subs: subs, Replay: true}))
		}
	}
	r.writeBack()
	return r, lower, upper
}

// checkJoined restarts dst, and compares the sessions with those of src.
func checkJoined(t *testing.T, src, dst *rig, clients ...string) {
	t.Helper()
	dst.writeBack()
	dst.reload()
	for _, client := range clients {
		if got := dst.s.Replays(key(client)); len(got) != 70 || !reflect.DeepEqual(got, src.s.Replays(key(client))) {
			t.Errorf("%s has %d replays, which differ from the original ones", client, len(got))
		}
	}
	if sessions, left := dst.st.Count("S"), dst.st.Count("f"); sessions != len(clients) || left != 0 {
		t.Errorf("the store has %d sessions and %d fragments, want %d and none", sessions, left, len(clients))
	}
}

func TestRestoreJoinsLargeRecords(t *testing.T) {
	src, lower, upper := withLargeRecords(t)
	b, dst := backupOf(t, src.s, src.st), newRig(t, state.Options{})
	dst.one(command.OK, step(command.RestoreBegin))
	for i, chunk := range b.chunks(5) {
		dst.one(command.OK, chunk)
		if i == 4 { // one record is complete, and the other is not
			dst.one(command.Invalid, b.load())
			if dst.st.Count("f") == 0 {
				t.Fatal("the fragments of the incomplete record are gone")
			}
			dst.reload()
		}
	}
	dst.one(command.OK, b.load())
	dst.reload() // the store has the joined records, but not yet the index of the load
	dst.one(command.OK, step(command.RestoreOpen))
	checkJoined(t, src, dst, lower, upper)
}

func TestSplitJoinsLargeRecords(t *testing.T) {
	parent, _, upper := withLargeRecords(t)
	d := startSplit(parent, newChild(parent), 1)
	for i := 0; len(d.commands) > 0; i++ {
		if cmd := d.advance(0); len(cmd) > 1<<20 {
			t.Fatalf("a command has %d bytes", len(cmd))
		}
		if i%8 == 3 {
			d.child.writeBack()
			d.child.reload()
		}
	}
	d.freeze()
	d.child.one(command.OK, d.cutTo(1, upperHalf))
	checkJoined(t, parent, d.child, upper)
}

func TestFragmentsCannotReplaceTheMetaRecord(t *testing.T) {
	var pairs []byte
	for k, v := range fragment.Divide([]byte("M"), make([]byte, 4<<20)) {
		pairs = state.AppendPair(pairs[:0], k, v)
	}
	r := newRig(t, state.Options{})
	d := startSplit(r, newChild(r), 1)
	d.advance(0)
	d.child.one(command.Invalid, command.AppendSplitChunk(nil, &command.SplitChunk{Attempt: 1, Pairs: pairs}))
	r.one(command.OK, step(command.RestoreBegin))
	r.one(command.Invalid, command.AppendRestoreChunk(nil, &command.RestoreChunk{ID: "r1", Pairs: pairs}))
}
