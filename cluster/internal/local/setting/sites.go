package setting

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const (
	// KeySites names the two zones that every commit must reach.
	KeySites = "sites"
	// KeyPromotions is the internal record of the promotions that apply to the shards.
	KeyPromotions = "sites.promotions"
	// KeyPendingSites holds the sites of the configuration file from the bootstrap until the cluster can use them.
	KeyPendingSites = FormedPrefix + "pending_sites"
	// childSitesPrefix is followed by the group of a split. The value has the sites with which it is bootstrapped.
	childSitesPrefix = FormedPrefix + "child_sites."

	// SiteReplicas is the value of replicas in a cluster with sites.
	SiteReplicas = 2 * quorum.PerSite

	noSites = "-"
)

// Sites returns the two sites in lower case, or nil if the cluster has none.
func Sites(v *state.ControlView) []string {
	if a, b, ok := strings.Cut(v.Settings[KeySites], ","); ok {
		return []string{a, b}
	}
	return nil
}

// ConfiguredSites returns the stored form of the sites in a node's configuration, or "" for none.
func ConfiguredSites(c *local.Config) string {
	if sites, err := parseSites(c.Settings.Sites); err == nil && sites != noSites { // Config.Validate reports errors
		return sites
	}
	return ""
}

// SiteName returns the name that a zone has as a site.
func SiteName(zone string) string { return strings.ToLower(strings.TrimSpace(zone)) }

// SiteOf returns the site of a node, or "" if it is in neither.
func SiteOf(v *state.ControlView, node string) string {
	if rec := v.Nodes[node]; rec != nil && slices.Contains(Sites(v), SiteName(rec.Zone)) {
		return SiteName(rec.Zone)
	}
	return ""
}

// Promotions returns the promotions that apply to the shards.
func Promotions(v *state.ControlView) quorum.History {
	h, _ := quorum.ParseHistory(v.Settings[KeyPromotions]) // the control leader wrote it, and an empty history is safe
	return h
}

// AppendChildSites appends the command that fixes the sites of the first voters of a split's new group, so that a
// promotion applies to that group even before it has elected a leader. It must be committed with the group's placement.
func AppendChildSites(cmd []byte, v *state.ControlView, group uint32, nodes []string) []byte {
	var plain, labeled quorum.Config
	for _, id := range nodes {
		labeled = append(labeled, plain.Label(id, SiteOf(v, id), Promotions(v)))
		plain = append(plain, quorum.Voter{ID: id})
	}
	key := fmt.Sprint(childSitesPrefix, group)
	if !labeled.Balanced() || plain.CheckChange(labeled) != nil {
		if labeled = nil; v.Settings[key] == "" { // otherwise a refused plan has left a record
			return cmd
		}
	}
	value, _ := json.Marshal(labeled) // it has only strings and numbers
	return command.AppendSet(cmd, &command.Set{Setting: command.Setting{Key: key, Value: string(value)}})
}

// ChildSites returns what AppendChildSites has recorded for a group and its present placement, or nil.
func ChildSites(v *state.ControlView, group uint32) (voters quorum.Config) {
	if json.Unmarshal([]byte(v.Settings[fmt.Sprint(childSitesPrefix, group)]), &voters) != nil ||
		!slices.EqualFunc(voters, v.Placement[group], func(o quorum.Voter, id string) bool { return o.ID == id }) {
		return nil
	}
	return voters
}

func parseSites(s string) (string, error) {
	if strings.TrimSpace(s) == "" { // an unset shell variable must not turn the protection off
		return "", errors.New("name two zones, or use - for none")
	}
	names, err := local.ParseSites(s)
	if names == nil {
		return noSites, err
	}
	return strings.Join(names, ","), nil
}
