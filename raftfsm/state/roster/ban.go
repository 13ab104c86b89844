package roster

import (
	"iter"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func banKey(tenant, subject string) string { return string(keyBan) + tenant + "\x00" + subject }

// Ban returns the ban of a subject, or nil. It may have expired.
func (r *Roster) Ban(tenant, subject string) *command.Ban {
	b, _ := r.bans.Get(banKey(tenant, subject))
	return b
}

// Bans gives the bans of a tenant, in the order of their subjects.
func (r *Roster) Bans(tenant string) iter.Seq[*command.Ban] { return r.bansBelow(banKey(tenant, "")) }

// AllBans gives the bans of all tenants.
func (r *Roster) AllBans() iter.Seq[*command.Ban] { return r.bansBelow("") }

func (r *Roster) bansBelow(prefix string) iter.Seq[*command.Ban] {
	return func(yield func(*command.Ban) bool) {
		for key, b := range r.bans.From(prefix) {
			if !strings.HasPrefix(key, prefix) || !yield(b) {
				return
			}
		}
	}
}

// SameBans reports whether no ban was changed between two revisions.
func (r *Roster) SameBans(other *Roster) bool { return r.bans == other.bans }

// EditBans returns the roster after the command.
func (r Roster) EditBans(c *command.EditBans, note Journal) (Roster, command.ResultCode) {
	if slices.ContainsFunc(c.Put, func(b command.Ban) bool { return b.Subject == "" || !fitsKey(b.Tenant) }) {
		return r, command.Invalid
	}
	for _, b := range c.Lift {
		if old := r.Ban(b.Tenant, b.Subject); old != nil && *old == b {
			r.lift(old, note)
		}
	}
	for _, b := range c.Put {
		if old := r.Ban(b.Tenant, b.Subject); old != nil {
			r.lift(old, note)
		}
		key, record := banKey(b.Tenant, b.Subject), b.Append(nil)
		_ = b.Decode(record) // the ban refers to its own record now, and no longer to the log entry
		note(key, nil, record)
		r.bans = r.bans.With(key, &b)
	}
	r.advance(true, note)
	return r, command.OK
}

func (r *Roster) lift(b *command.Ban, note Journal) {
	key := banKey(b.Tenant, b.Subject)
	note(key, b.Append(nil), nil)
	r.bans = r.bans.Without(key)
}
