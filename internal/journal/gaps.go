package journal

import (
	"cmp"
	"math"
	"slices"
	"time"
)

const (
	// maxStoredGaps bounds the gaps that a journal remembers, and maxPageGaps those in a page.
	maxStoredGaps = 256
	maxPageGaps   = 64
	// joinWithin is the distance below which two gaps of records that were dropped become one.
	joinWithin = int64(2 * time.Second)
)

// alike reports whether two gaps differ only in their times and counts.
func (g *Gap) alike(other *Gap) bool {
	return g.Cause == other.Cause && g.Kinds == other.Kinds && g.Noisy == other.Noisy && g.NoJournal == other.NoJournal
}

func (g *Gap) absorb(other *Gap) {
	g.From, g.To, g.Count = min(g.From, other.From), max(g.To, other.To), g.Count+other.Count
}

// distance is the time between two gaps. It is negative if they overlap.
func (g *Gap) distance(other *Gap) int64 { return max(g.From, other.From) - min(g.To, other.To) }

// addGap adds a gap to a list that is ordered by From. If the list gets longer than limit, it joins the two
// closest gaps that are alike. The list may therefore overstate what is missing, but never understates it.
func addGap(gaps []Gap, gap Gap, limit int) []Gap {
	within := joinWithin
	switch gap.Cause {
	case GapTrimmed: // the oldest records go first, so nothing remains between two such gaps
		within = math.MaxInt64
	case GapNotRunning, GapCrash:
		within = 0
	}
	gaps = slices.DeleteFunc(gaps, func(g Gap) bool {
		joins := gap.alike(&g) && gap.distance(&g) <= within
		if joins {
			gap.absorb(&g)
		}
		return joins
	})
	at, _ := slices.BinarySearchFunc(gaps, gap.From, func(g Gap, from int64) int { return cmp.Compare(g.From, from) })
	if gaps = slices.Insert(gaps, at, gap); len(gaps) > limit {
		return joinClosest(gaps)
	}
	return gaps
}

func joinClosest(gaps []Gap) []Gap {
	first, second, closest := 0, 1, int64(math.MaxInt64)
	for i := range gaps {
		for k := i + 1; k < len(gaps); k++ {
			if gaps[i].alike(&gaps[k]) {
				if d := gaps[i].distance(&gaps[k]); d < closest {
					first, second, closest = i, k, d
				}
				break
			}
		}
	}
	gaps[first].Kinds |= gaps[second].Kinds
	gaps[first].absorb(&gaps[second])
	return slices.Delete(gaps, second, second+1)
}

// NoteGap notes that records of the period before now may be missing, although the journal lost none.
func (j *Journal) NoteGap(cause GapCause, kinds Kinds, period time.Duration) {
	now := j.now()
	j.mu.Lock()
	defer j.mu.Unlock()
	j.gaps = addGap(j.gaps, Gap{From: now - int64(period), To: now, Cause: cause, Kinds: kinds}, maxStoredGaps)
}

// knownGaps returns a copy of the journal's gaps up to now.
func (j *Journal) knownGaps() []Gap {
	j.mu.Lock()
	gaps := slices.Clone(j.gaps)
	j.mu.Unlock()
	if j.cfg.NoMessages {
		off := Gap{From: j.started, To: max(j.started, j.now()), Cause: GapDisabled, Kinds: MessageKinds}
		gaps = addGap(gaps, off, maxStoredGaps)
	}
	return gaps
}

// gapsFor returns the parts of the gaps that concern a query.
func gapsFor(q *Query, gaps []Gap) (out []Gap) {
	since, until := q.bounds()
	for _, g := range gaps {
		if g.Kinds &= cmp.Or(q.Kinds, allKinds); g.Kinds == 0 || g.To < since || g.From >= until {
			continue
		}
		g.From, g.To = max(g.From, since), min(g.To, until)
		if q.Tenant != nil {
			g.Count = 0
		}
		out = addGap(out, g, maxPageGaps)
	}
	return out
}
