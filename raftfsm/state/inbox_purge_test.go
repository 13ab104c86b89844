package state_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// purge plans and applies a whole purge. It returns the number of messages and of commands.
func (r *rig) purge(ref command.SessionRef, sentTo uint64, between func()) (purged uint64, commands int) {
	r.t.Helper()
	for q := (state.PurgeQuery{Ref: ref, SentTo: sentTo}); ; {
		described := uint64(0)
		plan, err := r.s.PlanPurge(q, func(*state.Delivery, bool) { described++ })
		if err != nil || described != plan.Count {
			r.t.Fatalf("plan %+v describes %d messages: %v", plan, described, err)
		}
		r.one(command.OK, command.AppendAck(nil, &command.Ack{Ref: ref, SentTo: sentTo, Done: plan.Done, Received: plan.Received}))
		if info, _ := r.s.Session(ref.SessionKey); info.InboxMessages != plan.Remaining {
			r.t.Fatalf("%d entries remain, and the plan says %d", info.InboxMessages, plan.Remaining)
		}
		if purged, commands = purged+plan.Count, commands+1; plan.Next >= plan.Until {
			return purged, commands
		}
		q.From, q.Until = plan.Next, plan.Until
		between()
	}
}

// A client may hold the packet identifier of a QoS 2 message that it was sent. Only a PUBREL frees it.
func TestPurgeReleasesQoS2InFlight(t *testing.T) {
	for _, offline := range []bool{false, true} {
		r := newRig(t, state.Options{})
		ref := r.connect("c")
		r.do(sub(ref, filters(2, "t")...))
		r.do(pub("t", "received", 2), pub("t", "sent", 2), pub("t", "sent", 1), pub("t", "queued", 2), pub("t", "queued", 1))
		r.do(recv(ref, 1, 1))
		sentTo := uint64(3)
		if offline {
			r.do(disc(ref, command.DisconnectNormal, sentTo))
			sentTo = 0
		}
		purged, _ := r.purge(ref, sentTo, nil)
		if got := shows(r.fetch(r.connect("c"))); purged != 4 || !slices.Equal(got, []string{"1 received", "2 received"}) {
			t.Errorf("offline %v: purged %d, and the inbox has %q", offline, purged, got)
		}
	}
}

func TestPurgeOfALongInboxKeepsNewerMessages(t *testing.T) {
	const n = 10_000
	r := newRig(t, state.Options{})
	ref := r.connect("c")
	r.do(sub(ref, filters(1, "t")...))
	r.do(disc(ref, command.DisconnectNormal, 0))
	for range n / 1000 {
		r.do(slices.Repeat([][]byte{pub("t", "old", 1)}, 1000)...)
	}
	r.writeBack()
	r.restart() // the entries are only in the store
	purged, commands := r.purge(ref, 0, func() { r.do(pub("t", "new", 1)) })
	info, _ := r.s.Session(ref.SessionKey)
	if purged != n || commands != 3 || info.InboxMessages != 2 {
		t.Errorf("%d commands purged %d messages and left %d", commands, purged, info.InboxMessages)
	}
	r.connect("c")
	if _, err := r.s.PlanPurge(state.PurgeQuery{Ref: ref}, nil); !errors.Is(err, state.ErrStaleEpoch) {
		t.Errorf("a plan for an earlier epoch: %v", err)
	}
}
