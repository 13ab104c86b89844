package main

import (
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
)

func requireText(t *testing.T, got string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(got, text) {
			t.Errorf("want %q in: %s", text, got)
		}
	}
}

// TestUsersWithoutEffectAreReported: a node without auth.chain accepts any unknown name, and must say so.
func TestUsersWithoutEffectAreReported(t *testing.T) {
	const warning = "has no auth.chain"
	n := newFixture(t).start(t, "version: 1")
	n.do(t, "", "acl", "add", `{allow: all, topics: ["#"]}`, "--default", "deny")
	if out, _ := n.command(t, "", "cluster", "health"); strings.Contains(out, warning) {
		t.Errorf("a rule for everybody is enforced: %s", out)
	}
	requireText(t, n.do(t, "secret\n", "user", "add", "ann"), warning)
	requireText(t, n.do(t, "", "acl", "add", `{deny: all, users: [ann], topics: [a]}`), warning)
	requireText(t, n.do(t, "", "cluster", "health"), warning)
	n.logged(t, `"warn"`, warning)
}

// TestOperatorsLearnWhyAClientIsOutOrIn covers an expired CRL, bans that match nobody, and a client id that
// belongs to another user.
func TestOperatorsLearnWhyAClientIsOutOrIn(t *testing.T) {
	n := newFixture(t).start(t, `
mqtts_addr: 127.0.0.1:0
tls: {cert: broker.pem, key: key.pem, client_auth: require, client_ca: ca.pem, crl: expired.crl}
auth: {chain: [{type: builtin}]}`)
	n.logged(t, "config.warning", "expired.crl has expired")
	requireText(t, n.do(t, "", "alarm", "ls"), "crl_expired")

	n.addTenants(t)
	for _, args := range [][]string{
		{"ban", "add", "user:acme:ann"}, {"user", "revoke", "acme:ann"}, {"ban", "add", "user:acme:ann", "--tenant", "acme"},
		{"acl", "test", "--user", "acme:ann", "--action", "publish", "--topic", "a"},
		{"acl", "add", `{deny: all, users: ["acme:ann"], topics: [a]}`, "--default", "allow"},
	} {
		if out, code := n.command(t, "", args...); code == exitOK || !strings.Contains(out, "--tenant acme") {
			t.Errorf("%q: exit code %d: %s", args, code, out)
		}
	}
	n.do(t, "", "ban", "add", "user:acme:ann", "--tenant", "beta") // beta must not learn that acme exists
	n.do(t, "", "ban", "add", "user:urn:ann")
	requireText(t, n.do(t, "", "ban", "add", "client:pump-*"), "* is not a wildcard")

	for _, user := range []string{"old", "new"} {
		if out := n.do(t, "secret\n", "user", "add", user); strings.Contains(out, "warning") {
			t.Error(out)
		}
		c, err := mqttc.Dial(t.Context(), mqttc.Options{
			URL: n.addr(t, "mqtt"), ClientID: "pump", SessionExpiry: 3600, Username: user, Password: []byte("secret"),
		})
		if (err == nil) != (user == "old") {
			t.Fatalf("%s: %v", user, err)
		} else if err == nil {
			t.Cleanup(func() { _ = c.Close() })
		}
	}
	n.logged(t, "client.rejected", "belongs to another user", userField("new"))
	requireText(t, n.do(t, "", "session", "show", "pump"), "old")
	requireText(t, n.do(t, "", "explain", "client", "pump"), `belongs to the user "old"`)
}
