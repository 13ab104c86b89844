package effect

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session/acl"
)

// TestLosesAgreesWithEveryTopic compares loses with a test of all topics of up to four levels.
func TestLosesAgreesWithEveryTopic(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	pick := func(words ...string) string { return words[r.IntN(len(words))] }
	filter := func() string { return pick("", "a/", "+/") + pick("", "b/", "+/") + pick("a", "b", "+", "#", "#") }
	topics := []string{"a", "b", "c"}
	for i := 0; len(topics[i]) < len("a/a/a/a"); i++ {
		topics = append(topics, topics[i]+"/a", topics[i]+"/b", topics[i]+"/c")
	}
	random := func() (_ clientPermissions, rules []command.Rule) {
		o := view.RuleOptions{Default: pick("allow", "deny")}
		for range r.IntN(4) {
			topic := strings.ReplaceAll(filter(), "b", pick("b", "${username}"))
			rules = append(rules, command.Rule{Allow: r.IntN(2) == 0, Subscribe: true, Topics: []string{topic}})
		}
		return NewPermissions(o, rules).of(&sessionInfo{Username: "b"}, nil), rules
	}
	for range 20_000 {
		before, old := random()
		after, next := random()
		f := filter()
		want := slices.ContainsFunc(topics, func(topic string) bool {
			return router.Matches(f, []byte(topic)) && before.grants(topic).Allowed && !after.grants(topic).Allowed
		})
		if got := loses(t.Context(), before, after, acl.Subscribe, f); got != want {
			t.Fatalf("%s from %v to %v: got %v", f, old, next, got)
		}
	}
}

func permissionsOf(t *testing.T, rules string) *Permissions {
	t.Helper()
	parsed, err := acl.Parse([]byte("rules: [" + rules + "]"))
	if err != nil {
		t.Fatal(err)
	}
	return NewPermissions(view.RuleOptions{Default: "deny"}, parsed)
}

func TestEffectsThatNoStoredUserShows(t *testing.T) {
	const reads = `{allow: all, topics: ["$stream/s", "#"]}`
	for _, c := range []struct{ filter, before, after, want string }{
		{"a", "{allow: all, groups: [idp], topics: a}", "", "a group from a token"},
		{"a", "{allow: all, groups: [idp], topics: b}", "", "[]"},
		{"a", "", "{deny: all, topics: a}", "removed"},
		{"$stream/s", reads, `{deny: subscribe, topics: "$stream/s/pay/#"}, ` + reads, "receive fewer topics"},
		{"$queue/a", reads, `{deny: subscribe, topics: "$share/+/#"}, ` + reads, "removed"},
		{"$share/g/a", reads, `{deny: subscribe, topics: "$share/billing/#"}, ` + reads, "[]"},
		{"a", "{allow: all, listeners: [internal], topics: a}", "", "removed"},
		{"a", reads, "{deny: all, listeners: [public], topics: a}, " + reads, "on some listeners"},
	} {
		s, l := &sessionInfo{ClientID: "c", Username: "u"}, &losses{queues: map[member]uint64{}, by: &change{}}
		e := examined{s, compare(permissionsOf(t, c.before).of(s, nil), permissionsOf(t, c.after).of(s, nil), ""), l}
		(&accessChange{tenant: &tenant{leaving: map[member]*change{}, shares: []view.Share{}}}).examineSubscription(t.Context(), e, c.filter)
		if l.report(); !strings.Contains(fmt.Sprint(l.by.effects), c.want) {
			t.Errorf("%v: got %v", c, l.by.effects)
		}
	}
}

func TestGainsCoverReservedTopics(t *testing.T) {
	const all = `{allow: all, topics: ["#", "$SYS/#", "$stream/s"]}`
	for _, topic := range []string{"$SYS/broker/clients/#", "$stream/s", "$stream/s/pay/#", "$delayed/#", "$share/billing/#", "a/b"} {
		before := permissionsOf(t, `{deny: all, groups: [g], topics: "`+topic+`"}, `+all)
		if !Gains(t.Context(), before, permissionsOf(t, all), "u", []string{"g"}) || Gains(t.Context(), before, before, "u", nil) {
			t.Errorf("%s: want a gain exactly for the user that was denied", topic)
		}
	}
}

func TestDeniedKafkaGroupKeepsItsOffsets(t *testing.T) {
	s, l := &sessionInfo{ClientID: "$kafka/g", Username: "u"}, &losses{queues: map[member]uint64{}, by: &change{}}
	before := permissionsOf(t, `{allow: all, topics: ["$stream/s", "#"]}`)
	e := examined{s, compare(before.of(s, nil), permissionsOf(t, "").of(s, nil), ""), l}
	(&accessChange{tenant: &tenant{}}).examineSubscription(t.Context(), e, "$stream/s")
	l.report()
	if got := fmt.Sprint(l.by.effects); strings.Contains(got, "removed") || !strings.Contains(got, "receive fewer topics") {
		t.Errorf("got %v", got)
	}
}
