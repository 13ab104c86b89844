package state_test

import (
	"fmt"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestAckOfEvictedEntriesReadsNothing(t *testing.T) {
	r := newRig(t, state.Options{HotBytes: 1})
	ref := r.connect("a")
	r.do(sub(ref, filters(1, "t")...), pub("t", "1", 1), pub("t", "2", 1, expiry(60)), pub("t", "3", 1))
	r.writeBack()
	reads := r.st.Reads()
	if r.do(ack(ref, 3, 2, 3)); r.st.Reads() != reads {
		t.Errorf("the Ack has read the store %d times", r.st.Reads()-reads)
	}
	r.writeBack()
	r.do(ack(ref, 3, 2))
	want := fmt.Sprint(r.s.Digest())
	if r.restart(); fmt.Sprint(r.s.Digest()) != want || r.s.Stats().InboxMessages != 1 {
		t.Error("a repeated Ack has found an entry that was deleted")
	}
}
