package site

import (
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
)

func TestWithStalls(t *testing.T) {
	const all, b, five = "a1 a2 b1 b2", "b1 b2", "a1 a2 b1 b2 w"
	for _, c := range []struct{ name, voters, respond, stalled, state, promotable, detail string }{
		{"no stall", all, all, "", view.SitesProtected, "ab", "both sites"},
		{"a node without a vote", all, all + " a3", "a3", view.SitesProtected, "ab", "both sites"},
		{"one voter", all, all, "a1", view.SitesDegraded, "b", "stalled on a1"},
		{"a site", all, all, "a1 a2", view.SitesNoQuorum, "b", "stop the nodes of site a and then run flotilla site promote b"},
		{"the last node of a site", all, "a2 b1 b2", "a2", view.SitesNoQuorum, "b", "stalled on a2"},
		{"all nodes", all, all, all, view.SitesNoQuorum, "", "repair the storage"},
		{"the site that serves alone", b, b, "b1", view.SitesAlone, "b", "cannot commit"},
		{"a site that returns", b, all, "a1 a2", view.SitesCatchingUp, "b", "stalled on a1, a2"},
		{"the site that is left", all, b, "b1", view.SitesNoQuorum, "", "no site can be promoted"},
		{"a pending promotion", all, b, "b1", view.SitesNoQuorum, "b", "flotilla site promote b"},
		{"the promoted site while the other returns", b, all, "b1", view.SitesNoQuorum, "b", "repair the storage"},
		{"the witness", five, five, "w", view.SitesDegraded, "", "stalled on w"},
		{"a site beside a witness", five, five, "a1 a2", view.SitesNoQuorum, "b", "by itself"},
	} {
		s := &Survey{Reports: map[string]Report{}}
		l := Layout{Stores: map[string][]string{"a": {"a1", "a2"}, "b": {"b1", "b2"}}}
		if c.name == "a pending promotion" {
			s.Control = quorum.History{}.With("b", 0)
		}
		shard, witness := strings.CutSuffix(c.voters, " w")
		if witness {
			l.Witness = "w"
		}
		for id := range strings.FieldsSeq(c.respond) {
			r := Report{Site: id[:1], Witness: id == "w", Store: id != "w", Shards: 1, Replicas: map[uint32]quorum.Replica{0: replicaOf(c.voters)}}
			if r.Store {
				r.Replicas[1] = replicaOf(shard)
			}
			s.Reports[id] = r
		}
		before := s.Status(l)
		st, promotable := s.WithStalls(before, func(id string) bool { return strings.Contains(c.stalled, id) }), ""
		for _, one := range st.Sites {
			if one.Promotable {
				promotable += one.Name
			}
		}
		if st.State != c.state || promotable != c.promotable || !strings.Contains(st.Detail, c.detail) {
			t.Errorf("%s: %+v", c.name, st)
		}
		if strings.Contains(c.stalled, "b") && strings.Contains(st.Detail, "stop the nodes of site a") {
			t.Errorf("%s: the advice is to stop the healthy site: %s", c.name, st.Detail)
		}
		if !before.Sites[1].Promotable {
			t.Errorf("%s: the argument has changed: %+v", c.name, before)
		}
	}
}
