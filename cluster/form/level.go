package form

import "slices"

// withoutLevels returns an answer for a node that has not stated its own feature level. Such a node runs 0.5.0
// or an earlier release, which would drop the levels and then reject the proof.
func (h *Hello) withoutLevels() Hello {
	out := *h
	out.Self.FeatureLevel = 0
	if h.Agreed != nil {
		out.Agreed = h.Agreed.clone()
		for i := range out.Agreed.Members {
			out.Agreed.Members[i].FeatureLevel = 0
		}
	}
	return out
}

// withLevelOf returns the list with the level of a member, which a list from an older node lacks.
func (a *Agreement) withLevelOf(m *Member) *Agreement {
	out := a.clone()
	for i := range out.Members {
		if out.Members[i].ID == m.ID {
			out.Members[i].FeatureLevel = m.FeatureLevel
		}
	}
	return out
}

func (a *Agreement) clone() *Agreement {
	out := *a
	out.Members = slices.Clone(a.Members)
	return &out
}

// StatedLevel reports whether this node is an initial member that stated its feature level at the bootstrap.
func (id *Identity) StatedLevel() bool {
	return id.Agreed != nil &&
		slices.ContainsFunc(id.Agreed.Members, func(m Member) bool { return m.ID == id.NodeID && m.FeatureLevel > 0 })
}
