package access

import (
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/acl"
)

func TestAGrantIsDescribed(t *testing.T) {
	rules, err := acl.ParseGranted([]byte(`[{"permission":"allow","action":"pub","topic":"a","qos":1}]`))
	got := describeGrant(&session.Grant{Groups: []string{"/ops"}, Rules: rules})
	if err != nil || !strings.Contains(got, "groups /ops") || !strings.Contains(got, "rule 1 is ignored") {
		t.Errorf("%q, %v", got, err)
	}
}
