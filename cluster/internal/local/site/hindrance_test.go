package site

import (
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
)

func TestWithHindrances(t *testing.T) {
	const all, b = "a1 a2 b1 b2", "b1 b2"
	for _, c := range []struct{ name, voters, full, drained, state, detail string }{
		{"a full voter", all, "b2", "", view.SitesDegraded, "disk of b2"},
		{"a full node without a vote", all, "a3", "", view.SitesProtected, "both sites"},
		{"a drained voter", all, "", "a1", view.SitesProtected, "both sites"},
		{"a drained site that returns", b, "", "a1 a2 b1", view.SitesCatchingUp, "undrain for a1, a2"},
	} {
		s := &Survey{Reports: map[string]Report{}}
		for id := range strings.FieldsSeq(all + " a3") {
			replicas := map[uint32]quorum.Replica{0: replicaOf(c.voters), 1: replicaOf(c.voters)}
			s.Reports[id] = Report{Site: id[:1], Store: true, Shards: 1, Replicas: replicas}
		}
		in := func(list string) func(string) bool { return func(id string) bool { return strings.Contains(list, id) } }
		st := s.WithHindrances(s.Status(Layout{Stores: map[string][]string{"a": {"a1", "a2"}, "b": {"b1", "b2"}}}), in(c.full), in(c.drained))
		if st.State != c.state || !strings.Contains(st.Detail, c.detail) || strings.Contains(st.Detail, "b1") {
			t.Errorf("%s: %s: %s, want %s and %q", c.name, st.State, st.Detail, c.state, c.detail)
		}
	}
}
