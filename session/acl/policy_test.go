package acl

import (
	"reflect"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

func unheard(string, []byte, []byte) {}

// edited returns the policy after an edit that brings the rules of texts.
func edited(t *testing.T, p *Policy, e command.EditRules, texts ...string) *Policy {
	t.Helper()
	for _, text := range texts {
		r, err := ParseRule([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		e.Rules = append(e.Rules, r)
	}
	e.Revision = p.listOf("").Revision
	r, code := p.roster.EditRules(&e, unheard)
	if code != command.OK {
		t.Fatal(code)
	}
	return p.With(r)
}

func withUser(p *Policy, u command.User) *Policy {
	r, _ := p.roster.PutUsers(&command.PutUsers{Users: []command.User{u}, Force: true}, unheard)
	return p.With(r)
}

func TestClusterThenFileThenDefault_I30(t *testing.T) {
	file := open(t, "rules: [{allow: all, topics: [a, b]}, {deny: all, groups: ops, topics: c}]", true)
	p := withUser(NewPolicy(file), command.User{Name: "ann", Groups: []string{"ops"}})
	ann := who("ann")
	want := func(topic string, allowed bool, by Ground) {
		t.Helper()
		if v := p.Judge(ann, Publish, []byte(topic)); v.Allowed != allowed || v.By != by {
			t.Errorf("%s: %+v", topic, v)
		}
	}
	want("a", true, ByFile)
	p = edited(t, p, command.EditRules{}, "{deny: all, groups: ops, topics: a}", "{allow: all, users: 'a*', topics: a}")
	want("a", false, ByCluster)
	want("c", false, ByFile)
	want("d", true, ByDefault)
	want("$d", false, ByDefault)
	p = edited(t, p, command.EditRules{Remove: 1, Default: command.FallbackDeny})
	want("a", true, ByCluster)
	want("d", false, ByDefault)
	want("b", true, ByFile)
	topic := []byte("b")
	if n := testing.AllocsPerRun(10, func() { p.Judge(ann, Publish, topic) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
	write(t, file.path, "rules: []")
	if err := file.Reload(); err != nil {
		t.Fatal(err)
	}
	want("b", false, ByDefault)
	unreadable := []command.Rule{{Publish: true, Topics: []string{"${tenant}"}}}
	p = edited(t, p, command.EditRules{Rules: unreadable, Default: command.FallbackAllow})
	want("a", false, ByError)
	p = edited(t, p, command.EditRules{Remove: 1})
	want("a", true, ByCluster)
	p = withUser(p, command.User{Name: "ann", Disabled: true})
	want("a", false, ByUser)
}

func TestAUserIsNotItsSuccessor(t *testing.T) {
	p, ann := withUser(NewPolicy(nil), command.User{Name: "ann"}), who("ann")
	ann.Serial = 1
	if !p.MayReceive(ann, []byte("$SYS/x")) {
		t.Error("users without rules restrict something")
	}
	r, _ := p.roster.DropUser(&command.DropUser{Name: "ann", Version: 1}, unheard)
	if p = p.With(r); p.Bar(ann) == session.NoBar ||
		withUser(p, command.User{Name: "ann"}).Bar(ann) == session.NoBar {
		t.Error("a removed user is admitted")
	}
}

const aclFile = `topic read $SYS/#
pattern write dev/%u/x%cy
# a comment
user ann
topic plant/#
topic	deny plant/top secret
`

func TestFromMosquitto(t *testing.T) {
	rules, err := FromMosquitto([]byte(aclFile))
	got := ""
	for i := range rules {
		got += Format(&rules[i]) + "\n"
	}
	const want = `{deny: all, users: ["ann"], topics: ["plant/top secret"]}
{allow: subscribe, users: [""], topics: ["$SYS/#"]}
{allow: all, users: ["ann"], topics: ["plant/#"]}
{allow: publish, topics: ["dev/${username}/x${clientid}y"]}
`
	if err != nil || got != want {
		t.Errorf("%s%v", got, err)
	}
	for _, line := range []string{"user a*", "user", "topic", "topic raed a", "topic a/%u", "topic a/#/b", "topics a"} {
		if _, err := FromMosquitto([]byte("\n" + line)); err == nil || !strings.HasPrefix(err.Error(), "line 2: ") {
			t.Errorf("%s: %v", line, err)
		}
	}
}

// What acl import prints is read back as the same rules.
func FuzzFromMosquitto(f *testing.F) {
	f.Add([]byte(aclFile + "user \"a\u00a0\\\ntopic \u2028'x"))
	f.Fuzz(func(t *testing.T, text []byte) {
		rules, _ := FromMosquitto(text)
		for _, r := range rules {
			if back, err := ParseRule([]byte(Format(&r))); err != nil || !reflect.DeepEqual(back, r) {
				t.Fatalf("%s is read as %+v, %v", Format(&r), back, err)
			}
		}
	})
}
