package acl

import (
	"fmt"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

func TestGrantedRulesGiveNoMoreThanMeant(t *testing.T) {
	one := func(permission, topic, more string) string {
		return fmt.Sprintf(`[{"permission":%q,"action":"publish","topic":%q%s}]`, permission, topic, more)
	}
	const open, allow, deny = command.FallbackUnset, command.FallbackAllow, command.FallbackDeny
	for text, want := range map[string]command.Fallback{
		one("allow", "t/${clientid}", ""):        allow,
		one("allow", "eq t/c", `,"qos":[2,1,0]`): allow,
		one("allow", "t/other", ""):              open,
		one("allow", "eq t/#", ""):               open,
		one("allow", "eq t/${clientid}", ""):     open,
		one("allow", "t/${zone}", ""):            open,
		one("allow", "t/c", `,"qos":[1,{}]`):     open,
		one("allow", "t/c", `,"ipaddr":"::1"`):   open,
		one("deny", "t/c", `,"retain":true`):     deny,
		`[]`:                                     open,
		`{"pub":["t/%c"]}`:                       allow,
		`{"all":["t/#"]}`:                        allow,
		`{"sub":["t/#"]}`:                        deny,
	} {
		rules, err := ParseGranted([]byte(text))
		if err != nil {
			t.Errorf("%s: %v", text, err)
		} else if got := rules.Decide(&session.Identity{ClientID: "c"}, true, []byte("t/c")); got != want {
			t.Errorf("%s: %v, want %v", text, got, want)
		}
	}
	for _, text := range []string{`true`, `[7]`, `{"pub":7}`, one("maybe", "t", ""), one("deny", "t/${zone}", "")} {
		if _, err := ParseGranted([]byte(text)); err == nil {
			t.Errorf("%s was read", text)
		}
	}
}

// TestFileKnowsTheGrantOfAWill: a node that takes no tokens fires the wills of clients that had one.
func TestFileKnowsTheGrantOfAWill(t *testing.T) {
	rs, err := parse([]byte(`rules: [{deny: all, groups: [guests], topics: [secret]}]`))
	if err != nil {
		t.Fatal(err)
	}
	var f File
	f.rules.Store(rs)
	kept := command.WillGrant{Groups: []string{"guests"}, HasRules: true, Verdict: command.FallbackAllow}
	for topic, want := range map[string]bool{"state": true, "secret": false} {
		var id session.Identity
		will := command.Message{Topic: []byte(topic)}
		id.Grant = session.GrantOfWill(command.WillGrantOf(kept.Append(will.Append(nil))))
		if f.MayPublish(&id, will.Topic, 0, false) != want {
			t.Errorf("%s: want %v", topic, want)
		}
	}
}
