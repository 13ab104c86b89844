package placement

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// This file checks the settings replicas, sites and placement.leader_zones against the cluster's nodes.

// PreferredLeader reports whether a node is in service in one of placement.leader_zones.
func PreferredLeader(v *state.ControlView, id string) bool {
	rec := v.Nodes[id]
	return isStore(v, id) && rec.State == command.NodeReady && slices.Contains(setting.LeaderZones(v), setting.SiteName(rec.Zone))
}

// CheckLayout returns why settings cannot change now, or nil. changes has the new stored values by key.
func CheckLayout(v *state.ControlView, changes map[string]string) error {
	after := *v
	after.Settings = map[string]string{}
	maps.Copy(after.Settings, v.Settings)
	maps.Copy(after.Settings, changes)
	if changes[setting.KeySites] != "" {
		if err := checkSites(v, &after); err != nil {
			return err
		}
	}
	if n, err := strconv.ParseUint(changes[setting.KeyReplicas], 10, 32); err == nil {
		after.Replicas = uint32(n)
		if err := checkReplicas(v, &after); err != nil {
			return err
		}
	}
	if changes[setting.KeyLeaderZones] != "" || changes[setting.KeySites] != "" && setting.Sites(&after) != nil {
		return checkLeaderZones(&after)
	}
	return nil
}

// CheckPendingSites returns why the sites of the bootstrap cannot take effect yet. It returns nil if none are pending.
func CheckPendingSites(v *state.ControlView) error {
	sites := v.Settings[setting.KeyPendingSites]
	if sites == "" {
		return nil
	}
	started := true // a site that is still starting must not be taken for a lost one
	for _, n := range v.Nodes {
		started = started && (n.State != command.NodeReady || n.Up || n.Incarnation != 0)
	}
	if !started {
		return errors.New("not every node has started")
	}
	return CheckLayout(v, map[string]string{setting.KeySites: sites})
}

// readyStores returns the nodes that may get new replicas.
func readyStores(v *state.ControlView) []string {
	p := &Placer{View: v}
	return slices.DeleteFunc(slices.Collect(maps.Keys(v.Nodes)), func(id string) bool { return !p.Hosts(id) })
}

func checkSites(v, after *state.ControlView) error {
	if setting.Sites(v) != nil && setting.Sites(after) != nil {
		return fmt.Errorf("sites is %s, and cannot change to another pair directly: set it to - first", v.Settings[setting.KeySites])
	}
	if v.Split != nil {
		return fmt.Errorf("sites cannot change while a split creates shard %d: wait for the split, or cancel it", v.Split.Child)
	}
	for _, site := range setting.Sites(after) {
		if n := len(InSite(after, readyStores(after), site)); n < quorum.PerSite {
			return fmt.Errorf("sites needs %d ready store nodes in each zone, and zone %s has %d: start nodes with --zone %s",
				quorum.PerSite, site, n, site)
		}
	}
	return nil
}

// checkReplicas accepts more replicas than there are nodes, as the bootstrap does. The shards grow as nodes join.
func checkReplicas(v, after *state.ControlView) error {
	n := int(after.Replicas)
	switch {
	case setting.Sites(after) != nil && n == setting.SiteReplicas:
		return nil
	case setting.Sites(after) != nil, after.Settings[setting.KeyPendingSites] != "":
		return fmt.Errorf("replicas cannot be %d, because sites sets it to %d: set sites to - first", n, setting.SiteReplicas)
	case n < minTolerantVoters:
		return fmt.Errorf("replicas cannot change to %d, because the loss of one node would stop a shard: use %d or more", n, minTolerantVoters)
	}
	planned := maps.Clone(v.Placement)
	for _, m := range (&Placer{View: after}).Plan() {
		planned[m.Shard] = m.Replicas
	}
	for _, shard := range slices.Sorted(maps.Keys(planned)) {
		if SurvivesZoneLoss(v, v.Placement[shard]) && !SurvivesZoneLoss(v, planned[shard]) {
			return fmt.Errorf("with %d replicas, one zone would hold at least half of shard %d, which would no longer survive "+
				"the loss of that zone: choose another number, or start store nodes in the other zones", n, shard)
		}
	}
	return nil
}

func checkLeaderZones(v *state.ControlView) error {
	stores, _ := eligible(v)
	for _, zone := range setting.LeaderZones(v) {
		if !slices.ContainsFunc(stores, func(id string) bool { return SameZone(v.Nodes[id].Zone, zone) }) {
			return fmt.Errorf("placement.leader_zones names zone %q, which has no store node: see flotilla node ls -o wide", zone)
		}
		if sites := setting.Sites(v); sites != nil && !slices.Contains(sites, zone) {
			return fmt.Errorf("placement.leader_zones names zone %q, which gets no replicas while sites is %s", zone, v.Settings[setting.KeySites])
		}
	}
	return nil
}
