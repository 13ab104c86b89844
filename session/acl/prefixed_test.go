package acl

import (
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

func TestRulesDenyPrefixedTopics(t *testing.T) {
	rules := []string{
		`{allow: all, topics: ["#", "$stream/s", "$delayed/60/#", "$stream/s/pay/${username}"]}`,
		`{deny: all, topics: ["$delayed/#", "$stream/#"]}`,
		`{deny: subscribe, topics: ["$stream/s/pay/#"]}`,
	}
	for name, a := range map[string]session.PrefixAuthorizer{
		"file":    open(t, "rules: ["+strings.Join(rules, ",")+"]", false),
		"cluster": edited(t, NewPolicy(nil), command.EditRules{}, rules...),
	} {
		for subject, want := range map[string]bool{
			"$delayed/5/a": true, "$delayed/60/a": false, "$delayed/060/a": false, "pay/1": false,
			"$stream/s": false, "$stream/s/#": false, "$stream/s/a": false, "$stream/s/pay/ann": false, "$stream/t/pay/1": false,
			"$stream/s/pay/1": true, "$stream/s@earliest/pay/#": true,
		} {
			if got := a.DeniesPrefixed(who("ann"), strings.HasPrefix(subject, "$delayed"), []byte(subject)); got != want {
				t.Errorf("%s: %s is denied: %v, want %v", name, subject, got, want)
			}
		}
	}
}

func TestTokenDeniesDelaysOnlyByARule(t *testing.T) {
	for text, want := range map[string]bool{`{"pub":["a"]}`: false, `[{"permission":"deny","action":"all","topic":"$delayed/#"}]`: true} {
		rules, err := ParseGranted([]byte(text))
		id := who("ann")
		id.Grant = &session.Grant{Rules: rules}
		if got := NewPolicy(nil).DeniesPrefixed(id, true, []byte("$delayed/1/a")); err != nil || got != want {
			t.Errorf("%s: denied: %v, %v", text, got, err)
		}
	}
}

// These denials reserve a stream for the clients that an earlier rule lets in.
func TestDenialOfAWholeStreamHidesNothingFromItsReaders(t *testing.T) {
	for denied, want := range map[string]bool{
		"#": false, "$stream/#": false, "$stream/+/#": false, "$stream/s/#": false, "$stream/s/+": true, "$stream/s/+/#": true,
	} {
		f := open(t, `rules: [{allow: subscribe, topics: ["$stream/s", "a"]}, {deny: all, topics: ["`+denied+`"]}]`, false)
		if got := f.DeniesPrefixed(who("ann"), false, []byte("$stream/s/a")); got != want {
			t.Errorf("a final denial of %s hides the messages: %v, want %v", denied, got, want)
		}
	}
}
