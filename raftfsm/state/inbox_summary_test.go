package state_test

import (
	"fmt"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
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

// A replica that has restarted has no summaries, and must reach the same state as one that has them.
func TestSummariesAgreeWithTheStore(t *testing.T) {
	result := func(evict func(*rig)) string {
		r := newRig(t, state.Options{HotBytes: 1})
		ref, identified := r.connect("a"), filters(1, "identified")
		identified[0].ID = 7
		r.do(sub(ref, filters(2, "t", "both")...), sub(ref, identified...), sub(r.connect("b"), filters(1, "both")...))
		r.do(pub("t", "1", 2), pub("both", "2", 1), pub("identified", "3", 1))
		r.do(pub("t", "4", 1, expiry(60)), pub("t", "5", 2), pub("t", "6", 1))
		r.writeBack()
		evict(r)
		r.do(recv(ref, 5, 1))
		for seq := range uint64(5) {
			r.writeBack()
			r.do(ack(ref, 5, seq+1))
		}
		r.writeBack()
		_, digest := r.s.Digest()
		return fmt.Sprint(digest, r.s.Stats().InboxBytes, r.st.Dump())
	}
	if got, want := result(func(*rig) {}), result((*rig).restart); got != want {
		t.Errorf("with summaries:\n%s\nwithout:\n%s", got, want)
	}
}

// drop_oldest spares a message that was sent, and removes those after it.
func TestOverflowingQueueFreesItsSummaries(t *testing.T) {
	const limit = 10
	set := command.ShardSettings{InboxMaxMessages: limit, InboxOverflow: command.OverflowDropOldest}
	r := newRig(t, state.Options{HotBytes: 1, Settings: set})
	ref := r.connect("a")
	r.do(sub(ref, filters(1, "t")...), pub("t", "sent", 1), disc(ref, command.DisconnectNormal, 1))
	for range 20 * limit {
		r.do(pub("t", "x", 1))
		r.writeBack()
	}
	if n := state.Summaries(r.s); n < limit || n > 2*limit {
		t.Errorf("%d summaries for %d messages", n, limit)
	}
	if r.do(conn("a", func(c *command.Connect) { c.CleanStart = true })); state.Summaries(r.s) != 0 {
		t.Errorf("%d summaries outlive their session", state.Summaries(r.s))
	}
}
