package state_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/roster"
)

func putUsers(users ...command.User) []byte {
	return command.AppendPutUsers(nil, &command.PutUsers{Users: users})
}

func rulesOf(topics ...string) (rules []command.Rule) {
	for _, topic := range topics {
		rules = append(rules, command.Rule{Publish: true, Topics: []string{topic}})
	}
	return rules
}

// rosterText is what two tenants have.
func rosterText(r roster.Roster) (text string) {
	for _, tenant := range []string{"", "t"} {
		for u := range r.Users(tenant, "") {
			text += fmt.Sprintln(tenant, u.Name, u.Hash, u.Groups, u.Removing, u.PSK)
		}
		for t := range r.Topics(tenant) {
			text += fmt.Sprintln(*t)
		}
		l := r.List(tenant)
		for _, rule := range l.Rules {
			text += fmt.Sprintln(tenant, rule.Topics)
		}
		text += fmt.Sprintln(l.Default, l.AnyFilter, len(r.Removing()), r.Removed(tenant))
		for b := range r.Bans(tenant) {
			text += fmt.Sprintln(*b)
		}
	}
	for _, t := range r.Tenants()[1:] {
		text += fmt.Sprintln(t.ID, t.State, t.Hosts, len(t.Hosts) == 0 || r.AtHost(t.Hosts[0]) == t)
	}
	return text
}

func sameRoster() cmp.Option { return cmp.Transformer("text", rosterText) }

func TestUsersChangeByVersion(t *testing.T) {
	r := newControlRig(t)
	r.one(command.OK, putUsers(command.User{Name: "ann", Hash: "1"}))
	first := r.c.View().Roster
	r.one(command.Overtaken, putUsers(command.User{Name: "bob"}, command.User{Name: "ann"}))
	r.one(command.Invalid, putUsers(command.User{Name: "a\x00b"}))
	r.one(command.OK, putUsers(command.User{Name: "ann", Hash: "2", Version: 1}))
	now := r.c.View().Roster
	if u := now.User("", "ann"); u.Hash != "2" || u.Serial != 1 || now.UserCount() != 1 || now.Rights != first.Rights {
		t.Errorf("after a new password: %+v, %d users, rights %d", u, now.UserCount(), now.Rights)
	}
	if first.User("", "ann").Hash != "1" || now.User("t", "ann") != nil {
		t.Error("the change has reached an older view, or another tenant")
	}
	r.one(command.NoMatch, command.AppendDropUser(nil, &command.DropUser{Name: "ann", Version: 1}))
	r.one(command.OK, command.AppendDropUser(nil, &command.DropUser{Name: "ann", Version: 2}))
	r.one(command.OK, putUsers(command.User{Name: "ann"}))
	if r.c.View().Roster.User("", "ann").Serial == 1 {
		t.Error("the next ann has the serial of the first one")
	}
}

func TestLongEditCountsWholeOrNotAtAll(t *testing.T) {
	r := newControlRig(t)
	rules := rulesOf(slices.Repeat([]string{"plant/7/temperature"}, 6000)...)
	a := roster.EditCommands(command.EditRules{Draft: 1, Rules: rules})
	b := roster.EditCommands(command.EditRules{Draft: 2, Rules: rules})
	r.one(command.OK, a[0])
	for _, cmd := range b {
		if n := len(r.c.View().Roster.List("").Rules); n != 0 || len(cmd) > 64<<10 {
			t.Fatalf("%d rules are in force before a command of %d bytes", n, len(cmd))
		}
		r.one(command.OK, cmd)
		r.one(command.Overtaken, a[1])
	}
	r.one(command.Overtaken, a[0])
	if n := len(r.c.View().Roster.List("").Rules); n != len(rules) {
		t.Errorf("%d rules", n)
	}
}

// The running sum equals that of the stored records, wherever write-backs and restarts fall. A restore brings
// the same users and rules.
func TestRosterSurvivesRestarts_I20(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := newControlRig(t)
		pick := func(n int) int { return rapid.IntRange(0, n-1).Draw(t, "pick") }
		for i := range 40 {
			now, tenant := r.c.View().Roster, []string{"", "t"}[pick(2)]
			u := command.User{Tenant: tenant, Name: fmt.Sprint(pick(3)), Hash: fmt.Sprint(i), Removing: pick(2) == 0}
			if old := now.User(tenant, u.Name); old != nil {
				u.Version = old.Version
			}
			if pick(2) == 0 {
				u.PSK = &command.PSK{Key: []byte{byte(i)}}
			}
			switch pick(9) {
			case 8:
				topic := command.PredefinedTopic{Tenant: tenant, ID: uint16(1 + pick(3)), Topic: []string{"", "a", "b"}[pick(3)]}
				r.one(command.OK, command.AppendEditTopics(nil, &command.EditTopics{Topics: []command.PredefinedTopic{topic}}))
			case 5:
				put := command.PutTenant{Force: pick(2) == 0, Tenant: command.Tenant{
					ID: []string{"t", "t.2", "u"}[pick(3)], State: command.TenantState(pick(3)), Hosts: []string{u.Name},
				}}
				r.do(command.AppendPutTenant(nil, &put))
			case 6:
				r.do(command.AppendDropTenant(nil, &command.DropTenant{ID: tenant}))
			case 7:
				r.one(command.OK, command.AppendEditBans(nil, &command.EditBans{
					Lift: []command.Ban{{Tenant: tenant, Subject: u.Name}},
					Put:  []command.Ban{{Tenant: tenant, Subject: fmt.Sprint(pick(3))}},
				}))
			case 0:
				r.one(command.OK, putUsers(u))
			case 1:
				r.do(command.AppendDropUser(nil, &command.DropUser{Tenant: tenant, Name: u.Name, Version: u.Version}))
			case 2:
				r.do(command.AppendEditRules(nil, &command.EditRules{
					Tenant: tenant, Revision: now.List(tenant).Revision, At: uint32(pick(2)), Remove: uint32(pick(2)),
					Rules: rulesOf(u.Hash), Staged: uint32(pick(2)), More: pick(3) == 2,
					Default: command.Fallback(pick(3)), AnyFilter: u.Removing,
				}))
			case 3:
				if err := r.c.WriteBack(); err != nil {
					t.Fatal(err)
				}
			case 4:
				_, before := r.c.Digest()
				r.restart()
				if _, after := r.c.Digest(); after != before || rosterText(r.c.View().Roster) != rosterText(now) {
					t.Fatal("a restart has changed the state")
				}
			}
		}
		other := newControlRig(t)
		for _, cmd := range r.c.View().Roster.RestoreCommands() {
			other.one(command.OK, cmd)
		}
		if got, want := rosterText(other.c.View().Roster), rosterText(r.c.View().Roster); got != want {
			t.Fatalf("restored:\n%swant:\n%s", got, want)
		}
	})
}

// The records stay as they are, and a store that lacks a rule does not open.
func TestRosterRecords(t *testing.T) {
	r := newControlRig(t)
	r.one(command.OK, putUsers(command.User{Name: "ann", Hash: "h"}))
	r.one(command.OK, command.AppendEditRules(nil, &command.EditRules{Rules: rulesOf("x"), Default: command.FallbackDeny}))
	got := ""
	err := errors.Join(r.c.WriteBack(), r.st.Iterate([]byte("a"), nil, func(k, v []byte) bool {
		got += fmt.Sprintf("%x=%x ", k, v)
		return true
	}))
	const want = "61=0202 6c=0201010000010100 72000000000000000001=080118013a0178 7500616e6e=1203616e6e1a016850015801 "
	if err != nil || got != want {
		t.Errorf("records %s, %v", got, err)
	}
	b := r.st.NewBatch()
	b.DeleteRange([]byte("r"), []byte("s"))
	if err := errors.Join(b.Commit(), state.NewControl().Load(r.st)); !errors.Is(err, state.ErrCorrupt) {
		t.Errorf("without its rule: %v", err)
	}
}

func TestDeniedEntriesGoBackToTheShare_I30(t *testing.T) {
	r := newShareRig(t, state.Options{})
	a, b := r.member("a", 1, room(9)), r.member("b", 1, room(9))
	r.publish(1, "1", "2", "3")
	back := command.GiveBack{Ref: a, Seqs: []command.Range{{From: 2, To: 2}}}
	r.one(command.OK, command.AppendGiveBack(nil, &back)) // still a member
	r.one(command.OK, command.AppendUnsubscribe(nil, &command.Unsubscribe{Ref: a, Filters: []string{work}}))
	stale := back
	stale.Ref.Epoch += 9
	r.one(command.StaleEpoch, command.AppendGiveBack(nil, &stale))
	r.carry()
	r.want(a, "1:1 3:1")
	r.one(command.OK, command.AppendGiveBack(nil, &back))
	r.one(command.OK, ack(a, 1, 2))
	r.carry()
	r.want(a, "1:1")
	r.want(b, "2:1 3:1")
}
