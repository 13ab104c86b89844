package released

import (
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// scopedRules are rules that only format 17 can store, as flotilla acl ls --export prints them.
func scopedRules() []string {
	return []string{`{allow: all, listeners: ["mqtt", "internal"], topics: ["#"]}`, `{deny: subscribe, topics: ["$share/billing/#"]}`}
}

func rulesNode(t *testing.T) *operator {
	t.Helper()
	return &operator{c: harness.Start(t, harness.Options{Flags: []string{"--set", "settings.shards=1"}})}
}

// TestRulesSampleIsWritten writes into the folder that FLOTILLA_RELEASED names: see doc.go.
func TestRulesSampleIsWritten(t *testing.T) {
	dir, o := writes(t), rulesNode(t)
	for _, rule := range scopedRules() {
		o.run(t, "acl", "add", rule, "--default", "deny", "-y")
	}
	o.run(t, "cluster", "backup", absolute(t, dir, "rules.backup"))
}

func TestRestoredRulesKeepTheirScopes(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	o := rulesNode(t)
	o.run(t, "cluster", "restore", absolute(t, messageTimeSample, "rules.backup"))
	o.c.Nodes[0].WaitReady(t)
	if got, want := o.run(t, "acl", "ls", "--export"), strings.Join(scopedRules(), "\n  - "); !strings.Contains(got, want) {
		t.Errorf("got %s, want %s", got, want)
	}
	if got := o.run(t, "acl", "ls"); !strings.Contains(got, "mqtt,internal") {
		t.Errorf("got %s, want the listeners", got)
	}
	o.run(t, "acl", "test", "--listener", "internal", "--action", "publish", "--topic", "a")
}
