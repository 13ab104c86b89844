package acl

import (
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

func TestDeniesPartFindsEveryDenialInsideAFilter(t *testing.T) {
	const all = `{allow: subscribe, topics: ["#", "$stream/s"]}`
	for _, c := range []struct {
		rules []string
		want  bool
	}{
		{[]string{all}, false},
		{[]string{`{deny: subscribe, topics: ["a/secret/#"]}`, all}, true},
		{[]string{`{deny: subscribe, topics: ["+/+/pin"]}`, all}, true},
		{[]string{`{deny: subscribe, topics: ["a/${username}/x"]}`, all}, true},
		{[]string{`{deny: subscribe, topics: ["$stream/s/a/secret/x"]}`, all}, true},
		{[]string{`{deny: subscribe, topics: ["$stream/t/a/secret/x"]}`, all}, false},
		{[]string{`{deny: subscribe, topics: ["b/#", "a", "a/b/c/d"]}`, all}, false},
		{[]string{`{deny: publish, topics: ["a/secret/#"]}`, all}, false},
		{[]string{`{deny: subscribe, users: [bob], topics: ["a/secret/#"]}`, all}, false},
		{[]string{all, `{deny: all, topics: ["a/secret/#"]}`}, false},
		{[]string{`{allow: subscribe, topics: ["a/secret/+"]}`, `{deny: all, topics: ["a/secret/#"]}`, all}, false},
	} {
		for name, a := range map[string]session.StreamAuthorizer{
			"file":    open(t, "rules: ["+strings.Join(c.rules, ",")+"]", false),
			"cluster": edited(t, NewPolicy(nil), command.EditRules{}, c.rules...),
		} {
			if got := a.DeniesPart(who("ann"), "s", "a/+/+"); got != c.want {
				t.Errorf("%s: %v denies a part: %v, want %v", name, c.rules, got, c.want)
			}
		}
	}
}

func TestDeniesPartSeesTheDenialsOfAToken(t *testing.T) {
	for topic, want := range map[string]bool{"a/secret/#": true, "eq a/b/c": true, "b/#": false} {
		rules, err := ParseGranted([]byte(`[{"permission":"deny","action":"all","topic":"` + topic + `"},
			{"permission":"allow","action":"all","topic":"#"}]`))
		id := who("ann")
		id.Grant = &session.Grant{Rules: rules}
		if got := NewPolicy(nil).DeniesPart(id, "s", "a/+/+"); err != nil || got != want {
			t.Errorf("%s denies a part: %v, %v", topic, got, err)
		}
	}
}
