package acl

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

type scopedAuthorizer interface {
	session.Authorizer
	session.ShareAuthorizer
	session.ListenerAuthorizer
}

// everywhere returns the same rules as a file, as the file of a policy, and as the cluster's list.
func everywhere(t *testing.T, rules ...string) map[string]scopedAuthorizer {
	t.Helper()
	file := open(t, "rules: ["+strings.Join(rules, ",")+"]", false)
	return map[string]scopedAuthorizer{
		"file": file, "policy with a file": NewPolicy(file),
		"cluster": edited(t, NewPolicy(nil), command.EditRules{Default: command.FallbackDeny}, rules...),
	}
}

func TestRulesApplyOnTheirListeners(t *testing.T) {
	for name, a := range everywhere(t,
		`{deny: all, listeners: [public], topics: [common/secret]}`,
		`{allow: all, users: [ann], listeners: [vpn, internal], topics: ["#"]}`,
		`{allow: all, topics: ["common/#"]}`,
	) {
		for _, c := range []struct {
			user, listener, topic string
			want                  bool
		}{
			{"ann", "internal", "a", true}, {"ann", "vpn", "a", true}, {"ann", "public", "a", false}, {"ann", "", "a", false},
			{"bob", "internal", "a", false}, {"bob", "public", "common/secret", false}, {"bob", "vpn", "common/secret", true},
		} {
			if got := a.MayReceive(who(c.user).On(c.listener), []byte(c.topic)); got != c.want {
				t.Errorf("%s: %+v: got %t", name, c, got)
			}
		}
		if got := fmt.Sprint(a.Listeners(who("ann")), a.Listeners(who("bob"))); got != "[internal public vpn] [public]" {
			t.Errorf("%s: the listeners of ann and bob are %s", name, got)
		}
	}
}

func TestListenersSurviveEveryForm(t *testing.T) {
	const text = `{deny: all, users: ["ann"], listeners: ["a", "b"], topics: ["#"]}`
	r, err := ParseRule([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	if r, err = FromView(new(View(&r))); err != nil || Format(&r) != text {
		t.Errorf("got %s, %v", Format(&r), err)
	}
	for _, bad := range [][]string{{}, {""}, {"mqtt*"}, slices.Repeat([]string{"a"}, maxListeners+1)} {
		_, viewErr := FromView(&view.Rule{Allow: "all", Listeners: bad, Topics: []string{"#"}})
		_, fileErr := ParseRule(fmt.Appendf(nil, "{allow: all, topics: a, listeners: %s}", strings.ReplaceAll(fmt.Sprintf("%q", bad), " ", ",")))
		if !strings.Contains(fmt.Sprint(viewErr), "listeners") || !strings.Contains(fmt.Sprint(fileErr), "listeners") {
			t.Errorf("%q: got %v and %v", bad, viewErr, fileErr)
		}
	}
}

func TestRulesDenySharesByName(t *testing.T) {
	for name, a := range everywhere(t,
		`{allow: all, topics: ["#", "$s${username}/#"]}`,
		`{allow: subscribe, users: [billing], topics: ["$share/billing/#"]}`,
		`{deny: subscribe, topics: ["$share/billing/#", "$share/+/pay/#", "$share/$queue/jobs"]}`,
		`{deny: subscribe, topics: ["$queue/old"]}`,
	) {
		for question, want := range map[string]bool{
			"billing $share/billing/orders/#": false, "ann $share/billing/orders/#": true, "ann $share/billing/#": true,
			"hare $share/billing/#": true, "ann $share/own/orders/#": false, "ann $share/own/pay/1": true,
			"ann $share/$queue/jobs": true, "ann $share/$queue/old": false,
		} {
			user, filter, _ := strings.Cut(question, " ")
			if got := a.DeniesShare(who(user), filter); got != want {
				t.Errorf("%s: %s is denied: %t", name, question, got)
			}
		}
	}
}

func TestPerClientRulesNameNoShare(t *testing.T) {
	if _, err := ParseGranted([]byte(`[{"permission":"deny","action":"all","topic":"$share/g/#"}]`)); err == nil {
		t.Error("a denial without effect is accepted")
	}
}

// dynsecText has the client ann with one role. Each ACL is written as TYPE TOPIC, with ! before one that denies.
func dynsecText(fields string, acls ...string) []byte {
	for i, a := range acls {
		kind, topic, _ := strings.Cut(strings.TrimPrefix(a, "!"), " ")
		acls[i] = fmt.Sprintf(`{"acltype":%q,"topic":%q,"allow":%t}`, kind, topic, a[0] != '!')
	}
	return []byte(`{` + fields + `"clients":[{"username":"ann","roles":[{"rolename":"r"}]},{"username":"bob"}],` +
		`"roles":[{"rolename":"r","acls":[` + strings.Join(acls, ",") + `]}]}`)
}

func importedPolicy(t *testing.T, text []byte) *Policy {
	t.Helper()
	im, err := Import(text)
	if err != nil {
		t.Fatal(err)
	}
	return edited(t, NewPolicy(nil), command.EditRules{Default: command.FallbackDeny, Rules: im.Rules})
}

const openDefault = `"defaultACLAccess":{"publishClientSend":true,"publishClientReceive":true,"subscribe":true},`

func TestImportedDefaultAccessIsForListedClients(t *testing.T) {
	p := importedPolicy(t, dynsecText(openDefault))
	for user, want := range map[string]bool{"ann": true, "bob": true, "": true, "deleted": false} {
		got := []bool{p.MayPublish(who(user), []byte("a"), 0, false), p.MayReceive(who(user), []byte("a")), p.MayReceive(who(user), []byte("$SYS/a"))}
		if slices.Contains(got, !want) {
			t.Errorf("%q may publish, read, and read $SYS: %v", user, got)
		}
	}
}

func TestImportedWildcardOfMosquitto20AllowsSystemTopics(t *testing.T) {
	for version, want := range map[string]bool{"": true, `"changeIndex":1,`: false} {
		p := importedPolicy(t, dynsecText(version+`"defaultACLAccess":{"publishClientReceive":true},`, "subscribePattern #"))
		if got := p.MayReceive(who("ann"), []byte("$SYS/a")); got != want {
			t.Errorf("%q: got %t, want %t", version, got, want)
		}
	}
}

func TestImportedRolesDecideWhoJoinsAShare(t *testing.T) {
	for name, c := range map[string]struct {
		text []byte
		want string // who may join $share/w/jobs/#
	}{
		"named":         {dynsecText("", "subscribePattern $share/w/jobs/#"), "ann"},
		"literal":       {dynsecText("", "subscribeLiteral $share/w/jobs/#"), "ann"},
		"another name":  {dynsecText("", "subscribePattern $share/x/#", "subscribePattern jobs/#"), ""},
		"# in 2.0":      {dynsecText("", "subscribePattern #"), "ann"},
		"# in 2.1":      {dynsecText(`"changeIndex":1,`, "subscribePattern #"), ""},
		"open default":  {dynsecText(openDefault, "subscribePattern a"), "annbob"},
		"denied":        {dynsecText(openDefault, "!subscribePattern $share/#"), "bob"},
		"only received": {dynsecText("", "publishClientReceive $share/#"), ""},
	} {
		p, got := importedPolicy(t, c.text), ""
		for _, user := range []string{"ann", "bob"} {
			if !p.DeniesShare(who(user), "$share/w/jobs/#") {
				got += user
			}
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestImportNamesLostAccess(t *testing.T) {
	const receives = `"defaultACLAccess":{"publishClientReceive":true},`
	for text, want := range map[string]string{
		string(dynsecText(receives, "subscribePattern $share/w/jobs/#")):                                           `subscribe to "jobs/#"`,
		string(dynsecText(receives, "subscribePattern $share/w/jobs/#", "subscribePattern jobs/#")):                "",
		string(dynsecText(receives, "!subscribePattern a/b", "subscribePattern a/#")):                              `through "a/#"`,
		string(dynsecText(receives, "!subscribePattern a/b", "subscribePattern c/#")):                              "",
		string(dynsecText(receives, "!subscribePattern a/b", "subscribePattern a/#", "!publishClientReceive a/b")): "",
		string(dynsecText("", "publishClientSend dev/%u")):                                                         "is skipped",
		string(dynsecText("", "publishClientSend $CONTROL/#")):                                                     "",
		"topic read dev/%c":     "line 1 is skipped",
		"topic read $share/g/a": "",
	} {
		im, err := Import([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(im.Losses, ""); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s\n got %s\nwant %s", text, got, want)
		}
	}
}

func TestReaderCannotJoinTheQueueOfAConnector(t *testing.T) {
	const queue = "$share/connector-db/orders/#"
	read := `{allow: subscribe, users: [ann, connect, other, worker], topics: ["orders/#", "$connect/#"]}`
	rules := []string{read, `{allow: all, users: [connect], topics: ["$connect/#"]}`, `{allow: all, users: [other], topics: ["$connect/web/#"]}`}
	deny := command.EditRules{Default: command.FallbackDeny}
	closed := edited(t, NewPolicy(nil), deny, rules...)
	named := edited(t, NewPolicy(nil), deny, append(rules, `{allow: subscribe, users: [worker], topics: ["$share/connector-db/#"]}`)...)
	for _, c := range []struct {
		what         string
		policy       *Policy
		user, filter string
		denied       bool
	}{
		{"a reader", closed, "ann", queue, true},
		{"the connector", closed, "connect", queue, false},
		{"its check", closed, "other", "$share/connector-web.check.0a/orders/#", false},
		{"another connector", closed, "other", queue, true},
		{"another name", closed, "ann", "$share/db/orders/#", false},
		{"a rule for the name", named, "worker", queue, false},
		{"no rule at all", named, "nobody", queue, true},
		{"an upgraded cluster", closed.KeepingOldAccess(func() bool { return true }), "ann", queue, false},
		{"the default allows", edited(t, NewPolicy(nil), command.EditRules{Default: command.FallbackAllow}, read), "ann", queue, false},
	} {
		if c.policy.DeniesShare(who(c.user), c.filter) != c.denied {
			t.Errorf("%s: want denied %t", c.what, c.denied)
		}
	}
}
