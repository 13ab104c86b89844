package state_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// after lets seconds pass, and a Tick come.
func (r *shareRig) after(s int64) {
	r.t.Helper()
	r.now += s * 1000
	r.one(command.OK, tick)
	r.carry()
}

// TestAwayMemberGivesBack_I16: what a member that is away was perhaps sent with QoS 1 goes to others after a
// while, in front of what waits. It does not come back with the member, and is not lost if the others go,
// too.
func TestAwayMemberGivesBack_I16(t *testing.T) {
	r := newShareRig(t, state.Options{HotBytes: 1, HotOffline: 1, Settings: command.ShardSettings{ShareReturnS: 30}})
	a, b := r.member("a", 2, room(2)), r.member("b", 2, room(9))
	r.publish(1, "1", "2", "3")
	r.want(a, "1:1 3:1")
	r.one(command.OK, disc(a, command.DisconnectLost, 2))
	r.carry()
	r.after(29)
	r.wantView(work + " 3/3 a:2/2- b:1/9")
	r.writeBack()
	r.restart()
	if due := r.s.NextDue(); due != r.now+1000 {
		t.Fatalf("a Tick is due at %d, now is %d", due, r.now)
	}
	r.after(1)
	r.want(b, "2:1 1:1 3:1")
	a = r.connect("a", room(2))
	r.carry()
	r.want(a, "")
	r.wantView(work + " 3/3 a:0/2 b:3/9")
	r.one(command.OK, disc(b, command.DisconnectLost, 3))
	r.carry()
	r.after(30)
	r.want(a, "1:1 2:1")
	r.one(command.OK, ack(a, 4, 3, 4))
	r.carry()
	r.want(a, "3:1")
	r.one(command.OK, ack(a, 5, 5))
	r.carry()
	r.wantView(work + " 0/0 a:0/2 b:0/9-")
	r.writeBack()
	if err := state.Audit(r.st); err != nil {
		t.Fatal(err)
	}
}

// TestAwayMemberKeepsQoS2_v5_MQTT_4_8_2_5: what was perhaps sent with QoS 2 waits for the member that has it,
// however long that takes.
func TestAwayMemberKeepsQoS2_v5_MQTT_4_8_2_5(t *testing.T) {
	r := newShareRig(t, state.Options{Settings: command.ShardSettings{ShareReturnS: 30}})
	a, b := r.member("a", 2, room(3)), r.member("b", 2, room(9))
	r.publish(2, "1", "2", "3")
	r.one(command.OK, disc(a, command.DisconnectLost, 1)) // 3 was not sent
	r.carry()
	r.want(b, "2:2 3:2")
	r.after(1000)
	r.want(b, "2:2 3:2")
	a = r.connect("a", room(3))
	r.carry()
	r.want(a, "1:2")
}

// TestAwayMemberHasLeft_I16: it gives back what it had of a share that it is no member of any more, too.
func TestAwayMemberHasLeft_I16(t *testing.T) {
	r := newShareRig(t, state.Options{Settings: command.ShardSettings{ShareReturnS: 30}})
	a, b := r.member("a", 1, room(1)), r.member("b", 1, room(9))
	r.publish(1, "1", "2")
	r.one(command.OK, ack(a, 1))
	r.one(command.OK, command.AppendUnsubscribe(nil, &command.Unsubscribe{Ref: a, Filters: []string{work}}))
	r.one(command.OK, disc(a, command.DisconnectLost, 1))
	r.carry()
	r.wantView(work + " 2/2 a:1/1-! b:1/9")
	r.after(30)
	r.want(b, "2:1 1:1")
	r.wantView(work + " 2/2 b:2/9")
}

// TestMemberThatWasAwayBefore_I16: members that went before the setting was there give back once it is;
// without it, as in older logs, nobody does.
func TestMemberThatWasAwayBefore_I16(t *testing.T) {
	r := newShareRig(t, state.Options{})
	a, b := r.member("a", 1, room(1)), r.member("b", 1, room(9))
	r.publish(1, "1", "2")
	r.one(command.OK, disc(a, command.DisconnectLost, 1))
	r.carry()
	r.after(1000)
	r.want(b, "2:1")
	r.one(command.OK, configureCmd(command.ShardSettings{ShareReturnS: 5}))
	r.after(4)
	r.want(b, "2:1")
	r.after(1)
	r.want(b, "2:1 1:1")
}

// TestReturnsAreSpread_I27: a node with many members that goes does not let one Tick move all that they had.
func TestReturnsAreSpread_I27(t *testing.T) {
	r := newShareRig(t, state.Options{Settings: command.ShardSettings{ShareReturnS: 1}})
	state.SetTickItems(r.s, 2)
	for _, name := range []string{"a", "b", "c", "d"} {
		r.member(name, 1, room(2))
	}
	r.publish(1, "1", "2", "3", "4", "5", "6", "7", "8")
	r.one(command.OK, command.AppendNodeLost(nil, &command.NodeLost{Node: "n1", Incarnation: 1, TellLeft: true}))
	r.carry()
	r.after(1)
	r.wantView(work + " 6/8 a:0/2- b:2/2- c:2/2- d:2/2-")
	for r.s.NextDue() != 0 && r.s.NextDue() <= r.now {
		r.after(0)
	}
	r.wantView(work + " 0/8 a:0/2- b:0/2- c:0/2- d:0/2-")
}
