package quorum

import (
	"errors"
	"slices"
)

// PerSite is the number of voters that a site needs in a group to be promoted.
const PerSite = 2

// Voter is a voting member of a group.
type Voter struct {
	ID string `json:"id"`
	// Site is empty in a group that does not use sites.
	Site string `json:"site,omitempty"`
	// Epoch is the number of the next promotion at the time when the voter got its site.
	Epoch uint64 `json:"epoch,omitempty"`
}

// Config lists the voters of one Raft configuration. Its methods never modify it.
type Config []Voter

// UsesSites reports whether every voter has a site. Otherwise any majority is a quorum, and nothing else is.
func (c Config) UsesSites() bool { return len(c) > 0 && c.In("") == 0 }

// Stretched reports whether the group uses sites and has voters in more than one.
func (c Config) Stretched() bool { return c.UsesSites() && c.In(c[0].Site) < len(c) }

// Balanced reports whether the group uses sites, and none of them depends on a single voter of another.
func (c Config) Balanced() bool {
	return c.UsesSites() && !slices.ContainsFunc(c, func(v Voter) bool { return c.In(v.Site) < min(PerSite, len(c)) })
}

// Protected reports whether either site could be promoted next.
func (c Config) Protected(h History) bool {
	return c.Stretched() && c.Balanced() && c.Epoch() >= h.Next()
}

// In counts the voters of a site.
func (c Config) In(site string) int {
	return c.count(func(v Voter) bool { return v.Site == site })
}

func (c Config) count(matches func(Voter) bool) (n int) {
	for _, v := range c {
		if matches(v) {
			n++
		}
	}
	return n
}

// Voter looks a node up.
func (c Config) Voter(id string) (Voter, bool) {
	for _, v := range c {
		if v.ID == id {
			return v, true
		}
	}
	return Voter{}, false
}

// Epoch is the number of the only promotion that can apply to the configuration.
func (c Config) Epoch() (epoch uint64) {
	for _, v := range c {
		epoch = max(epoch, v.Epoch)
	}
	return epoch
}

// Promoted returns the site whose voters are a quorum by themselves, or "".
func (c Config) Promoted(h History) string {
	if site := h.At(c.Epoch()); c.promotable(site) {
		return site
	}
	return ""
}

func (c Config) promotable(site string) bool { return c.Stretched() && c.In(site) >= PerSite }

// IsQuorum reports whether the voters for which has is true are a quorum. That is a majority with at least half of
// each site's voters, or all voters of the promoted site. promoted is the result of Promoted.
func (c Config) IsQuorum(promoted string, has func(id string) bool) bool {
	present := func(site string) int { return c.count(func(v Voter) bool { return v.Site == site && has(v.ID) }) }
	if promoted != "" && present(promoted) == c.In(promoted) {
		return true
	}
	if 2*c.count(func(v Voter) bool { return has(v.ID) }) <= len(c) {
		return false
	}
	return !c.UsesSites() || !slices.ContainsFunc(c, func(v Voter) bool { return 2*present(v.Site) < c.In(v.Site) })
}

// Index returns the highest log index that a quorum has stored.
func (c Config) Index(promoted string, match func(id string) uint64) (index uint64) {
	for _, v := range c {
		if m := match(v.ID); m > index && c.IsQuorum(promoted, func(id string) bool { return match(id) >= m }) {
			index = m
		}
	}
	return index
}

// Label returns the entry for a node that is to vote in a site. A stretched configuration keeps its epoch.
func (c Config) Label(id, site string, h History) Voter {
	switch {
	case site == "":
		return Voter{ID: id}
	case c.Stretched():
		return Voter{ID: id, Site: site, Epoch: c.Epoch()}
	}
	return Voter{ID: id, Site: site, Epoch: max(c.Epoch(), h.Next())}
}

// With returns the configuration with a voter added or replaced.
func (c Config) With(v Voter) Config { return append(c.Without(v.ID), v) }

// Without returns the configuration without a voter.
func (c Config) Without(id string) Config {
	return slices.DeleteFunc(slices.Clone(c), func(v Voter) bool { return v.ID == id })
}

// ErrUnsafeChange refuses a membership change.
var ErrUnsafeChange = errors.New("a quorum before this membership change need not overlap one after it")

// CheckChange verifies that each quorum of c overlaps each quorum of next, whichever site is ever promoted. Raft's
// single-server changes rely on that.
func (c Config) CheckChange(next Config) error {
	for _, before := range c.promotions() {
		for _, after := range next.promotions() {
			if before != "" && after != "" && before != after && c.Epoch() == next.Epoch() {
				continue // an epoch has one promotion
			}
			for set := range 1 << len(c) {
				in := func(id string) bool {
					i := slices.IndexFunc(c, func(v Voter) bool { return v.ID == id })
					return i >= 0 && set>>i&1 == 1
				}
				if c.IsQuorum(before, in) && next.IsQuorum(after, func(id string) bool { return !in(id) }) {
					return ErrUnsafeChange
				}
			}
		}
	}
	return nil
}

// promotions lists the possible results of Promoted.
func (c Config) promotions() []string {
	sites := []string{""}
	for _, v := range c {
		if c.promotable(v.Site) && !slices.Contains(sites, v.Site) {
			sites = append(sites, v.Site)
		}
	}
	return sites
}
