package checker

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestCommandRules_I58_I59_I60(t *testing.T) {
	const second = int64(1e9)
	at := func(kind Kind, s int64, f CommandFields) Event {
		f.ID = "c"
		return Event{Kind: kind, T: s * second, End: s*second + 1, Client: "d", Command: &f}
	}
	with := func(e Event, change func(*Event)) Event { change(&e); return e }
	receipt := func(s int64, state string) Event {
		state, reason, _ := strings.Cut(state, "/")
		return at(CommandRequest, s, CommandFields{State: state, Reason: reason, Identity: "first"})
	}
	created := func(s int64) Event { return with(receipt(s, "pending"), func(e *Event) { e.Command.Created = true }) }
	missing := func(s int64) Event { return at(CommandRequest, s, CommandFields{}) }
	keyed := func(s int64, created bool) Event {
		return at(KeyedPublish, s, CommandFields{Created: created, Identity: "first"})
	}
	got := func(s int64) Event {
		return with(at(Received, s, CommandFields{Acked: true, DialedAt: s*second - 1}), func(e *Event) { e.End, e.Conn, e.PacketID = 0, int32(s), 1 })
	}
	again := func(s int64) Event { return with(got(s), func(e *Event) { e.Dup = true }) }
	other := func(e Event) Event { return with(e, func(e *Event) { e.Command.Identity = "second" }) }
	short := func() Event { return with(created(1), func(e *Event) { e.Lifetime = 1 }) }
	unanswered := func(e *Event) { e.End, e.Command = 0, &CommandFields{ID: "c"} }
	backup, restore := Event{Kind: Backup, T: 10 * second, End: 13 * second}, Event{Kind: Restore, T: 20 * second, End: 21 * second}
	const delivered, cancelled, doubted = "delivered", "undelivered/cancelled", "unconfirmed/cancelled"

	for _, c := range []struct {
		name, want string
		events     []Event
	}{
		{"redelivery", "", []Event{missing(1), created(2), got(3), receipt(4, "pending"), again(5), receipt(6, delivered)}},
		{"created twice", "I58", []Event{created(1), created(2), receipt(3, cancelled)}},
		{"created after a repeat", "I58", []Event{receipt(1, "pending"), created(2), receipt(3, cancelled)}},
		{"forgotten", "I58", []Event{receipt(1, cancelled), missing(2)}},
		{"replaced", "I58", []Event{receipt(1, cancelled), other(receipt(2, cancelled))}},
		{"again without DUP", "I58", []Event{got(1), got(2)}},
		{"again with another packet ID", "I58", []Event{got(1), with(again(2), func(e *Event) { e.PacketID++ })}},
		{"again on one connection", "I58", []Event{got(1), with(again(2), func(e *Event) { e.Conn = 1 })}},

		{"undelivered arrives", "I59", []Event{got(1), receipt(2, cancelled)}},
		{"delivered is missing", "I59", []Event{receipt(1, delivered)}},
		{"delivered without a PUBACK", "I59", []Event{with(got(1), func(e *Event) { e.Command.Acked = false }), receipt(2, delivered)}},
		{"delivered with another code", "I59", []Event{with(got(1), func(e *Event) { e.Code = refused }), receipt(2, delivered)}},
		{"state changes", "I59", []Event{got(1), receipt(2, doubted), receipt(3, delivered)}},
		{"reason changes", "I59", []Event{receipt(1, cancelled), receipt(2, "undelivered/expired")}},
		{"pending again", "I59", []Event{receipt(1, cancelled), receipt(2, "pending")}},
		{"stays pending", "I59", []Event{created(1), receipt(2, "pending")}},
		{"its connection still writes it", "", []Event{receipt(2, doubted), with(got(3), func(e *Event) { e.Command.DialedAt = second })}},
		{"a later connection sends it", "I59", []Event{receipt(2, doubted), again(3)}},
		{"before its expiry", "", []Event{short(), got(2), receipt(9, delivered)}},
		{"after its expiry", "I59", []Event{short(), again(8), receipt(9, delivered)}},

		{"rolled back", "", []Event{backup, created(14), got(15), receipt(16, delivered), restore, missing(22), other(receipt(23, cancelled))}},
		{"pending in the backup", "", []Event{created(1), backup, got(14), receipt(15, delivered), restore, got(22), receipt(23, doubted)}},
		{"acknowledged during the backup", "", []Event{created(1), backup, got(11), receipt(15, delivered), restore, receipt(22, delivered)}},
		{"acknowledged after the backup", "I59", []Event{created(1), backup, got(14), receipt(15, delivered), restore, receipt(22, delivered)}},
		{"restore denies a delivery", "I59", []Event{created(1), backup, got(14), receipt(15, delivered), restore, receipt(22, cancelled)}},
		{"restore forgets too much", "I58", []Event{receipt(1, cancelled), backup, restore, missing(22)}},
		{"wrong before the restore", "I59", []Event{backup, receipt(14, delivered), restore}},

		{"replayed", "", []Event{with(keyed(1, false), unanswered), keyed(2, false), got(3), again(4), keyed(5, false)}},
		{"never confirmed", "", []Event{with(keyed(1, false), unanswered)}},
		{"published twice", "I60", []Event{keyed(1, true), got(2), keyed(3, true)}},
		{"another message ID", "I60", []Event{keyed(1, true), got(2), other(keyed(3, false))}},
		{"arrives twice", "I60", []Event{keyed(1, true), got(2), got(3)}},
		{"replayed and lost", "I60", []Event{keyed(1, false)}},
		{"key without its message", "", []Event{backup, keyed(11, true), got(14), restore, keyed(22, false)}},
		{"key after the backup", "I60", []Event{backup, keyed(14, true), got(15), restore, keyed(22, false)}},
		{"restore forgets a key", "I60", []Event{keyed(1, true), got(2), backup, restore, keyed(22, true)}},
	} {
		r, err := Check(c.events)
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		if broken := strings.Join(slices.Sorted(maps.Keys(r.Count)), " "); broken != c.want {
			t.Errorf("%s: the broken rules are %q, want %q\n%s", c.name, broken, c.want, r)
		}
	}
}
