package roster

import (
	"bytes"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// Journal hears of each record that a command changes. before is nil for a new record, and after is nil for
// one that is gone. The bytes never change.
type Journal func(key string, before, after []byte)

// PutUsers returns the roster after the command.
func (r Roster) PutUsers(c *command.PutUsers, note Journal) (Roster, command.ResultCode) {
	for i := range c.Users {
		u := &c.Users[i]
		if u.Name == "" || !fitsKey(u.Name) || !fitsKey(u.Tenant) {
			return r, command.Invalid
		}
		version := uint64(0)
		if old := r.User(u.Tenant, u.Name); old != nil {
			version = old.Version
		}
		if !c.Force && version != u.Version {
			return r, command.Overtaken
		}
	}
	rights := false
	for _, u := range c.Users {
		rights = r.putUser(u, note) || rights
	}
	r.advance(rights, note)
	return r, command.OK
}

// putUser stores a user, and reports whether its rights may have changed.
func (r *Roster) putUser(u command.User, note Journal) bool {
	key := userKey(u.Tenant, u.Name)
	u.Serial, u.Version = r.Revision+1, r.Revision+1
	var before []byte
	old, existed := r.users.Get(key)
	if existed {
		u.Serial, before = old.Serial, old.Append(nil)
	}
	record := bytes.Clone(u.Append(nil))
	_ = u.Decode(record) // the user refers to its own record now, and no longer to the log entry
	note(key, before, record)
	r.users, r.removing = r.users.With(key, &u), r.removing.Without(key)
	if u.Removing {
		r.removing = r.removing.With(key, &u)
	}
	return !existed || old.Barred() != u.Barred() || !old.PSK.Equal(u.PSK) || !slices.Equal(old.Groups, u.Groups)
}

// DropUser returns the roster after the command.
func (r Roster) DropUser(c *command.DropUser, note Journal) (Roster, command.ResultCode) {
	key := userKey(c.Tenant, c.Name)
	old, ok := r.users.Get(key)
	if !ok || old.Version != c.Version {
		return r, command.NoMatch
	}
	note(key, old.Append(nil), nil)
	r.users, r.removing = r.users.Without(key), r.removing.Without(key)
	r.advance(true, note)
	return r, command.OK
}

// EditRules returns the roster after the command.
func (r Roster) EditRules(c *command.EditRules, note Journal) (Roster, command.ResultCode) {
	l := *r.List(c.Tenant)
	from, to := uint64(c.At), uint64(c.At)+uint64(c.Remove)
	if c.Force {
		from, to = 0, uint64(len(l.Rules))
	}
	switch {
	case !c.Force && c.Revision != l.Revision:
		return r, command.Overtaken
	case c.Staged > 0 && (c.Draft != l.draft || int(c.Staged) != len(l.staged)):
		return r, command.Overtaken
	case !fitsKey(c.Tenant) || to > uint64(len(l.Rules)) || c.Default > command.FallbackAllow:
		return r, command.Invalid
	}
	var before []byte
	if old, ok := r.lists.Get(c.Tenant); ok {
		before = old.record()
	}
	l.stage(c, note)
	if !c.More {
		dropRules(c.Tenant, l.Rules[from:to], note)
		r.advance(true, note)
		l.Rules = slices.Concat(l.Rules[:from], l.staged, l.Rules[to:])
		l.Revision, l.Default, l.AnyFilter, l.draft, l.staged = r.Revision, c.Default, c.AnyFilter, 0, nil
	}
	key := string(keyList) + c.Tenant
	note(key, before, l.record())
	r.lists = r.lists.With(key[1:], &l)
	return r, command.OK
}

// stage stores the rules of a command. The first command of an edit drops what another edit has left.
func (l *List) stage(c *command.EditRules, note Journal) {
	if c.Staged == 0 {
		dropRules(c.Tenant, l.staged, note)
		l.staged = nil
	}
	l.draft, l.staged = c.Draft, slices.Clone(l.staged)
	for _, rule := range c.Rules {
		l.lastID++
		rule.ID = l.lastID
		record := rule.Append(nil)
		_ = rule.Decode(record) // the rule refers to its own record now, and no longer to the log entry
		note(ruleKey(c.Tenant, rule.ID), nil, record)
		l.staged = append(l.staged, &rule)
	}
}

func dropRules(tenant string, rules []*command.Rule, note Journal) {
	for _, rule := range rules {
		note(ruleKey(tenant, rule.ID), rule.Append(nil), nil)
	}
}

// advance begins the next revision.
func (r *Roster) advance(rights bool, note Journal) {
	before := r.record()
	if r.Revision++; rights {
		r.Rights = r.Revision
	}
	note(string(keyRevisions), before, r.record())
}
