package site

import (
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// WithHindrances corrects a status for nodes that respond, but keep their site from serving or from catching up.
// full reports whether a node's disk is below its minimum, and drained whether an operator has drained it.
func (s *Survey) WithHindrances(st view.SiteStatus, full, drained func(node string) bool) view.SiteStatus {
	for _, one := range st.Sites {
		if nodes := only(one.Nodes, drained); st.State == view.SitesCatchingUp && one.Groups < st.Groups && len(nodes) > 0 {
			st.Detail += fmt.Sprintf("; site %s does not rejoin with drained nodes: run flotilla node undrain for %s", one.Name, strings.Join(nodes, ", "))
		}
	}
	if nodes := s.fullVoters(full); st.State == view.SitesProtected && len(nodes) > 0 {
		st.State = view.SitesDegraded
		st.Detail = fmt.Sprintf("the disk of %s is below limits.disk_free_min, so its site would refuse publishes after a promotion", strings.Join(nodes, ", "))
	}
	return st
}

// fullVoters returns the voters of the shards whose disks are full. A promoted site needs both of its voters.
func (s *Survey) fullVoters(full func(node string) bool) (nodes []string) {
	for group := uint32(1); group < s.groups(); group++ {
		for _, v := range s.Config(group) {
			if full(v.ID) && !slices.Contains(nodes, v.ID) {
				nodes = append(nodes, v.ID)
			}
		}
	}
	return nodes
}

func only(nodes []string, keep func(string) bool) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(id string) bool { return !keep(id) })
}
