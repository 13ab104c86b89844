package placement

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// siteCase is a cluster with the sites a and b, and one shard. Each digit is a node, and zone w has witnesses.
type siteCase struct{ zones, placed, down, lost, removing, voting, want string }

func nodesOf(digits string) (nodes []string) {
	for _, d := range digits {
		nodes = append(nodes, "n"+string(d))
	}
	return nodes
}

func digitsOf(nodes []string) string {
	return strings.ReplaceAll(strings.Join(slices.Sorted(slices.Values(nodes)), ""), "n", "")
}

func (c siteCase) placer() *Placer {
	v := zonedView(c.zones)
	v.Shards, v.Replicas, v.Settings = 1, 4, map[string]string{setting.KeySites: "a,b"}
	v.Placement = map[uint32][]string{1: nodesOf(c.placed)}
	p := &Placer{View: v, Lost: map[string]bool{}}
	for id, rec := range v.Nodes {
		rec.Up, p.Lost[id] = !strings.Contains(c.down+c.lost, id[1:]), strings.Contains(c.lost, id[1:])
		if strings.Contains(c.removing, id[1:]) {
			rec.State = command.NodeRemoving
		}
		if rec.Zone == "w" {
			rec.Roles = []string{local.RoleWitness}
		}
	}
	return p
}

func TestMovesWithSites(t *testing.T) {
	for name, c := range map[string]siteCase{
		"nothing to do":                 {zones: "aabbw", placed: "1234", want: "1234"},
		"from three replicas":           {zones: "aabb", placed: "123", want: "1234"},
		"from three zones":              {zones: "aabbc", placed: "135", want: "1234"},
		"a lost node is replaced":       {zones: "aabbba", placed: "1234", lost: "1", want: "2346"},
		"but not from elsewhere":        {zones: "aabbbcw", placed: "1234", lost: "1", want: "1234"},
		"a removal":                     {zones: "aabba", placed: "1234", removing: "2", want: "1345"},
		"waits for its replacement":     {zones: "aabba", placed: "1234", removing: "2", down: "5", want: "1234"},
		"alone, a third replica":        {zones: "aabbb", placed: "34", down: "12", want: "345"},
		"which a removal can take":      {zones: "aabbb", placed: "345", down: "12", removing: "3", want: "45"},
		"and which goes after a return": {zones: "aabbb", placed: "34512", want: "1234"},
		"a site never enters by halves": {zones: "aabb", placed: "34", want: "34"},
	} {
		got := c.placed
		for _, m := range c.placer().Plan() {
			got = digitsOf(m.Replicas)
		}
		if got != c.want {
			t.Errorf("%s: the shard is on %s, want %s", name, got, c.want)
		}
	}
}

func TestControlVotersWithSites(t *testing.T) {
	for name, c := range map[string]siteCase{
		"two in each site":         {zones: "aaabbb", placed: "1245", voting: "12345", want: "1245"},
		"a voter that is down":     {zones: "aaabb", placed: "1245", voting: "1245", down: "1", want: "2345"},
		"one witness":              {zones: "aabbww", placed: "1234", voting: "1234", want: "12345"},
		"the other if it is down":  {zones: "aabbww", placed: "1234", voting: "12345", down: "5", want: "12346"},
		"a new witness must be up": {zones: "aabbw", placed: "1234", voting: "1234", down: "5", want: "1234"},
		"a witness leaves":         {zones: "aabbw", placed: "1234", voting: "12345", removing: "5", want: "1234"},
		"before a promotion":       {zones: "aabbw", placed: "1234", voting: "12345", down: "12", want: "12345"},
		"after it":                 {zones: "aabbw", placed: "34", voting: "12345", down: "12", want: "345"},
		"the shards come first":    {zones: "aabbb", placed: "345", voting: "34", want: "345"},
		"a return":                 {zones: "aabbw", placed: "1234", voting: "345", want: "12345"},
	} {
		voting := map[string]bool{}
		for _, id := range nodesOf(c.voting) {
			voting[id] = true
		}
		if got := digitsOf(slices.Collect(maps.Keys(Voters(c.placer().View, voting)))); got != c.want {
			t.Errorf("%s: the voters are %s, want %s", name, got, c.want)
		}
	}
}

func TestSiteEntersWithTwoNodes(t *testing.T) {
	for down, want := range map[string]string{"": "23", "2": "13", "12": ""} {
		p := siteCase{zones: "aaabb", placed: "45", down: down}.placer()
		if got := digitsOf(p.Enter("a", nodesOf("23"), func(string) bool { return true })); got != want {
			t.Errorf("without %q, the site enters with %q, want %q", down, got, want)
		}
	}
}

func TestChildHasTheSitesOfItsParent(t *testing.T) {
	for _, c := range []siteCase{
		{zones: "aabbw", placed: "1234", want: "1234"},
		{zones: "aabbw", placed: "34", want: "34"},
		{zones: "aabbb", placed: "1234", down: "1"},
	} {
		if p := c.placer(); digitsOf(p.childInSites(1, p.Counts())) != c.want {
			t.Errorf("%+v: the child is on %v", c, p.childInSites(1, p.Counts()))
		}
	}
}

func TestWitnessStandsInForNoStore(t *testing.T) {
	v := siteCase{zones: "wabc", down: "4"}.placer().View
	v.Settings = nil
	if got := Voters(v, map[string]bool{"n1": true, "n2": true, "n3": true}); got["n1"] {
		t.Errorf("without sites, the voters are %v", got)
	}
	if got := VoterOrder(records(v)); !slices.Equal(got, nodesOf("2341")) {
		t.Errorf("the order at bootstrap is %v", got)
	}
}
