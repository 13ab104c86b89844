package member

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm"
)

// TestMajorityLetsANodeIn: who comes back needs a majority of the voters, and so does who has just joined,
// though his log names none yet: a new node replaces one that is lost.
func TestMajorityLetsANodeIn(t *testing.T) {
	voters := []raftfsm.Member{{ID: "n1", Voter: true}, {ID: "n2", Voter: true}, {ID: "n3", Voter: true}, {ID: "n4"}}
	for _, c := range []struct {
		name    string
		agree   []string
		members []raftfsm.Member
		all     int
		want    bool
	}{
		{"two of three", []string{"n1", "n2"}, voters, 4, true},
		{"one of three, and one without a vote", []string{"n1", "n4"}, voters, 4, false},
		{"a new node while one is lost", []string{"n1", "n2", "n5"}, nil, 4, true},
		{"a new node that reaches one of three", []string{"n1", "n5"}, nil, 4, false},
	} {
		agree := map[string]bool{}
		for _, id := range c.agree {
			agree[id] = true
		}
		if got := mostAgree(agree, c.members, c.all); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}
