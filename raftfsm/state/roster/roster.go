package roster

import (
	"iter"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/internal/tree"
)

// Roster has the tenants with their users, rules, bans, reserved queues and predefined topics. The zero value is empty.
// Callers must not change the records that it returns.
type Roster struct {
	// Revision counts the changes.
	Revision uint64
	// Rights is the last revision that may have changed what a client may do. A new password does not, but
	// a new pre-shared key does.
	Rights uint64

	users    tree.Map[*command.User] // by the key of the record
	removing tree.Map[*command.User] // the users that are being removed
	lists    tree.Map[*List]         // by tenant

	tenants      tree.Map[*command.Tenant] // by id, with the removed ones
	named, hosts tree.Map[*command.Tenant] // those that are not removed, by name and by host
	bans         tree.Map[*command.Ban]    // by the key of the record

	topics   tree.Map[*command.PredefinedTopic] // by the key of the record
	topicIDs tree.Map[uint16]                   // by tenant, topic and ID

	reservations tree.Map[*command.Reservation] // by the key of the record
}

// List has the rules of a tenant.
type List struct {
	// Revision is that of the roster when the list last changed.
	Revision uint64
	// Rules are in the order in which they are asked. A rule keeps its address while it is in the list.
	Rules   []*command.Rule
	Default command.Fallback
	// AnyFilter grants filters without a rule. The rules still decide about each delivery.
	AnyFilter bool

	lastID uint64
	// staged are the rules of the edit called draft, which is not complete.
	draft  uint64
	staged []*command.Rule
}

// User returns the user with a name, or nil.
func (r *Roster) User(tenant, name string) *command.User {
	u, _ := r.users.Get(userKey(tenant, name))
	return u
}

// KeyValid reports whether a user, as this or an earlier revision had it, is enabled and still has the same
// pre-shared key.
func (r *Roster) KeyValid(owner *command.User) bool {
	u := r.User(owner.Tenant, owner.Name)
	return u != nil && u.Serial == owner.Serial && !u.Barred() && !r.Removed(u.Tenant) &&
		u.PSK != nil && u.PSK.Equal(owner.PSK)
}

// Users gives the users of a tenant whose names sort behind after, in order.
func (r *Roster) Users(tenant, after string) iter.Seq[*command.User] {
	return func(yield func(*command.User) bool) {
		for _, u := range r.users.From(userKey(tenant, after) + "\x00") {
			if u.Tenant != tenant || !yield(u) {
				return
			}
		}
	}
}

// UserCount returns the number of users in all tenants.
func (r *Roster) UserCount() int { return r.users.Len() }

// UserCountOf returns the number of users of a tenant, without iterating over them.
func (r *Roster) UserCountOf(tenant string) int {
	return r.users.Rank(string(keyUser)+tenant+"\x01") - r.users.Rank(userKey(tenant, ""))
}

// Removing returns the users that are being removed.
func (r *Roster) Removing() (users []*command.User) {
	for _, u := range r.removing.From("") {
		users = append(users, u)
	}
	return users
}

// List returns the rules of a tenant. It is never nil.
func (r *Roster) List(tenant string) *List {
	if l, ok := r.lists.Get(tenant); ok {
		return l
	}
	return &List{}
}

// Lists gives the lists that exist, by tenant.
func (r *Roster) Lists() iter.Seq2[string, *List] { return r.lists.From("") }

// fitsKey reports whether a text can be a part of a key.
func fitsKey(s string) bool { return strings.IndexByte(s, 0) < 0 }
