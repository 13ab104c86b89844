package state_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func (r *rig) suspension(ref command.SessionRef, step command.SuspensionStep, at int64, filter string) []command.Subscription {
	r.t.Helper()
	return r.one(command.OK, command.AppendUnsubscribe(nil, &command.Unsubscribe{Ref: ref, Filters: []string{filter}, Step: step, At: at})).Subs
}

func TestSuspensionIsStoredUntilItLapses(t *testing.T) {
	r := newShareRig(t, state.Options{})
	c := r.connect("c")
	r.one(command.OK, sub(c, filters(1, "a")...))
	r.suspension(c, command.Suspend, 7, "a")
	r.one(command.OK, pub("a", "1", 1))
	r.later(1)
	if subs := r.suspension(c, command.Suspend, 9, "a"); len(subs) != 1 || subs[0].SuspendedAt != 7 {
		t.Fatalf("a second Suspend returns %+v", subs)
	}
	r.want(c, "1:1")
	r.suspension(c, command.Lapse, 0, "a")
	r.later(1)
	if res := r.one(command.OK, conn("c")); !res.Present || len(res.Subs) > 0 {
		t.Errorf("got %+v, want the session without its subscription", res)
	}
}

func TestSuspendRemovesASubscriptionBelowLevel26(t *testing.T) {
	r := newRig(t, optionsAt(25))
	c := r.connect("c")
	r.one(command.OK, sub(c, filters(1, "a")...))
	r.suspension(c, command.Suspend, 7, "a")
	if res := r.one(command.OK, conn("c")); len(res.Subs) > 0 {
		t.Errorf("got %+v", res)
	}
}

func TestSuspendedMemberKeepsItsShareAndGetsNothing_I30(t *testing.T) {
	r := newShareRig(t, state.Options{})
	a := r.member("a", 1)
	r.publish(1, "1")
	r.suspension(a, command.Suspend, 7, work)
	r.one(command.OK, command.AppendGiveBack(nil, &command.GiveBack{Ref: a, Seqs: []command.Range{{From: 1, To: 1}}}))
	r.later(1)
	a = r.connect("a")
	r.publish(1, "2")
	r.want(a, "")
	r.suspension(a, command.Resume, 0, work)
	r.carry()
	r.want(a, "1:1 2:1")
}

func TestSuspendedMessageIsNotSentAfterItsExpiry_I12(t *testing.T) {
	r := newShareRig(t, state.Options{})
	c := r.connect("c")
	r.one(command.OK, sub(c, filters(1, "a")...))
	r.suspension(c, command.Suspend, 7, "a")
	r.one(command.OK, pub("a", "1", 1, expiry(5)))
	r.one(command.OK, ack(c, 1)) // the connection has passed over it
	r.suspension(c, command.Resume, 0, "a")
	r.one(command.OK, pub("a", "2", 1, expiry(5)))
	r.one(command.OK, disc(c, command.DisconnectLost, 2))
	r.later(5000)
	if got := r.fetch(r.connect("c")); len(got) != 2 || got[0].Dup || !got[1].Dup {
		t.Errorf("only the message that was sent must count as a repetition: %v", shows(got))
	}
}

// A client that gets no PUBREL keeps the packet ID, and discards a later message with that ID as a duplicate.
func TestSuspensionLetsOtherSubscriptionsFinishQoS2_I2(t *testing.T) {
	r := newShareRig(t, state.Options{})
	c := r.connect("c")
	r.one(command.OK, sub(c, filters(2, "a", "b")...))
	r.suspension(c, command.Suspend, 7, "a")
	r.one(command.OK, pub("a", "1", 2, expiry(5)))
	r.one(command.OK, pub("b", "2", 2, expiry(5)))
	r.one(command.OK, disc(c, command.DisconnectLost, 2))
	r.later(5000)
	if got := r.fetch(r.connect("c")); len(got) != 2 || got[0].Dup || !got[0].Withheld || !got[1].Dup || got[1].Withheld {
		t.Errorf("only the message that was sent must count as a repetition: %v", shows(got))
	}
}

func TestResumeLetsASharedSubscriptionFinishQoS2_I2(t *testing.T) {
	r := newShareRig(t, state.Options{})
	c := r.member("c", 2)
	r.one(command.OK, sub(c, filters(2, "a")...))
	r.suspension(c, command.Suspend, 7, "a")
	r.one(command.OK, command.AppendPublish(nil, &command.Publish{Message: msg("w/x", "1", 2, expiry(5)), Flags: command.ToShares}))
	r.carry()
	r.one(command.OK, ack(c, 1))
	r.suspension(c, command.Resume, 0, "a")
	r.one(command.OK, disc(c, command.DisconnectLost, 1))
	r.later(5000)
	if got := r.fetch(r.connect("c")); len(got) != 1 || !got[0].Dup {
		t.Errorf("the message that was sent must count as a repetition: %v", shows(got))
	}
}

func TestEndOfASuspensionLetsOtherSubscriptionsFinishQoS2_I2(t *testing.T) {
	for _, step := range []command.SuspensionStep{command.Resume, command.Lapse} {
		r := newShareRig(t, state.Options{})
		c := r.connect("c")
		r.one(command.OK, sub(c, filters(2, "a", "b", "c")...))
		r.suspension(c, command.Suspend, 7, "a")
		r.suspension(c, command.Suspend, 7, "c")
		for _, topic := range []string{"a", "b", "c"} {
			r.one(command.OK, pub(topic, "x", 2, expiry(5)))
		}
		r.one(command.OK, ack(c, 3))
		r.suspension(c, step, 0, "a")
		r.suspension(c, step, 0, "c")
		r.one(command.OK, disc(c, command.DisconnectLost, 3))
		r.later(5000)
		c = r.connect("c")
		if got := r.fetch(c); len(got) != 3 || got[0].Dup || !got[1].Dup || got[2].Dup {
			t.Errorf("step %d: only the message that was sent must count as a repetition: %v", step, shows(got))
		}
		r.one(command.OK, command.AppendAck(nil, &command.Ack{Ref: c, Done: []command.Range{{From: 1, To: 3}}}))
		r.later(1) // the emptied session must be stored as it is in memory
	}
}
