package roster_test

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/roster"
)

// rig is a roster together with the records that its journal has reported, as the control machine keeps them.
type rig struct {
	roster.Roster
	t       *testing.T
	records map[string][]byte
}

func newRig(t *testing.T) *rig { return &rig{t: t, records: map[string][]byte{}} }

// note checks the old value of a record, which the control machine removes from its digest.
func (r *rig) note(key string, before, after []byte) {
	if !bytes.Equal(r.records[key], before) {
		r.t.Errorf("the journal reports %x as the old value of %q, which is %x", before, key, r.records[key])
	}
	if r.records[key] = after; after == nil {
		delete(r.records, key)
	}
}

// apply runs a command and checks what holds for all of them: the old roster is unchanged, a rejected command
// changes nothing, and the records load as the new roster.
func (r *rig) apply(want command.ResultCode, cmd any) {
	r.t.Helper()
	old, oldText, oldRecords := r.Roster, describe(&r.Roster), maps.Clone(r.records)
	var got command.ResultCode
	switch c := cmd.(type) {
	case *command.PutUsers:
		r.Roster, got = old.PutUsers(c, r.note)
	case *command.DropUser:
		r.Roster, got = old.DropUser(c, r.note)
	case *command.EditRules:
		r.Roster, got = old.EditRules(c, r.note)
	case *command.EditBans:
		r.Roster, got = old.EditBans(c, r.note)
	case *command.EditTopics:
		r.Roster, got = old.EditTopics(c, r.note)
	case *command.Reserve:
		r.Roster, got = old.Reserve(c, r.note)
	case *command.PutTenant:
		r.Roster, got = old.PutTenant(c, r.note)
	case *command.DropTenant:
		r.Roster, got = old.DropTenant(c, r.note)
	}
	if got != want {
		r.t.Fatalf("%T has the result %v, want %v", cmd, got, want)
	}
	if describe(&old) != oldText {
		r.t.Errorf("%T changed the previous roster", cmd)
	}
	if got != command.OK && (describe(&r.Roster) != oldText || !maps.EqualFunc(r.records, oldRecords, bytes.Equal)) {
		r.t.Errorf("%T was rejected and changed something", cmd)
	}
	if loaded, err := load(r.records); err != nil || describe(&loaded) != describe(&r.Roster) {
		r.t.Errorf("after %T the records load as\n%s(%v), want\n%s", cmd, describe(&loaded), err, describe(&r.Roster))
	}
}

// applyEncoded decodes and applies commands, all of which must succeed.
func (r *rig) applyEncoded(cmds ...[]byte) {
	r.t.Helper()
	for _, raw := range cmds {
		var c command.Command
		it := command.Commands(raw)
		if ok, err := it.Next(&c); !ok || err != nil {
			r.t.Fatalf("no command: %v", err)
		}
		cmd := map[command.Kind]interface{ Decode([]byte) error }{
			command.KindPutUsers: &command.PutUsers{}, command.KindEditRules: &command.EditRules{},
			command.KindEditBans: &command.EditBans{}, command.KindPutTenant: &command.PutTenant{},
			command.KindEditTopics: &command.EditTopics{}, command.KindReserve: &command.Reserve{},
		}[c.Kind]
		if err := cmd.Decode(c.Payload); err != nil {
			r.t.Fatal(err)
		}
		r.apply(command.OK, cmd)
	}
}

func load(records map[string][]byte) (roster.Roster, error) {
	var loader roster.Loader
	for _, key := range slices.Sorted(maps.Keys(records)) {
		if err := loader.Add([]byte(key), records[key]); err != nil {
			return roster.Roster{}, err
		}
	}
	return loader.Roster()
}

// describe prints what a roster's readers can see.
func describe(r *roster.Roster) string {
	var b strings.Builder
	line := func(args ...any) { _, _ = fmt.Fprintln(&b, args...) }
	line(r.Revision, r.Rights, r.UserCount(), len(r.Removing()), r.Remains())
	for _, tenant := range r.Tenants() {
		line(*tenant)
		for _, host := range tenant.Hosts {
			line(host, r.AtHost(host))
		}
		for u := range r.Users(tenant.ID, "") {
			plain := *u
			plain.PSK = nil // Println would show its address
			line(plain, u.PSK)
		}
		for q := range r.Reservations(tenant.ID) {
			line(*q)
		}
		for t := range r.Topics(tenant.ID) {
			id, _ := r.PredefinedID(tenant.ID, "c", strings.ReplaceAll(t.Topic, command.ClientIDLevel, "c"))
			line(*t, id)
		}
	}
	for tenant, l := range r.Lists() {
		line(tenant, l.Revision, l.Default, l.AnyFilter)
		for _, rule := range l.Rules {
			line(*rule)
		}
	}
	for ban := range r.AllBans() {
		line(*ban)
	}
	return b.String()
}

func put(users ...command.User) *command.PutUsers { return &command.PutUsers{Users: users} }

func rules(topics ...string) (list []command.Rule) {
	for _, topic := range topics {
		list = append(list, command.Rule{Allow: true, Publish: true, Topics: []string{topic}})
	}
	return list
}

// wantRules compares the rules in force, written as "id=topic id=topic".
func (r *rig) wantRules(tenant, want string) {
	r.t.Helper()
	var got []string
	for _, rule := range r.List(tenant).Rules {
		got = append(got, fmt.Sprint(rule.ID, "=", rule.Topics[0]))
	}
	if strings.Join(got, " ") != want {
		r.t.Errorf("the rules are %v, want %s", got, want)
	}
}
