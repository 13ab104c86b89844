package state_test

import (
	"fmt"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func newLedgerRig(t *testing.T, by command.ShareStrategy) *shareRig {
	set := command.ShardSettings{ShareReturnS: 30, ShareStrategy: by}
	return newShareRig(t, state.Options{HotBytes: 1, HotOffline: 1, Settings: set})
}

// restartCold restarts the shard with all entries cold.
func (r *shareRig) restartCold() {
	r.t.Helper()
	r.writeBack()
	r.restart()
}

// wantDropped checks the balance and the drop counters, after a restart.
func (r *shareRig) wantDropped(want state.Dropped) {
	r.t.Helper()
	r.restartCold()
	checkLedger(r.t, r.s)
	checkTransfers(r.t, r.s)
	if got := r.s.Ledger().Dropped; got != want {
		r.t.Fatalf("dropped %+v, want %+v", got, want)
	}
}

func (r *shareRig) commit(cmd []byte) {
	r.t.Helper()
	r.one(command.OK, cmd)
	r.carry()
}

// claim returns the command with which a connection claims what its inbox has now.
func (r *shareRig) claim(ref command.SessionRef) []byte {
	r.t.Helper()
	p, err := r.s.Fetch(ref, 0, 99, 1<<20)
	if err != nil {
		r.t.Fatal(err)
	}
	return command.AppendAck(nil, &command.Ack{Ref: ref, ClaimTo: p.ClaimTo})
}

func leaveWork(ref command.SessionRef) []byte {
	return command.AppendUnsubscribe(nil, &command.Unsubscribe{Ref: ref, Filters: []string{work}})
}

func tooLarge(ref command.SessionRef, seq uint64) []byte {
	return command.AppendGiveBack(nil, &command.GiveBack{Ref: ref, Seqs: command.AppendSeq(nil, seq), TooLarge: true})
}

// A member on a failed node takes with it only the QoS 2 messages that it had claimed.
func TestUnclaimedQoS2SurvivesItsMember_I16(t *testing.T) {
	r := newLedgerRig(t, 0)
	a := r.member("a", 2, room(9), transient, func(c *command.Connect) { c.Node = "n2" })
	b := r.member("b", 2, room(9))
	r.publish(2, "1", "2")
	delayed := r.claim(a)
	r.publish(2, "3", "4")
	r.commit(delayed)
	for range 2 {
		if p, err := r.s.Fetch(a, 0, 9, 1<<20); err != nil || len(p.Deliveries) != 1 || !p.Clamped {
			t.Errorf("the connection may send %d messages, want only the claimed one; error: %v", len(p.Deliveries), err)
		}
		r.restartCold()
	}
	r.commit(command.AppendNodeLost(nil, &command.NodeLost{Node: "n2", Incarnation: 1, TellLeft: true}))
	r.commit(r.claim(b))
	r.want(b, "2:2 4:2 3:2")
	r.wantDropped(state.Dropped{ShareUncertain: 1})
}

func TestSessionKeepsMessagesOfDeletedShare(t *testing.T) {
	for _, rejoin := range []bool{false, true} {
		r := newLedgerRig(t, 0)
		a := r.member("a", 1, room(9))
		r.publish(1, "1", "2", "3")
		r.commit(leaveWork(a))
		if rejoin { // the new queue has the same name, but not these messages
			r.commit(sub(a, command.Subscription{Filter: work, QoS: 1}))
		}
		r.commit(disc(a, command.DisconnectNormal, 2))
		r.after(31)
		r.wantDropped(state.Dropped{SessionEnded: 1}) // the third was never sent
		r.want(r.connect("a", room(9)), "1:1 2:1")
		r.commit(command.AppendEndSession(nil, &command.EndSession{Key: key("a")}))
		r.wantDropped(state.Dropped{SessionEnded: 3})
	}
}

func TestShareRecallsOnlyFromAbsentMember(t *testing.T) {
	r := newLedgerRig(t, 0)
	a, b := r.member("a", 1, room(9)), r.member("b", 1, room(9))
	r.publish(1, "1")
	r.commit(leaveWork(a))
	r.commit(disc(a, command.DisconnectNormal, 1))
	r.now += 30_000
	r.one(command.OK, tick)
	a = r.connect("a", room(9)) // before the share has answered
	r.carry()
	r.want(a, "1:1")
	r.commit(disc(a, command.DisconnectNormal, 1))
	r.after(30)
	r.want(b, "1:1")
	r.wantDropped(state.Dropped{})
}

func TestLargeMessageWaitsForMemberThatFits_I16(t *testing.T) {
	for by := command.ShareRoundRobin; by <= command.ShareHashTopic; by++ {
		r := newLedgerRig(t, by)
		small, big := r.member("small", 1, room(9)), r.member("big", 1, room(1))
		r.commit(disc(big, command.DisconnectNormal, 0))
		r.publish(1, "large1")
		r.restartCold()
		if !r.fetch(small)[0].Shared {
			t.Fatal("the connection cannot return the message")
		}
		r.commit(tooLarge(small, 1))
		r.restartCold()
		r.publish(1, "large2", "s")
		r.want(small, "s:1")
		big = r.connect("big", room(1))
		r.carry()
		r.want(big, "large1:1")
		r.commit(ack(big, 1, 1))
		r.want(big, "large2:1")
		r.wantDropped(state.Dropped{})
		r.commit(tooLarge(big, 2))
		r.wantDropped(state.Dropped{TooLarge: 1})
	}
}

// A lost connection cannot have sent a message that exceeds its limit.
func TestLargeQoS2PassesOnAfterANodeFailure_I16(t *testing.T) {
	limit := func(size uint32) func(*command.Connect) { return func(c *command.Connect) { c.MaxPacket = size } }
	for _, c := range []struct {
		first, second, third uint32
		passes               bool
	}{{600, 600, 600, true}, {500, 600, 700, true}, {0, 600, 600, false}, {600, 700, 600, false}, {600, 0, 600, false}} {
		r := newLedgerRig(t, 0)
		a := r.member("a", 2, room(9), limit(c.first), func(c *command.Connect) { c.Node = "n2" })
		r.publish(2, "large")
		r.commit(r.claim(a))
		r.commit(command.AppendNodeLost(nil, &command.NodeLost{Node: "n2", Incarnation: 1, TellLeft: true}))
		for _, size := range []uint32{c.second, c.third} {
			a = r.connect("a", room(9), limit(size))
			r.carry()
			r.restartCold()
		}
		if d := r.fetch(a)[0]; !d.Dup || d.Shared != c.passes {
			t.Errorf("%+v: Dup is %v, Shared is %v", c, d.Dup, d.Shared)
		}
	}
}

func TestAbsentMemberDoesNotBlockTheQueue(t *testing.T) {
	const parked = 4096
	r := newLedgerRig(t, 0)
	small, big := r.member("small", 1, room(9)), r.member("big", 1)
	r.commit(disc(big, command.DisconnectNormal, 0))
	r.publish(1, "0000")
	r.commit(tooLarge(small, 1))
	for i := range parked {
		r.publish(1, fmt.Sprintf("%04d", i+1))
	}
	r.publish(1, "s")
	r.want(small, "s:1")
	r.wantDropped(state.Dropped{})
	r.commit(command.AppendEndSession(nil, &command.EndSession{Key: key("big")}))
	r.wantView(fmt.Sprintf("%s 9/%d small:9/9", work, parked+2))
}

func TestAbsentMemberLeavesRoomToParkForABusyOne(t *testing.T) {
	served := func(waiting int) string {
		r := newShareRig(t, state.Options{Settings: command.ShardSettings{ShareStrategy: command.ShareHashTopic}})
		free, big := r.member("free", 1, room(20)), r.member("big", 1)
		r.commit(disc(big, command.DisconnectNormal, 0))
		r.publish(1, "large")
		r.commit(tooLarge(free, 1))
		for range waiting {
			r.publish(1, "large")
		}
		r.commit(tooLarge(r.member("hung", 1, room(1)), 1))
		for i := range 10 {
			r.publish(1, fmt.Sprintf("w/%d=%d", i, i))
		}
		return r.has(free)
	}
	if few, many := served(1), served(4096); few == "" || many != few {
		t.Errorf("the free member has %q behind 4,096 large messages, and %q behind one", many, few)
	}
}
