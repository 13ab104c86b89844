package acl

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/roster"
)

func TestCopyEscapes(t *testing.T) {
	allow := func(topic string) command.Rule {
		return command.Rule{Allow: true, Subscribe: true, Users: []string{"ann"}, Topics: []string{topic}}
	}
	deny := func(topic string, users ...string) command.Rule {
		return command.Rule{Subscribe: true, Users: users, Topics: []string{topic}}
	}
	type rules = []command.Rule
	const open, closed = command.FallbackAllow, command.FallbackDeny
	for name, c := range map[string]struct {
		fallback         command.Fallback
		rules            rules
		original, prefix string
		escapes          bool
	}{
		"no rules":                   {command.FallbackUnset, nil, "a/#", "copy", false},
		"another topic is denied":    {open, rules{deny("b/#")}, "a/#", "copy", false},
		"a part is denied":           {open, rules{deny("a/${username}")}, "a/#", "copy", true},
		"a user is denied all":       {open, rules{deny("#", "bob")}, "a/#", "copy", false},
		"the default closes it":      {closed, rules{deny("a/1"), allow("a/#"), allow("copy/#")}, "a/#", "copy", false},
		"a wildcard opens it":        {closed, rules{deny("a/1"), allow("#")}, "a/#", "copy", true},
		"a wildcard opens only it":   {closed, rules{allow("+/a/#")}, "a/#", "copy", true},
		"a first rule closes it":     {open, rules{allow("copy/#"), deny("copy/#"), deny("a/1"), allow("#")}, "a/#", "copy", false},
		"that rule comes too late":   {open, rules{deny("a/1"), allow("#"), deny("copy/#")}, "a/#", "copy", true},
		"that rule names one user":   {open, rules{deny("copy/#", "bob"), deny("a/1")}, "a/#", "copy", true},
		"the original begins with $": {open, nil, "$dead/#", "copy", true},
		"the queue is denied":        {open, rules{deny("$share/q/#")}, "$share/q/#", "$share/copy", true},
		"all queues are denied":      {open, rules{deny("$share/+/a/#", "bob")}, "$share/q/#", "$share/copy", false},
		"all streams are allowed":    {closed, rules{deny("$stream/s/a"), allow("$stream/#")}, "$stream/s/#", "$stream/copy", true},
		"one stream is allowed":      {open, rules{deny("$stream/s/a"), allow("$stream/s")}, "$stream/s/#", "$stream/copy", false},
	} {
		r, _ := roster.Roster{}.EditRules(&command.EditRules{Rules: c.rules, Default: c.fallback}, func(string, []byte, []byte) {})
		if got := NewPolicy(nil).With(r).CopyEscapes("", c.original, c.prefix, false); got != c.escapes {
			t.Errorf("%s: the copy escapes: %v, want %v", name, got, c.escapes)
		}
	}
}
