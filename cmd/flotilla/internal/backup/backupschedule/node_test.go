package backupschedule

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestAuthStateCountsAsData(t *testing.T) {
	var none, user, rules, tenant state.ControlView
	discard := func(string, []byte, []byte) {}
	user.Roster, _ = none.Roster.PutUsers(&command.PutUsers{Users: []command.User{{Name: "ann", Hash: "h"}}, Force: true}, discard)
	rules.Roster, _ = none.Roster.EditRules(&command.EditRules{Default: command.FallbackDeny, Force: true}, discard)
	tenant.Roster, _ = none.Roster.PutTenant(&command.PutTenant{Tenant: command.Tenant{ID: "acme.1"}, Force: true}, discard)
	for name, v := range map[string]*state.ControlView{
		"nothing": &none, "a user": &user, "an ACL": &rules, "a tenant": &tenant,
		"an API key": {APIKeys: map[string]*command.APIKey{"k": {}}},
	} {
		if got := isEmpty(&raftfsm.BackupHeader{}, v); got != (v == &none) {
			t.Errorf("a cluster with %s: empty = %v", name, got)
		}
	}
}

func TestStreamsAndDelayedMessagesCountAsData(t *testing.T) {
	for _, h := range []state.Holdings{{Streams: 1}, {DelayedMessages: 1}} {
		if isEmpty(&raftfsm.BackupHeader{Groups: []raftfsm.BackupGroup{{Holdings: h}}}, new(state.ControlView)) {
			t.Errorf("a backup with %+v is empty", h)
		}
	}
}
