package acl

import (
	"fmt"
	"strings"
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

func TestGrantedRulesInTheFormsOfEMQX(t *testing.T) {
	const rest = `{"permission":"allow","action":"all","topic":"#"}`
	for _, c := range []struct{ rule, allowed, refused, note string }{
		{rule: `"allow","action":"pub","topic":"a"`, allowed: "pub a", refused: "sub a"},
		{rule: `"allow","action":"sub","topics":["a","b/#"]`, allowed: "sub b/c", refused: "pub a"},
		{rule: `"allow","action":"pub","topic":"a","retain":"all","qos":"0,1,2"`, allowed: "pub a"},
		{rule: `"allow","action":"pub","topic":"a","retain":null,"qos":null,"username":null`, allowed: "pub a"},
		{rule: `"allow","action":"pub","topic":"a","until":"noon"`, refused: "pub a", note: "unknown field until"},
		{rule: `"deny","action":"pub","topic":"a","until":"noon"`, refused: "pub a"},
		{rule: `"allow","action":"all","topic":"a","retain":false`, allowed: "sub a", refused: "pub a", note: "retain"},
		{rule: `"allow","action":"all","topic":"a","retain":false,"qos":1`, refused: "sub a", note: "qos"},
		{rule: `"allow","action":"pub","topic":"a","clientid_re":"^x"`, refused: "pub a", note: "clientid_re"},
		{rule: `"allow","action":"pub","topic":"a/${zone}"`, refused: "pub a/b", note: "unknown placeholder"},
		{rule: `"allow","action":"all","topic":"eq a/#"`, allowed: "sub a/b", refused: "pub a/b"},
		{rule: `"deny","action":"sub","topic":"eq #"`, allowed: "sub a/#", refused: "sub #"},
		{rule: `"deny","action":"all","topic":"eq #"`, allowed: "pub a", refused: "sub +/#"},
		{rule: `"deny","action":"all","topic":"eq a"`, allowed: "pub b", refused: "pub a"},
		{rule: `"deny","action":"pub","topic":"a","qos":2`, refused: "pub a", note: "denies regardless"},
	} {
		text := `{"permission":` + c.rule + `}`
		if strings.HasPrefix(c.rule, `"deny"`) {
			text += "," + rest
		}
		rules, err := ParseGranted([]byte("[" + text + "]"))
		if err != nil {
			t.Fatalf("%s: %v", c.rule, err)
		}
		for question, want := range map[string]bool{c.allowed: true, c.refused: false} {
			if action, topic, ok := strings.Cut(question, " "); ok &&
				(rules.Decide(&session.Identity{}, action == "pub", []byte(topic)) == command.FallbackAllow) != want {
				t.Errorf("%s: %s, want %v", c.rule, question, want)
			}
		}
		if notes := strings.Join(GrantedNotes(rules), ""); !strings.Contains(notes, c.note) || c.note == "" && notes != "" {
			t.Errorf("%s: the notes are %q", c.rule, notes)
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
