package roster_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func TestReservationOutlivesALateRelease(t *testing.T) {
	const filter = "$share/q/jobs"
	r := newRig(t)
	put := &command.Reserve{Put: []command.Reservation{{Filter: filter}}}
	r.apply(command.OK, put)
	first := *r.Reservation("", filter)
	r.apply(command.OK, put)
	r.apply(command.OK, &command.Reserve{Release: []command.Reservation{first}})

	restored := newRig(t)
	restored.applyEncoded(r.RestoreCommands()...)
	if restored.Reservation("", filter) == nil || restored.Reservation("t.1", filter) != nil {
		t.Fatal("the reservation is not restored in its own tenant alone")
	}
	r.apply(command.OK, &command.Reserve{Release: []command.Reservation{*r.Reservation("", filter)}})
	if r.HasReservations() {
		t.Error("the reservation stays after its release")
	}
}
