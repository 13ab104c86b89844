package control

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// TestRemovalWarnsOfZones_I34 removes n1. Each letter is the zone of a store, and "-" is none.
func TestRemovalWarnsOfZones_I34(t *testing.T) {
	for _, c := range []struct{ zones, with, want string }{
		{"abca", "", ""},
		{"abcd", "n4", ""},
		{"----", "n4", ""},
		{"abbb", "", ""},
		{"abcb", "", "no longer survives the loss of a zone: add a store node in zone a"},
		{"abcb", "n4", "no longer survives"},
		{"abcab", "n5", "2 replicas move to nodes other than n5"},
	} {
		v := &state.ControlView{Replicas: 3, Nodes: map[string]*state.NodeInfo{}, Placement: map[uint32][]string{1: {"n1", "n2", "n3"}, 2: {"n1", "n2", "n3"}}}
		for i, zone := range strings.Split(c.zones, "") {
			n := command.Node{ID: fmt.Sprint("n", i+1), Zone: strings.Trim(zone, "-"), Roles: []string{local.RoleStore}}
			v.Nodes[n.ID] = &state.NodeInfo{Node: n, Up: true, State: command.NodeReady}
		}
		if got := strings.Join(zoneWarnings(v, "n1", c.with), "\n"); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("zones %s, replacement %q: %q, want %q", c.zones, c.with, got, c.want)
		}
	}
}

// TestDemotionNeedsAMajorityThatResponds_I26: n2 has crashed but may still hold its lease. Without the vote of
// n3, the leader n1 could commit nothing.
func TestDemotionNeedsAMajorityThatResponds_I26(t *testing.T) {
	c, l, _ := soleLeader(t, "n1", "n2")
	r := &reconciler{c: c, l: l, steady: map[string]time.Time{"n3": time.Now(), "n4": time.Now()}}
	voting := map[string]bool{"n1": true, "n2": true, "n3": true}
	for id, want := range map[string]bool{"n2": true, "n3": false} {
		if got := r.caughtUpWithout(voting, id); got != want {
			t.Errorf("%s may be demoted: %v, want %v", id, got, want)
		}
	}
}
