package clustertest

import (
	"github.com/flotilla-mqtt/flotilla/cluster/internal/control"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// Agreement is the list of initial members in node.json, for tests that prepare a data directory.
type Agreement = form.Agreement

// Member is an entry of an Agreement.
type Member = form.Member

// ForgetAfter is the time after which the control leader forgets an ephemeral gateway that is gone.
const ForgetAfter = control.ForgetAfter

// Promotions returns the promotions of sites that apply to the shards.
func Promotions(v *state.ControlView) quorum.History { return setting.Promotions(v) }

// SiteOf returns the site of a node, or "" if it is in neither.
func SiteOf(v *state.ControlView, node string) string { return setting.SiteOf(v, node) }

// InSite returns those of the nodes that are in a site.
func InSite(v *state.ControlView, nodes []string, site string) []string {
	return placement.InSite(v, nodes, site)
}
