package site

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
)

// Report is what a node says of itself. After a restart without a quorum, its view of the control group may be old,
// so only Replicas and Site are certain.
type Report struct {
	Site    string `json:"site"`
	Witness bool   `json:"witness,omitempty"`
	Store   bool   `json:"store,omitempty"`
	Shards  uint32 `json:"shards"`
	// Promotions are those of the shards, as a quorum.History.
	Promotions string                    `json:"promotions,omitempty"`
	Replicas   map[uint32]quorum.Replica `json:"replicas"`
}

// Survey holds the reports of the nodes that have responded.
type Survey struct {
	Reports map[string]Report
	// Control has the promotions of the control group. Nodes that can connect agree on them.
	Control quorum.History

	linkDown func(a, b string) bool // nil assumes that the nodes reach each other
}

// groups returns the number of groups. The child of a split counts once it uses sites and has had a leader, because it
// may serve from then on.
func (s *Survey) groups() uint32 {
	var shards uint32
	for _, r := range s.Reports {
		shards = max(shards, r.Shards)
		for id, replica := range r.Replicas {
			if replica.Config.UsesSites() && replica.LastIndex > 1 {
				shards = max(shards, id)
			}
		}
	}
	return shards + 1
}

func (s *Survey) replicas(group uint32) map[string]quorum.Replica {
	out := map[string]quorum.Replica{}
	for id, r := range s.Reports {
		if replica, ok := r.Replicas[group]; ok {
			out[id] = replica
		}
	}
	return out
}

// Config returns the configuration in the most recent log of a group.
func (s *Survey) Config(group uint32) quorum.Config {
	var newest quorum.Replica
	for _, r := range s.replicas(group) {
		if r.Compare(newest) > 0 {
			newest = r
		}
	}
	return newest.Config
}

func (s *Survey) history(group uint32) (newest quorum.History) {
	if group == 0 {
		return s.Control
	}
	for _, r := range s.Reports {
		if h, err := quorum.ParseHistory(r.Promotions); err == nil && h.Next() > newest.Next() {
			newest = h
		}
	}
	return newest
}

// Of returns the part of the survey that remains when only one site and the witness are left.
func (s *Survey) Of(site string) *Survey {
	reports := maps.Clone(s.Reports)
	maps.DeleteFunc(reports, func(_ string, r Report) bool { return r.Site != site && !r.Witness })
	return &Survey{Reports: reports, Control: s.Control, linkDown: s.linkDown}
}

// canElect reports whether a replica of a group can get the votes of a quorum. A candidate in a promoted site asks
// only that site.
func (s *Survey) canElect(group uint32, h quorum.History) bool {
	replicas := s.replicas(group)
	for candidate, own := range replicas {
		reached := map[string]quorum.Replica{candidate: own}
		promoted := func(id string) bool {
			v, _ := own.Config.Voter(id)
			return v.Site != "" && v.Site == own.Config.Promoted(h)
		}
		for id, r := range replicas {
			asked := id != candidate && (promoted(id) || !promoted(candidate))
			if asked && (s.linkDown == nil || !s.linkDown(candidate, id)) {
				r.Config = nil // it votes, but is no candidate
				reached[id] = r
			}
		}
		if quorum.CanElect(reached, h) {
			return true
		}
	}
	return false
}

// WithoutQuorum returns the groups in which the nodes cannot elect a leader.
func (s *Survey) WithoutQuorum() (groups []uint32) {
	for group := range s.groups() {
		if !s.canElect(group, s.history(group)) {
			groups = append(groups, group)
		}
	}
	return groups
}

// Prove returns nil if a promotion lets the site elect a leader in every group. Otherwise it says why not.
func (s *Survey) Prove(site string) error {
	own, groups := s.Of(site), s.groups()
	shards := s.history(1)
	epoch := shards.Next()
	// After a restart, the reports can lack a committed promotion. If a shard has entered a later epoch with only
	// this site's voters, the prediction assumes that it was this site's. Elections use the committed history.
	var promotedBefore uint64
	for group := uint32(1); group < groups; group++ {
		c := own.Config(group)
		epoch = max(epoch, c.Epoch())
		if c.In(site) == len(c) {
			promotedBefore = max(promotedBefore, c.Epoch())
		}
	}
	for group := range groups {
		h := shards.With(site, epoch)
		if current := own.Config(group).Epoch(); group == 0 {
			h = s.Control.With(site, current)
		} else if current < promotedBefore {
			h = shards.With(site, current)
		}
		if !own.canElect(group, h) {
			return own.obstacle(site, group, h)
		}
	}
	return nil
}

// obstacle says why a site cannot elect a leader of a group.
func (s *Survey) obstacle(site string, group uint32, h quorum.History) error {
	c := s.Config(group)
	var silent []string
	for _, v := range c {
		if _, ok := s.Reports[v.ID].Replicas[group]; !ok && (v.Site == site || !c.UsesSites()) {
			silent = append(silent, v.ID)
		}
	}
	slices.Sort(silent)
	names := strings.Join(silent, ", ")
	switch {
	case len(s.responding(site)) == 0:
		return errors.New("none of its store nodes responds")
	case len(c) == 0:
		return fmt.Errorf("none of its nodes that respond has a replica of group %d", group)
	case !c.UsesSites():
		return fmt.Errorf("group %d may have committed entries that only %s have", group, names)
	case len(silent) > 0:
		return fmt.Errorf("%s did not respond, and may have the site's only copy of committed entries of group %d", names, group)
	case c.In(site) == 1:
		return fmt.Errorf("it has only one voter in group %d", group)
	case c.Promoted(h) != site:
		return fmt.Errorf("it has not caught up with group %d, which commits without it", group)
	}
	return fmt.Errorf("a replica of group %d is still being copied", group)
}

// responding returns the store nodes of a site that have responded.
func (s *Survey) responding(site string) []string {
	nodes := []string{}
	for _, id := range slices.Sorted(maps.Keys(s.Reports)) {
		if r := s.Reports[id]; r.Site == site && r.Store {
			nodes = append(nodes, id)
		}
	}
	return nodes
}
