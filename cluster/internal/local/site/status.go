package site

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
)

// Layout is what a node's view of the control group says of the sites.
type Layout struct {
	// Stores has the store nodes of each site.
	Stores  map[string][]string
	Witness string
	// Manual is set if failover.auto is off.
	Manual bool
	// LinkDown reports whether two nodes cannot reach each other. It may be nil.
	LinkDown func(a, b string) bool
}

// Status describes the sites. It adds the voters of the Raft configurations to the layout, which may be old.
func (s *Survey) Status(l Layout) view.SiteStatus {
	out := view.SiteStatus{Groups: int(s.groups()), Sites: []view.Site{}, Witness: l.Witness}
	_, votes := s.Config(0).Voter(l.Witness)
	out.Automatic = votes && s.Reports[l.Witness].Witness && !l.Manual
	stores, unprotected := map[string][]string{}, 0
	maps.Copy(stores, l.Stores)
	for group := range s.groups() {
		c := s.Config(group)
		for _, v := range c {
			if v.Site != "" && !slices.Contains(stores[v.Site], v.ID) {
				stores[v.Site] = append(slices.Clip(stores[v.Site]), v.ID)
			}
		}
		if !c.Protected(s.history(group)) && (group != 0 || !votes || len(c) <= 2*quorum.PerSite) {
			unprotected++
		}
	}
	for _, name := range slices.Sorted(maps.Keys(stores)) {
		out.Sites = append(out.Sites, s.describe(name, stores[name]))
	}
	out.State, out.Detail = s.state(&out, unprotected)
	if out.State == view.SitesProtected && l.LinkDown != nil {
		(&Survey{Reports: s.Reports, Control: s.Control, linkDown: l.LinkDown}).checkLinks(&out)
	}
	return out
}

// checkLinks corrects the state protected if the nodes respond to this one, but not to each other. Other states
// ignore the links, so that an outdated measurement cannot prevent a promotion that is needed.
func (s *Survey) checkLinks(st *view.SiteStatus) {
	if lost := len(s.WithoutQuorum()); lost > 0 {
		st.State = view.SitesNoQuorum
		st.Detail = fmt.Sprintf("%d of %d groups have no quorum, because links between their voters are down: "+
			"run flotilla site status in each site", lost, st.Groups)
		return
	}
	for i := range st.Sites {
		if one := &st.Sites[i]; s.Prove(one.Name) != nil {
			one.Promotable, one.Reason = false, "a link between the voters that it needs is down (see flotilla cluster health)"
			st.State, st.Detail = view.SitesDegraded, fmt.Sprintf("site %s cannot be promoted: %s", one.Name, one.Reason)
		}
	}
}

func (s *Survey) describe(name string, stores []string) view.Site {
	out := view.Site{Name: name, Nodes: s.responding(name), Unreachable: []string{}, Promotable: true}
	for _, id := range slices.Sorted(slices.Values(stores)) {
		if _, ok := s.Reports[id]; !ok {
			out.Unreachable = append(out.Unreachable, id)
		}
	}
	for group := range s.groups() {
		voters := slices.DeleteFunc(slices.Clone(s.Config(group)), func(v quorum.Voter) bool { return !slices.Contains(stores, v.ID) })
		if len(voters) >= quorum.PerSite {
			out.Groups++
		}
	}
	if err := s.Prove(name); err != nil {
		out.Promotable, out.Reason = false, err.Error()
	}
	return out
}

func (s *Survey) state(st *view.SiteStatus, unprotected int) (state, detail string) {
	if len(st.Sites) == 0 {
		return view.SitesOff, "the setting sites is empty"
	}
	if lost := len(s.WithoutQuorum()); lost > 0 {
		return view.SitesNoQuorum, fmt.Sprintf("%d of %d groups have no quorum: %s", lost, st.Groups, remedy(st))
	}
	weak := slices.MinFunc(st.Sites, func(a, b view.Site) int {
		return cmp.Or(cmp.Compare(a.Groups, b.Groups), cmp.Compare(len(a.Nodes), len(b.Nodes)))
	})
	switch stuck := slices.IndexFunc(st.Sites, func(s view.Site) bool { return !s.Promotable }); {
	case unprotected > 0 && len(weak.Nodes) < quorum.PerSite:
		return view.SitesAlone, fmt.Sprintf("site %s cannot take over; it catches up by itself when two of its store nodes respond", weak.Name)
	case unprotected > 0:
		return view.SitesCatchingUp, fmt.Sprintf("%d of %d groups cannot lose a site yet", unprotected, st.Groups)
	case stuck >= 0 && st.Witness != "" && !s.Reports[st.Witness].Witness:
		return view.SitesDegraded, fmt.Sprintf("witness %s does not respond, and a promotion needs it: start it, or remove it", st.Witness)
	case stuck >= 0:
		return view.SitesDegraded, fmt.Sprintf("site %s cannot be promoted: %s", st.Sites[stuck].Name, st.Sites[stuck].Reason)
	}
	return view.SitesProtected, "every acknowledged message is on disk in both sites, and either can be promoted"
}

func remedy(st *view.SiteStatus) string {
	switch able := slices.IndexFunc(st.Sites, func(s view.Site) bool { return s.Promotable }); {
	case able < 0:
		return "no site can be promoted from here; ask the other site whether it serves, or start the nodes that are down"
	case st.Automatic:
		return "the site that the witness follows continues by itself"
	default:
		return "if the other site was not and will not be promoted, run flotilla site promote " + st.Sites[able].Name
	}
}
