package main

import (
	"path/filepath"
	"testing"
)

// fails runs a command that must exit with a code and print a text.
func (n *testNode) fails(t *testing.T, code int, text string, args ...string) {
	t.Helper()
	out, got := n.command(t, "", args...)
	if got != code {
		t.Errorf("%q: exit code %d, want %d: %s", args, got, code, out)
	}
	requireText(t, out, text)
}

func TestNewClusterDeniesByDefault(t *testing.T) {
	n := newFixture(t).start(t, "bootstrap_acl_default: deny")
	n.check(t, "a", &attempt{want: "denied"})
	n.do(t, "", "acl", "add", "{allow: publish, topics: [t]}", "--yes")
	n.check(t, "b", &attempt{want: "default/"})
}

func TestChainClosesTheAdminPort(t *testing.T) {
	n := newFixture(t).startWith(t, "auth: {chain: [{type: builtin}]}")
	n.fails(t, exitAuth, "FLOTILLA_DATA_DIR", "user", "add", "ann", "--generate")
}

func TestStatusNamesWhatIsOpen(t *testing.T) {
	n := newFixture(t).start(t, "auth: {chain: [{type: builtin}]}")
	out := n.do(t, "", "status")
	requireText(t, out, "open: every client may use the topics that no ACL rule matches")
	requireText(t, out, "open: the admin port needs no key")
}

func TestPasswordsAreCheckedWithoutAChain(t *testing.T) {
	n := newFixture(t).start(t, "version: 1")
	n.do(t, "secret\n", "user", "add", "ann")
	n.check(t, "a", &attempt{user: "ann", password: "wrong", want: "refused"})
	n.check(t, "b", &attempt{user: "ann", password: "secret", want: "default/ann"})
	n.check(t, "c", &attempt{user: "bob", password: "any", want: "default/bob"})
	if out, code := n.command(t, "", "ban", "add", "client:$kafka/etl", "--yes"); code == exitOK {
		t.Errorf("the ban of a Kafka group, which stops nobody, is accepted: %s", out)
	}
}

func TestQueueNeedsARuleForItsName(t *testing.T) {
	n := newFixture(t).start(t, "auth: {chain: [{type: builtin}]}")
	create := []string{"queue", "create", "billing", "--filter", "orders/#", "--workers", "ann,group:night"}
	joins := func(user, name string) []string {
		return []string{"acl", "test", "--user", user, "--action", "subscribe", "--topic", "$share/" + name + "/orders/#"}
	}
	n.fails(t, exitGuard, "needs the ACL default deny", create...)
	n.do(t, "", "acl", "add", `{allow: subscribe, users: [bob], topics: ["orders/#"]}`, "--default", "deny", "--yes")
	n.do(t, "", create...)
	n.do(t, "", create...)
	if rules := n.do(t, "", "acl", "ls", "-o", "name"); rules != "acl/1\nacl/2\n" {
		t.Errorf("the rules are %q", rules)
	}
	n.do(t, "", joins("ann", "billing")...)
	n.do(t, "", joins("bob", "plain")...)
	n.fails(t, exitFailed, "declared queue", joins("bob", "billing")...)

	backup := filepath.Join(t.TempDir(), "b")
	n.do(t, "", "cluster", "backup", backup)
	n.do(t, "", "cluster", "restore", backup, "--queue", "billing", "--as", "copy", "--yes")
	n.fails(t, exitFailed, "declared queue", joins("bob", "copy")...)
	n.do(t, "", "queue", "set", "copy", "--workers", "bob", "--yes")
	n.do(t, "", joins("bob", "copy")...)
	n.do(t, "", "acl", "add", `{deny: subscribe, topics: ["$share/billing/#"]}`, "--yes")
	n.fails(t, exitGuard, "does not protect the copy", "cluster", "restore", backup, "--queue", "billing", "--as", "other", "--yes")

	n.do(t, "", "queue", "rm", "copy", "--yes")
	n.do(t, "", "acl", "rm", "3", "--yes")
	n.do(t, "", joins("bob", "copy")...)
}

func TestWorkersFlagTakesEffectOrChangesNothing(t *testing.T) {
	n := newFixture(t).start(t, "bootstrap_acl_default: deny")
	n.do(t, "", "acl", "add", `{deny: all, topics: ["closed/#"]}`, "--yes")
	n.do(t, "", "acl", "add", `{allow: all, topics: [lv]}`, "--yes")
	manifestNode{n}.login("m", "wk", "any", "$share/lv/lv")
	create := func(name, filter string, more ...string) []string {
		return append([]string{"queue", "create", name, "--filter", filter}, more...)
	}
	n.fails(t, exitUsage, "", create("bad", "secret/#", "--workers", "dash", "--order-key", "2")...)
	n.fails(t, exitNotFound, "", "queue", "set", "nosuch", "--filter", "secret/#", "--workers", "dash")
	n.fails(t, exitGuard, "dash is denied by the earlier rule", create("c", "closed/a", "--workers", "dash")...)
	n.fails(t, exitGuard, "get no more messages: 1 (m)", create("lv", "lv")...)
	n.fails(t, exitGuard, "get no more messages: 1 (m)", create("lv", "lv", "--workers", "dash")...)
	manifestNode{n}.expect("version: 1\nqueues: [{name: lv, filter: lv}]", "apply -f - --dry-run", exitOK, "get no more messages: 1 (m)")
	n.fails(t, exitUsage, "", create("lv", "lv", "--workers", "wk", "--order-key", "2")...)
	if rules := n.do(t, "", "acl", "ls", "-o", "name"); rules != "acl/1\nacl/2\n" {
		t.Errorf("failed commands have left the rules %q", rules)
	}
	n.do(t, "", create("lv", "lv", "--workers", "ann, wk, group:night")...)
	requireText(t, n.do(t, "", "acl", "ls", "-o", "json"), `"night"`)
	n.fails(t, exitFailed, "its name, $share/lv/lv", "acl", "test", "--user", "bob", "--action", "subscribe", "--topic", "$share/lv/lv")
}
