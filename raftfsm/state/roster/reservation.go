package roster

import (
	"iter"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func reservationKey(tenant, filter string) string {
	return string(keyReservation) + tenant + "\x00" + filter
}

// HasReservations reports whether any tenant has a reserved queue.
func (r *Roster) HasReservations() bool { return r.reservations.Len() > 0 }

// Reservation returns the reservation of the queue with a whole filter, or nil.
func (r *Roster) Reservation(tenant, filter string) *command.Reservation {
	q, _ := r.reservations.Get(reservationKey(tenant, filter))
	return q
}

// Reservations yields the reservations of a tenant in the order of their filters.
func (r *Roster) Reservations(tenant string) iter.Seq[*command.Reservation] {
	return func(yield func(*command.Reservation) bool) {
		for _, q := range r.reservations.From(reservationKey(tenant, "")) {
			if q.Tenant != tenant || !yield(q) {
				return
			}
		}
	}
}

// Reserve returns the roster after the command.
func (r Roster) Reserve(c *command.Reserve, note Journal) (Roster, command.ResultCode) {
	if slices.ContainsFunc(c.Put, func(q command.Reservation) bool { return q.Filter == "" || !fitsKey(q.Tenant) }) {
		return r, command.Invalid
	}
	for _, q := range c.Release {
		if old := r.Reservation(q.Tenant, q.Filter); old != nil && old.Version == q.Version {
			r.release(old, note)
		}
	}
	for _, q := range c.Put {
		var before []byte
		if old := r.Reservation(q.Tenant, q.Filter); old != nil {
			before = old.Append(nil)
		}
		q.Version = r.Revision + 1
		record := q.Append(nil)
		_ = q.Decode(record) // the reservation refers to its own record now, and no longer to the log entry
		key := reservationKey(q.Tenant, q.Filter)
		note(key, before, record)
		r.reservations = r.reservations.With(key, &q)
	}
	r.advance(true, note)
	return r, command.OK
}

func (r *Roster) release(q *command.Reservation, note Journal) {
	key := reservationKey(q.Tenant, q.Filter)
	note(key, q.Append(nil), nil)
	r.reservations = r.reservations.Without(key)
}

// reservationCommands returns the commands that store all reservations in another cluster.
func (r *Roster) reservationCommands() (cmds [][]byte) {
	all := make([]command.Reservation, 0, r.reservations.Len())
	for _, q := range r.reservations.From("") {
		all = append(all, *q)
	}
	for len(all) > 0 {
		n := Part(all, (*command.Reservation).Append)
		cmds, all = append(cmds, command.AppendReserve(nil, &command.Reserve{Put: all[:n]})), all[n:]
	}
	return cmds
}
