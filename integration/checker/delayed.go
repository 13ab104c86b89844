package checker

import "slices"

// checkDelayed is I46. In addition, I42 counts the copies of a delayed message in each stream.
func (s *streamIndex) checkDelayed() {
	for _, e := range s.byKind[Produced] {
		if e.Stream.Delay == 0 {
			continue
		}
		m := s.messages[e.message()]
		released, cancels := m.all(Released, ""), m.all(Cancelled, "")
		for _, d := range slices.Concat(released, m.all(Replayed, "")) {
			if d.T < m.dueAt() && !s.clockJumped(m.T, d.T) {
				s.r.add("I46", "a delayed message was published early", e, d)
				break
			}
			inEffect := func(c *Event) bool { return s.final(c) || c.acked() && s.era(c.T) == s.era(d.T) }
			// A cancel removes one copy, and cannot affect what an earlier cluster has published.
			if i := slices.IndexFunc(cancels, inEffect); i >= 0 && m.copies(false) == 1 && s.era(cancels[i].T) <= s.era(d.T) {
				s.r.add("I46", "a cancelled message was published", e, cancels[i], d)
				break
			}
		}
		for i := 1; i < len(released); i++ {
			if a, b := released[i-1], released[i]; m.QoS == 2 && s.era(a.T) == s.era(b.T) {
				s.r.add("I46", "a delayed QoS 2 message arrived twice", e, a, b)
			}
		}
		switch {
		case len(released) > 0:
			s.r.Streams.Delayed++
		case slices.ContainsFunc(cancels, (*Event).acked):
			s.r.Streams.Cancelled++
		case len(cancels) == 0 && s.final(e):
			s.r.add("I46", "an acknowledged delayed message never arrived", e)
		}
	}
}
