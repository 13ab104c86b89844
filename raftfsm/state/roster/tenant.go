package roster

import (
	"cmp"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// droppedAtOnce is how many users one DropTenant deletes. Replicas must agree on it.
const droppedAtOnce = 1000

// Tenant returns the tenant with an id, or nil. It may be a removed one. The default tenant always exists.
func (r *Roster) Tenant(id string) *command.Tenant {
	t, ok := r.tenants.Get(id)
	if !ok && id == "" {
		return &command.Tenant{Metrics: true}
	}
	return t
}

// Named returns the tenant that has a name now, or nil.
func (r *Roster) Named(name string) *command.Tenant {
	if name == command.DefaultTenant {
		return r.Tenant("")
	}
	t, _ := r.named.Get(name)
	return t
}

// AtHost returns the tenant of a TLS host name in small letters, or nil.
func (r *Roster) AtHost(host string) *command.Tenant {
	t, _ := r.hosts.Get(host)
	return t
}

// Tenants returns those that are not removed: the default tenant, and then the others by name.
func (r *Roster) Tenants() []*command.Tenant {
	all := []*command.Tenant{r.Tenant("")}
	for _, t := range r.named.From("") {
		all = append(all, t)
	}
	return all
}

// HasTenants reports whether there is any record of a tenant.
func (r *Roster) HasTenants() bool { return r.tenants.Len() > 0 }

// Removed reports whether a tenant is known to be removed. An unknown one is not.
func (r *Roster) Removed(id string) bool {
	t, ok := r.tenants.Get(id)
	return ok && t.State == command.TenantRemoved
}

// HasPredecessor reports whether another tenant has had the name of this one. A roster that has a tenant also has all of
// its predecessors, because the record of a removed tenant stays.
func (r *Roster) HasPredecessor(id string) bool {
	name := command.TenantName(id)
	for other := range r.tenants.From(name + ".") {
		if other != id {
			return command.TenantName(other) == name
		}
	}
	return false
}

// Remains returns a removed tenant that still has users, rules, bans, reservations or predefined topics, or "".
func (r *Roster) Remains() string {
	for id, t := range r.tenants.From("") {
		if t.State != command.TenantRemoved {
			continue
		}
		if _, ok := r.lists.Get(id); ok || r.TopicCountOf(id) > 0 {
			return id
		}
		for range r.Users(id, "") {
			return id
		}
		for range r.Reservations(id) {
			return id
		}
		for range r.Bans(id) {
			return id
		}
	}
	return ""
}

// PutTenant returns the roster after the command.
func (r Roster) PutTenant(c *command.PutTenant, note Journal) (Roster, command.ResultCode) {
	t, name := c.Tenant, command.TenantName(c.Tenant.ID)
	switch {
	case !fitsKey(t.ID) || t.State > command.TenantRemoved,
		name == command.DefaultTenant && (t.ID != "" || t.State != command.TenantActive || len(t.Hosts) > 0):
		return r, command.Invalid
	case !c.Force && (cmp.Or(r.Tenant(t.ID), &command.Tenant{}).Version != t.Version || r.rival(&t) != nil):
		return r, command.Overtaken
	}
	for other := r.rival(&t); other != nil; other = r.rival(&t) {
		loser := *other
		loser.Hosts = slices.DeleteFunc(slices.Clone(other.Hosts), func(h string) bool {
			return slices.Contains(t.Hosts, h)
		})
		if command.TenantName(other.ID) == name {
			loser.State = command.TenantRemoved
		}
		r.putTenant(loser, note)
	}
	r.putTenant(t, note)
	r.advance(true, note)
	return r, command.OK
}

// rival returns another tenant that has the name of t or one of its hosts, or nil.
func (r *Roster) rival(t *command.Tenant) *command.Tenant {
	if t.State == command.TenantRemoved {
		return nil
	}
	if other := r.Named(command.TenantName(t.ID)); other != nil && other.ID != t.ID {
		return other
	}
	for _, host := range t.Hosts {
		if other := r.AtHost(host); other != nil && other.ID != t.ID {
			return other
		}
	}
	return nil
}

func (r *Roster) putTenant(t command.Tenant, note Journal) {
	var before []byte
	if old, ok := r.tenants.Get(t.ID); ok {
		before = old.Append(nil)
		if old.State != command.TenantRemoved {
			r.named = r.named.Without(command.TenantName(old.ID))
			for _, host := range old.Hosts {
				r.hosts = r.hosts.Without(host)
			}
		}
	}
	t.Version = r.Revision + 1
	record := t.Append(nil)
	_ = t.Decode(record) // the tenant refers to its own record now, and no longer to the log entry
	note(string(keyTenant)+t.ID, before, record)
	r.index(&t)
}

func (r *Roster) index(t *command.Tenant) {
	r.tenants = r.tenants.With(t.ID, t)
	if t.ID == "" || t.State == command.TenantRemoved {
		return
	}
	r.named = r.named.With(command.TenantName(t.ID), t)
	for _, host := range t.Hosts {
		r.hosts = r.hosts.With(host, t)
	}
}

// DropTenant returns the roster after the command.
func (r Roster) DropTenant(c *command.DropTenant, note Journal) (Roster, command.ResultCode) {
	if !r.Removed(c.ID) {
		return r, command.Invalid
	}
	if l, ok := r.lists.Get(c.ID); ok {
		dropRules(c.ID, slices.Concat(l.Rules, l.staged), note)
		note(string(keyList)+c.ID, l.record(), nil)
		r.lists = r.lists.Without(c.ID)
	}
	for b := range r.Bans(c.ID) {
		r.lift(b, note)
	}
	for t := range r.Topics(c.ID) {
		r.dropTopic(t, note)
	}
	for q := range r.Reservations(c.ID) {
		r.release(q, note)
	}
	left := droppedAtOnce
	for u := range r.Users(c.ID, "") {
		key := userKey(u.Tenant, u.Name)
		note(key, u.Append(nil), nil)
		r.users, r.removing = r.users.Without(key), r.removing.Without(key)
		if left--; left == 0 {
			break
		}
	}
	r.advance(false, note) // the removal has taken the rights
	return r, command.OK
}
