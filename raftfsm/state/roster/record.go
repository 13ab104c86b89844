package roster

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/internal/tree"
)

// The first bytes of the keys. The other records of the control machine begin with capital letters.
const (
	keyRevisions   = 'a'
	keyBan         = 'b'
	keyList        = 'l'
	keyTopic       = 'p'
	keyReservation = 'q'
	keyRule        = 'r'
	keyTenant      = 't'
	keyUser        = 'u'
)

// Kinds has the first byte of every kind of record.
const Kinds = string(keyRevisions) + string(keyBan) + string(keyList) + string(keyTopic) + string(keyReservation) +
	string(keyRule) + string(keyTenant) + string(keyUser)

// errRecord means that a record is damaged, or does not fit the others.
var errRecord = errors.New("corrupt user or ACL record")

func userKey(tenant, name string) string { return string(keyUser) + tenant + "\x00" + name }

func ruleKey(tenant string, id uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(string(keyRule)+tenant+"\x00"), id))
}

func putNumbers(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

// record returns the record of the revisions, or nil before the first change.
func (r *Roster) record() []byte {
	if r.Revision == 0 {
		return nil
	}
	return putNumbers(nil, r.Revision, r.Rights)
}

func (l *List) record() []byte {
	anyFilter := uint64(0)
	if l.AnyFilter {
		anyFilter = 1
	}
	dst := putNumbers(nil, l.Revision, l.lastID, uint64(l.Default), anyFilter, l.draft)
	for _, rules := range [][]*command.Rule{l.Rules, l.staged} {
		dst = putNumbers(dst, uint64(len(rules)))
		for _, rule := range rules {
			dst = putNumbers(dst, rule.ID)
		}
	}
	return dst
}

// numbers reads varints. A later version may add some at the end of a record.
type numbers struct {
	rest []byte
	bad  bool
}

func (n *numbers) next() uint64 {
	v, size := binary.Uvarint(n.rest)
	if size <= 0 {
		n.bad = true
		return 0
	}
	n.rest = n.rest[size:]
	return v
}

// Loader makes a roster of its records. The zero value is ready.
type Loader struct {
	roster Roster
	users  []tree.Entry[*command.User]
	lists  []tree.Entry[[]byte]
	rules  map[string]*command.Rule
}

// Add takes a record, and ignores one of another kind. Records must come in the order of their keys.
func (ld *Loader) Add(k, v []byte) error {
	if len(k) == 0 {
		return nil
	}
	key, ok := string(k), true
	switch k[0] {
	case keyRevisions:
		n := numbers{rest: v}
		ld.roster.Revision, ld.roster.Rights = n.next(), n.next()
		ok = !n.bad
	case keyList:
		ld.lists = append(ld.lists, tree.Entry[[]byte]{Key: key[1:], Value: bytes.Clone(v)})
	case keyRule:
		if ld.rules == nil {
			ld.rules = make(map[string]*command.Rule)
		}
		ld.rules[key] = &command.Rule{}
		ok = ld.rules[key].Decode(bytes.Clone(v)) == nil
	case keyTenant:
		t := &command.Tenant{}
		ok = t.Decode(bytes.Clone(v)) == nil && t.ID == key[1:]
		ld.roster.index(t)
	case keyBan:
		b := &command.Ban{}
		ok = b.Decode(bytes.Clone(v)) == nil && key == banKey(b.Tenant, b.Subject)
		ld.roster.bans = ld.roster.bans.With(key, b)
	case keyTopic:
		t := &command.PredefinedTopic{}
		ok = t.Decode(bytes.Clone(v)) == nil && key == topicKey(t.Tenant, t.ID)
		ld.roster.indexTopic(t)
	case keyReservation:
		q := &command.Reservation{}
		ok = q.Decode(bytes.Clone(v)) == nil && key == reservationKey(q.Tenant, q.Filter)
		ld.roster.reservations = ld.roster.reservations.With(key, q)
	case keyUser:
		u := &command.User{}
		rising := len(ld.users) == 0 || ld.users[len(ld.users)-1].Key < key
		ok = rising && u.Decode(bytes.Clone(v)) == nil && key == userKey(u.Tenant, u.Name)
		ld.users = append(ld.users, tree.Entry[*command.User]{Key: key, Value: u})
		if u.Removing {
			ld.roster.removing = ld.roster.removing.With(key, u)
		}
	}
	if !ok {
		return fmt.Errorf("%w: %q", errRecord, key)
	}
	return nil
}

// Roster returns what the records say. A missing rule is an error, because it may be one that denies.
func (ld *Loader) Roster() (Roster, error) {
	r := ld.roster
	r.users = tree.FromSorted(ld.users)
	for _, e := range ld.lists {
		n := &numbers{rest: e.Value}
		l := &List{Revision: n.next(), lastID: n.next(), Default: command.Fallback(n.next())}
		l.AnyFilter, l.draft = n.next() != 0, n.next()
		l.Rules, l.staged = ld.takeRules(e.Key, n), ld.takeRules(e.Key, n)
		if n.bad {
			return Roster{}, fmt.Errorf("%w: the list of tenant %q", errRecord, e.Key)
		}
		r.lists = r.lists.With(e.Key, l)
	}
	if len(ld.rules) > 0 {
		return Roster{}, fmt.Errorf("%w: %d rules do not belong to any list", errRecord, len(ld.rules))
	}
	return r, nil
}

func (ld *Loader) takeRules(tenant string, n *numbers) (rules []*command.Rule) {
	for left := n.next(); left > 0 && !n.bad; left-- {
		key := ruleKey(tenant, n.next())
		rules, n.bad = append(rules, ld.rules[key]), n.bad || ld.rules[key] == nil
		delete(ld.rules, key)
	}
	return rules
}
