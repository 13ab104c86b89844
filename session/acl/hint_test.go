package acl

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func TestUnquotedPlaceholderGetsAHint(t *testing.T) {
	for text, want := range map[string]bool{
		`{allow: all, topics: [d/${username}/#]}`:    true,
		`{allow: all, topics: [a, ${clientid}]}`:     true,
		`{allow: all, topics: d/${username}/#}`:      true,
		`{allow: all, topics: ["d/${username}/#" a}`: false,
	} {
		if _, err := ParseRule([]byte(text)); err == nil || strings.Contains(fmt.Sprint(err), "in quotes") != want {
			t.Errorf("%s: got %v", text, err)
		}
	}
}

func TestGroupAmongUsersGetsAWarning(t *testing.T) {
	if got := Ineffective(&command.Rule{Users: []string{"ann", "group:ops"}, Topics: []string{"a"}}); !strings.Contains(got, `groups: ["ops"]`) {
		t.Errorf("got %q", got)
	}
}
