package site

import (
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
)

// replicaOf returns a replica with these voters. Each is in the site of its first letter, unless the witness w votes.
func replicaOf(voters string) quorum.Replica {
	r := quorum.Replica{LastTerm: 1, LastIndex: 1}
	for id := range strings.FieldsSeq(voters) {
		v := quorum.Voter{ID: id}
		if !strings.Contains(voters, "w") {
			v.Site = id[:1]
		}
		r.Config = append(r.Config, v)
	}
	return r
}

func TestStatus(t *testing.T) {
	const all, b, five = "a1 a2 b1 b2", "b1 b2", "a1 a2 b1 b2 w"
	for _, c := range []struct{ name, control, shard, respond, state, promotable, detail string }{
		{"all is well", all, all, all, view.SitesProtected, "ab", "both sites"},
		{"a move", all, all + " a3", all + " a3", view.SitesProtected, "ab", ""},
		{"a majority in one site", all, all + " a3", "a1 a2 a3", view.SitesNoQuorum, "a", "2 of 2"},
		{"a lost node", all, all, "a2 b1 b2", view.SitesDegraded, "b", "a1 did not respond"},
		{"a lost site", all, all, b, view.SitesNoQuorum, "b", "flotilla site promote b"},
		{"one node in each site", all, all, "a1 b1", view.SitesNoQuorum, "", "no site can be promoted"},
		{"promoted", b, b, b, view.SitesAlone, "b", "site a cannot take over"},
		{"returning", b, all, all, view.SitesCatchingUp, "b", "1 of 2"},
		{"a witness", five, all, five, view.SitesProtected, "ab", ""},
		{"a witness and a lost site", five, all, b + " w", view.SitesNoQuorum, "b", "by itself"},
		{"manual", five, all, b + " w", view.SitesNoQuorum, "b", "flotilla site promote b"},
		{"a witness and a returning site", b + " w", all, five, view.SitesCatchingUp, "b", "1 of 2"},
		{"a lost witness", five, all, all, view.SitesDegraded, "", "witness w does not respond"},
		{"a lost site and witness", five, all, b, view.SitesNoQuorum, "", "no site can be promoted"},
	} {
		s := &Survey{Reports: map[string]Report{}}
		l := Layout{Stores: map[string][]string{"a": {"a1", "a2"}, "b": {"b1", "b2"}}, Manual: c.name == "manual"}
		if strings.Contains(c.control, "w") {
			l.Witness = "w"
		}
		for id := range strings.FieldsSeq(c.respond) {
			r := Report{Site: id[:1], Witness: id == "w", Store: id != "w", Shards: 1, Replicas: map[uint32]quorum.Replica{0: replicaOf(c.control)}}
			if r.Store {
				r.Replicas[1] = replicaOf(c.shard)
			}
			s.Reports[id] = r
		}
		st, promotable := s.Status(l), ""
		for _, one := range st.Sites {
			if one.Promotable {
				promotable += one.Name
			}
		}
		if st.State != c.state || promotable != c.promotable || !strings.Contains(st.Detail, c.detail) {
			t.Errorf("%s: %+v", c.name, st)
		}
	}
}

// Node b1 has begun to demote site a, and b2 has failed. Only b1 can be elected, and it needs b2.
func TestPromotedSiteGetsNoVotesFromTheOther(t *testing.T) {
	old, newest := replicaOf("a1 a2 b1 b2"), replicaOf("a2 b1 b2")
	newest.LastIndex++
	s := &Survey{Reports: map[string]Report{}, Control: quorum.History{}.With("b", 0)}
	for id, r := range map[string]quorum.Replica{"a1": old, "a2": old, "b1": newest} {
		s.Reports[id] = Report{Site: id[:1], Store: true, Replicas: map[uint32]quorum.Replica{0: r}}
	}
	if st := s.Status(Layout{}); st.State != view.SitesNoQuorum {
		t.Errorf("the status is %+v", st)
	}
}

// Site b has restarted, and its nodes have not applied the control log again. Shard 2 is an epoch ahead of shard 1.
func TestPromotionIsRepeatableAfterARestart(t *testing.T) {
	for _, c := range []struct {
		name, ahead, promotions string
		promotable              bool
	}{
		{"b was promoted", "b1 b2", "", true},
		{"a was promoted", "a1 a2", "", false},
		{"b is returning", "a1 a2 b1 b2", "", false},
		{"the epoch of shard 1 is known to be a's", "b1 b2", "a:0:1", false},
	} {
		ahead := replicaOf(c.ahead)
		ahead.Config[0].Epoch = 1
		r := Report{Site: "b", Store: true, Shards: 2, Promotions: c.promotions,
			Replicas: map[uint32]quorum.Replica{0: replicaOf("b1 b2"), 1: replicaOf("a1 a2 b1 b2"), 2: ahead}}
		s := &Survey{Reports: map[string]Report{"b1": r, "b2": r}}
		if err := s.Prove("b"); (err == nil) != c.promotable {
			t.Errorf("%s: got %v; the status is %+v", c.name, err, s.Status(Layout{}))
		}
	}
}
