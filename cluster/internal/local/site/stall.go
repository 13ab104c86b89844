package site

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// WithStalls corrects a status for the nodes whose disks are stalled. They respond, but can neither vote nor commit.
func (s *Survey) WithStalls(st view.SiteStatus, stalled func(node string) bool) view.SiteStatus {
	working := &Survey{Reports: maps.Clone(s.Reports), Control: s.Control}
	var nodes []string
	for _, id := range slices.Sorted(maps.Keys(s.Reports)) {
		if stalled(id) {
			nodes = append(nodes, id)
			delete(working.Reports, id)
		}
	}
	if len(nodes) == 0 || st.State == view.SitesOff || st.State == view.SitesConflict {
		return st
	}
	cause := "disk writes are stalled on " + strings.Join(nodes, ", ")
	st.Sites = slices.Clone(st.Sites)
	for i := range st.Sites {
		if one := &st.Sites[i]; one.Promotable && !s.promoted(one.Name) && working.Prove(one.Name) != nil {
			one.Promotable, one.Reason = false, cause
			if st.State == view.SitesProtected {
				st.State, st.Detail = view.SitesDegraded, fmt.Sprintf("site %s cannot be promoted", one.Name)
			}
		}
	}
	switch blocked := len(working.WithoutQuorum()) > 0; {
	case len(s.WithoutQuorum()) > 0:
		st.State, st.Detail = s.state(&st, 0) // its remedy depends on which site is promotable
	case blocked && st.State == view.SitesAlone: // this state keeps clients from promoting the other site
		st.Detail = "only one site has all messages, and it cannot commit"
	case blocked:
		st.State, st.Detail = view.SitesNoQuorum, "some groups have no quorum: "+working.stallRemedy(&st)
	}
	st.Detail = cause + "; " + st.Detail
	return st
}

// promoted reports whether the control group has begun or finished the promotion of a site. Repeating it must not be
// refused, because the operator could then promote the other site too.
func (s *Survey) promoted(site string) bool {
	c := s.Of(site).Config(0)
	return c.Promoted(s.Control) == site || c.In(site) == len(c)
}

// stallRemedy needs a survey of only the nodes whose disks work.
func (s *Survey) stallRemedy(st *view.SiteStatus) string {
	able := slices.IndexFunc(st.Sites, func(one view.Site) bool { return one.Promotable && s.Prove(one.Name) == nil })
	stuck := slices.IndexFunc(st.Sites, func(one view.Site) bool { return !one.Promotable })
	switch {
	case able < 0 || stuck < 0:
		return "repair the storage"
	case st.Automatic:
		return remedy(st)
	default:
		return fmt.Sprintf("repair the storage, or stop the nodes of site %s and then run flotilla site promote %s",
			st.Sites[stuck].Name, st.Sites[able].Name)
	}
}
