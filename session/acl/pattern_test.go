package acl

import (
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// paths are all paths of up to depth levels out of words.
func paths(depth int, words ...string) []string {
	all := words
	last := words
	for range depth - 1 {
		var next []string
		for _, a := range last {
			for _, b := range words {
				next = append(next, a+"/"+b)
			}
		}
		all, last = append(all, next...), next
	}
	return all
}

// A pattern holds a filter if, and only if, it matches each topic that the filter does.
func TestPatternHoldsAFilter_I30(t *testing.T) {
	topics := paths(4, "a", "$b", "z")
	var filters []string
	for _, f := range paths(3, "a", "$b", "+", "#") {
		if router.CheckFilter(f, 0, 0) == nil {
			filters = append(filters, f)
		}
	}
	matches := make(map[string][]bool)
	for _, f := range filters {
		for _, topic := range topics {
			matches[f] = append(matches[f], router.Matches(f, []byte(topic)))
		}
	}
	id := new(session.Identity)
	for _, rule := range filters {
		p, err := parsePattern(rule)
		if err != nil {
			t.Fatalf("%q: %v", rule, err)
		}
		for i, topic := range topics {
			if got := p.holds([]byte(topic), id); got != matches[rule][i] {
				t.Errorf("rule %q, topic %q: %t", rule, topic, got)
			}
		}
		for _, f := range filters {
			want := true
			for i := range topics {
				want = want && (matches[rule][i] || !matches[f][i])
			}
			if got := p.holds([]byte(f), id); got != want {
				t.Errorf("rule %q, filter %q: %t", rule, f, got)
			}
		}
	}
}

// A name stands for itself, within one level. A client that calls itself + or $SYS gets nothing by it.
func TestNameInTopic_I30(t *testing.T) {
	for _, c := range []struct {
		rule, user, client, subject string
		want                        bool
	}{
		{"dev/${username}/#", "ann", "", "dev/ann/x", true},
		{"dev/${username}/#", "ann", "", "dev/ann", true},
		{"dev/${username}/#", "ann", "", "dev/ann/#", true},
		{"dev/${username}/#", "ann", "", "dev/bob/x", false},
		{"dev/${username}/#", "ann", "", "dev/+/x", false},
		{"dev/${username}/#", "ann", "", "dev/#", false},
		{"dev/${username}/#", "", "", "dev//x", false},
		{"dev/${username}/#", "+", "", "dev/+/x", false},
		{"dev/${username}/#", "#", "", "dev/#", false},
		{"dev/${username}/#", "ann/x", "", "dev/ann/x", false},
		{"dev/${clientid}", "ann", "c1", "dev/c1", true},
		{"dev/${clientid}", "ann", "c1", "dev/ann", false},
		{"dev/${clientid}", "ann", "+", "dev/+", false},
		{"dev/in-${clientid}-x", "", "c1", "dev/in-c1-x", true},
		{"dev/in-${clientid}-x", "", "c1", "dev/in-c1-", false},
		{"dev/in-${clientid}-x", "", "c1", "dev/in-c2-x", false},
		{"dev/in-${clientid}-x", "", "", "dev/in--x", false},
		{"${username}/#", "ann", "", "ann/x", true},
		{"${username}/#", "$SYS", "", "$SYS/x", false},
		{"${username}/#", "$SYS", "", "$SYS/#", false},
		{"$${username}/#", "SYS", "", "$SYS/#", true}, // who writes that wants it
		{"a/${username}", "$b", "", "a/$b", true},
	} {
		p, err := parsePattern(c.rule)
		if err != nil {
			t.Fatalf("%q: %v", c.rule, err)
		}
		id := &session.Identity{Principal: session.Principal{Username: c.user}, ClientID: c.client}
		if got := p.holds([]byte(c.subject), id); got != c.want {
			t.Errorf("rule %q, user %q, client %q, %q: %t", c.rule, c.user, c.client, c.subject, got)
		}
	}
	for rule, want := range map[string]string{
		"a/${user}": "unknown placeholder", "a/${username": "unknown placeholder", "${clientid}${username}": "one placeholder",
		"": "empty", "a/#/b": "#", "a+": "+", "${username}+": "+", "$share/g": "add /#",
		"$share/+": "add /#", "$share/#/a": "#", "$share/g+/a": "share name", "$share/g/a/#/b": "#",
	} {
		if _, err := parsePattern(rule); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", rule, err, want)
		}
	}
}

func TestNoNameEscapesADenyRule(t *testing.T) {
	for name, a := range everywhere(t,
		`{deny: all, topics: ["dev/${username}/key", "id/x${clientid}/#", "$share/g/${username}"]}`,
		`{allow: all, topics: ["#"]}`,
	) {
		for _, c := range []struct {
			name, topic string
			want        bool
		}{
			{"site/7", "dev/site/7/key", false}, {"site/7", "dev/site/7/key/a", true}, {"site/7", "dev/site/8/key", true},
			{"site/7", "id/xsite/7", false}, {"a/b/c/d/e", "id/xa/b", true}, {"+", "dev/ann/key", false},
			{"#", "dev/ann/key", false}, {"ann+test", "dev/ann/key", true},
		} {
			id := who(c.name)
			if id.ClientID = c.name; a.MayReceive(id, []byte(c.topic)) != c.want {
				t.Errorf("%s: %+v", name, c)
			}
		}
		if !a.DeniesShare(who("site/7"), "$share/g/site/7") {
			t.Errorf("%s: site/7 can join a denied shared subscription", name)
		}
	}
}
