package control

import (
	"fmt"
	"slices"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
)

// guardSites refuses a removal that would leave a shard with a single replica in a site. It warns if a site that is
// away could no longer return, or if the last witness leaves.
func guardSites(p *placement.Placer, id, with string) (warnings []string, err error) {
	v, name := p.View, setting.SiteOf(p.View, id)
	if id == placement.Witness(v) && placement.Witness(whileRemoving(v, id)) == "" {
		return []string{"without a witness, the loss of a site stops the cluster until you run flotilla site promote"}, nil
	}
	if name == "" {
		return nil, nil
	}
	if with != "" && setting.SiteOf(v, with) != name {
		return nil, view.Refuse(view.CodeInvalid, "node %s cannot take over: it must be in site %s, like node %s", with, name, id)
	}
	others := map[string]bool{}
	for other := range v.Nodes {
		if other != id && setting.SiteOf(v, other) == name && !p.Removed(other) {
			others[other] = true
		}
	}
	for _, nodes := range v.Placement {
		holds := func(other string) bool { return slices.Contains(nodes, other) || p.Hosts(other) && !p.Full[other] }
		if slices.Contains(nodes, id) && countNodes(others, holds) < quorum.PerSite {
			return nil, view.Refuse(view.CodeQuorumAtRisk, "site %s needs two store nodes that are ready: "+
				"add a store node in zone %s (flotilla start --join) before you remove %s", name, name, id)
		}
	}
	isStore := func(node string) bool { return placement.HasRole(v.Nodes[node].Roles, local.RoleStore) }
	if isStore(id) && countNodes(others, isStore) < quorum.PerSite {
		warnings = append(warnings, fmt.Sprintf("the cluster is not protected until site %s has two store nodes again", name))
	}
	return warnings, nil
}
