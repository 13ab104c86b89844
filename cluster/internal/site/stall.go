package site

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// WithStalls corrects a status for the nodes whose disks are stalled. They respond, but can neither vote nor commit.
// The result is only for operators: a measurement may be outdated, so it neither permits nor prevents a promotion.
func (s *Survey) WithStalls(st view.SiteStatus, stalled func(node string) bool) view.SiteStatus {
	working := &Survey{Reports: maps.Clone(s.Reports), Control: s.Control}
	var nodes []string
	for _, id := range slices.Sorted(maps.Keys(s.Reports)) {
		if stalled(id) {
			nodes = append(nodes, id)
			delete(working.Reports, id)
		}
	}
	if len(nodes) == 0 || st.State == view.SitesOff || st.State == view.SitesConflict || st.State == view.SitesNoQuorum {
		return st
	}
	cause := "disk writes are stalled on " + strings.Join(nodes, ", ")
	st.Sites = slices.Clone(st.Sites)
	for i := range st.Sites {
		if one := &st.Sites[i]; one.Promotable && working.Prove(one.Name) != nil {
			one.Promotable, one.Reason = false, cause
			if st.State == view.SitesProtected {
				st.State, st.Detail = view.SitesDegraded, fmt.Sprintf("site %s cannot be promoted: %s", one.Name, cause)
			}
		}
	}
	if len(working.WithoutQuorum()) > 0 {
		st.State, st.Detail = view.SitesNoQuorum, fmt.Sprintf("some groups have no quorum, because %s: %s", cause, stallRemedy(&st))
	}
	return st
}

func stallRemedy(st *view.SiteStatus) string {
	switch able := slices.IndexFunc(st.Sites, func(s view.Site) bool { return s.Promotable }); {
	case able < 0:
		return "repair the storage"
	case st.Automatic:
		return remedy(st)
	default:
		return "repair the storage, or stop the other site's nodes and then run flotilla site promote " + st.Sites[able].Name
	}
}
