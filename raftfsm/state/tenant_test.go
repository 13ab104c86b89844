package state_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestDropTenantTakesSmallStepsAndNothingElse(t *testing.T) {
	r := newShareRig(t, state.Options{})
	for tenant, clients := range map[string]int{"": 3, "gone": 600, "next": 3} {
		for i := range clients {
			ref := command.SessionRef{SessionKey: command.SessionKey{Tenant: tenant, ClientID: fmt.Sprint(i)}}
			ref.Epoch = r.one(command.OK, conn(ref.ClientID, func(c *command.Connect) {
				c.Key.Tenant, c.HasWill, c.Will.Message = tenant, true, msg("will", "x", 1)
			})).Epoch
			r.one(command.OK, sub(ref, filters(1, ref.ClientID, work)...))
			r.one(command.OK, command.AppendReceive(nil, &command.Receive{Ref: ref, PacketID: 1, Message: msg("q", "x", 2)}))
			r.one(command.OK, command.AppendPublish(nil, &command.Publish{
				Tenant: tenant, Message: msg(ref.ClientID, "x", 1, retain), Flags: command.ToInboxes | command.ToRetained,
			}))
		}
	}
	r.carry()
	kept := r.s.Usage("next")
	if kept.Connections != 3 || kept.Subscriptions != 6 || kept.Shares != 1 || kept.InboxBytes*kept.RetainedBytes == 0 {
		t.Fatalf("usage %+v", kept)
	}
	r.one(command.Invalid, command.AppendDropTenant(nil, &command.DropTenant{}))
	for _, left := range []uint64{350, 100, 0} {
		r.restart()
		r.one(command.OK, command.AppendDropTenant(nil, &command.DropTenant{ID: "gone"}))
		if slices.ContainsFunc(r.s.Origins(0, 9999), func(o state.Originated) bool { return o.Will }) {
			t.Error("a will is sent")
		}
		if r.carry(); r.s.Usage("gone").Sessions != left {
			t.Errorf("%+v, want %d sessions", r.s.Usage("gone"), left)
		}
	}
	for range 2 {
		if r.s.Usage("gone") != (state.Usage{}) || r.s.Usage("") != kept || r.s.Usage("next") != kept {
			t.Errorf("%+v, %+v, %+v", r.s.Usage("gone"), r.s.Usage(""), r.s.Usage("next"))
		}
		r.restart()
	}
}
