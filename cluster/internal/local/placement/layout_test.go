package placement

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// bootstrapped returns a cluster with three replicas and a store for each letter of zones.
func bootstrapped(zones string) (*state.ControlView, []command.Node) {
	var nodes []command.Node
	for i, zone := range zones {
		nodes = append(nodes, command.Node{ID: fmt.Sprint("n", i), Zone: string(zone), Roles: []string{local.RoleStore}})
	}
	v, _, _ := initialView(nodes)
	v.Replicas, v.Placement[1] = 3, Initial(nodes, 1, 3)[0]
	return v, nodes
}

func TestCheckLayout(t *testing.T) {
	pairs := func(list string) map[string]string {
		out := map[string]string{}
		for pair := range strings.FieldsSeq(list) {
			key, value, _ := strings.Cut(pair, "=")
			out[key] = value
		}
		return out
	}
	for _, c := range []struct{ zones, stored, change, want string }{
		{"abc", "", "replicas=1", "loss of one node"},
		{"abc", "", "replicas=2", "loss of one node"},
		{"abc", "", "replicas=5", "<nil>"},
		{"abcd", "", "replicas=4", "<nil>"},
		{"aaabc", "", "replicas=5", "loss of that zone"},
		{"aab", "", "sites=a,b replicas=4", "zone b has 1"},
		{"AabB", "", "sites=a,b replicas=4", "<nil>"},
		{"aabb", "sites=a,b", "sites=- replicas=3", "<nil>"},
		{"aab", setting.KeyPendingSites + "=a,b", "replicas=5", "set sites to - first"},
		{"aabbc", "sites=a,b", "placement.leader_zones=c", "gets no replicas"},
		{"aabbc", "placement.leader_zones=c", "sites=a,b", "gets no replicas"},
		{"bb", "sites=a,b placement.leader_zones=a", "sites=-", "<nil>"},
	} {
		v, _ := bootstrapped(c.zones)
		v.Settings = pairs(c.stored)
		if err := CheckLayout(v, pairs(c.change)); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestPendingSitesWaitForEveryNode(t *testing.T) {
	v, _ := bootstrapped("aabb")
	v.Settings = map[string]string{setting.KeyPendingSites: "a,b"}
	if err := CheckPendingSites(v); err != nil {
		t.Errorf("all nodes have started: %v", err)
	}
	v.Nodes["n1"].Up, v.Nodes["n1"].Incarnation = false, 0
	if CheckPendingSites(v) == nil {
		t.Error("the sites take effect before n1 has started")
	}
}

func TestInitialInSites(t *testing.T) {
	for zones, shards := range map[string]int{"aabb": 8, "aaaaabb": 8, "cabcabab": 8, "aaabc": 0} {
		v, nodes := bootstrapped(zones)
		v.Settings = map[string]string{setting.KeySites: "a,b"}
		placed := InitialInSites(nodes, 8, "a,b")
		if len(placed) != shards {
			t.Errorf("%s: placed %d shards, want %d", zones, len(placed), shards)
		}
		for _, replicas := range placed {
			if len(replicas) != 4 || !(&Placer{View: v}).inBothSites(replicas) {
				t.Errorf("%s: a shard is on %v", zones, replicas)
			}
		}
	}
}
