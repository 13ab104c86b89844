package quorum

import (
	"os"
	"strings"
	"testing"
)

func scenarios() []scenario {
	const stretched = "a1 a2 b1 b2"
	four, either := strings.Fields(stretched), []string{"a", "b"}
	return []scenario{
		{name: "move", nodes: strings.Fields(stretched + " b3"), voters: stretched, changes: "+b3 -b2 -b3",
			maxChanges: 2, maxTerm: 3, promotions: either, promotable: true},
		{name: "two moves", nodes: strings.Fields(stretched + " a3 b3"), voters: stretched, changes: "+a3 +b3 -a2 -b2",
			maxChanges: 3, maxTerm: 2, promotions: either, promotable: true},
		{name: "split", nodes: four, voters: "a1 A2 b1 B2", changes: "+a2 +b2",
			maxChanges: 2, maxTerm: 3, promotions: either, promotable: true},
		{name: "promotion during a move", nodes: strings.Fields(stretched + " b3"), voters: stretched, changes: "+b3 -a1 -a2",
			maxChanges: 3, maxTerm: 3, promotions: []string{"b"}},
		{name: "return", nodes: four, voters: stretched, changes: "-a1 -a2 +a1 +a2",
			maxChanges: 4, maxTerm: 3, promotions: []string{"ba", "bb"}},
		{name: "changed zone", nodes: four, voters: stretched, changes: ">a2 +a2",
			maxChanges: 2, maxTerm: 3, promotions: either},
		{name: "witness", nodes: strings.Fields(stretched + " w1"), voters: stretched, changes: "?b1 ?w1",
			maxChanges: 2, maxTerm: 3, promotions: either},
	}
}

func TestModel(t *testing.T) {
	for _, s := range scenarios() {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			if testing.Short() || raceEnabled {
				s.maxTerm, s.maxChanges = 2, 2
			}
			states, fault := explore(s, allRules)
			t.Log(states, "states")
			if fault != "" {
				t.Error(fault)
			}
		})
	}
}

func TestModelNeedsEveryRule(t *testing.T) {
	if os.Getenv("FLOTILLA_PLANTED_ALL") == "" || raceEnabled {
		t.Skip("it tests the model, takes a minute and has no concurrency: make planted runs it")
	}
	byName := map[string]scenario{}
	for _, s := range scenarios() {
		byName[s.name] = s
	}
	for _, c := range []struct {
		without        rule
		scenario, want string
	}{
		{bothSites, "move", "loss"},
		{halfOfSite, "move", "loss"},
		{wholeSite, "move", "loss"},
		{oneSite, "move", "loss"},
		{twoVoters, "return", "loss"},
		{ownEpoch, "return", "loss"},
		{checkedChange, "witness", "loss"},
		{onlyCommitted, "move", "outage"},
		{splitWaits, "split", "outage"},
	} {
		s := byName[c.scenario]
		s.promotable = c.want == "outage"
		if _, fault := explore(s, c.without); !strings.HasPrefix(fault, c.want) {
			t.Errorf("without the rule %q, the model finds %q, want a %s", c.without, fault, c.want)
		}
	}
}

func TestIndex(t *testing.T) {
	match := map[string]uint64{"a1": 9, "a2": 8, "a3": 7, "b1": 3, "b2": 2}
	for _, c := range []struct {
		voters, promoted string
		want             uint64
	}{
		{"a1 a2 a3 b1 b2", "", 3},
		{"a1 a2 a3 b1 B2", "", 7},
		{"a1 a2 b1 b2", "a", 8},
		{"a1 a2 b1 b2", "b", 3},
		{"a1 a2 a3", "", 8},
	} {
		if got := parseConfig(c.voters).Index(c.promoted, func(id string) uint64 { return match[id] }); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestHistory(t *testing.T) {
	b := History{}.With("b", 0)
	h := b.With("b", 1).With("a", 2).With("b", 2)
	if got, err := ParseHistory("a:2:3,b:0:2"); got != h || err != nil || h.String() != "a:2:3,b:0:2" {
		t.Errorf("%v parses as %v: %v", h, got, err)
	}
	if h.Conflicts(b) || h.Conflicts(History{}) || !h.Conflicts(b.With("a", 1)) {
		t.Error("only histories that give one epoch to two sites conflict")
	}
	for _, bad := range []string{"a", "a:1:1", "A:0:1", "a:0:1,b:0:1", "a:2:3,b:1:2,a:0:1", ":0:1"} {
		if _, err := ParseHistory(bad); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}
