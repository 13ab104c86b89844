package fitness

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

const (
	// confirmAfter and confirmSamples are how long and how often a symptom must be seen before it counts.
	confirmAfter   = 2 * time.Second
	confirmSamples = 4
	// Each sample keeps its episode open for sampleCredit more, up to maxCredit. An episode therefore lasts while
	// more than one sample in six is bad, and spans the good phases of a flapping link.
	sampleCredit = 5 * Interval
	maxCredit    = 5 * time.Second
	// settleTime lets a node that was absent dial its links and catch up before it is judged.
	settleTime = 4 * time.Second
)

// subject identifies an episode. A slow disk that stalls continues its episode. A slow link that breaks starts
// another one, so that the time in which it was only slow does not count towards a disconnect.
type subject struct {
	cause      Cause
	node, peer string
}

func (s *Symptom) subject() subject {
	if s.Cause == DiskSlow {
		return subject{DiskStalled, s.Node, s.Peer}
	}
	return subject{s.Cause, s.Node, s.Peer}
}

// episode is a symptom that keeps being seen.
type episode struct {
	Symptom
	first, last time.Duration // on the clock of State
	samples     int
	credit      time.Duration
}

// isSpace reports whether the cause is free space, which is no noisy measurement and needs no confirmation.
func (c Cause) isSpace() bool { return c == DiskShort || c == DiskLow }

// isOutage reports whether the cause stops clients instead of slowing them down.
func (c Cause) isOutage() bool { return c == LinkDown || c == DiskStalled || c == DiskLow }

func (e *episode) confirmed() bool {
	return e.Cause.isSpace() || e.certain || e.last-e.first >= confirmAfter && e.samples >= confirmSamples
}

// verdict disconnects clients only after the time that a dead node would have.
func (e *episode) verdict(lostAfter time.Duration) Verdict {
	v := Verdict{Level: e.remedy, Cause: e.Cause, Detail: e.Detail}
	if e.last-e.first < lostAfter {
		v.Level = min(v.Level, NotReady)
	}
	return v
}

// observe replaces the maps of s by those that follow from the reports.
func (s *State) observe(c *Cluster) {
	present := make(map[string]time.Duration, len(c.Reports))
	for id := range c.Reports {
		present[id] = cmp.Or(s.present[id], s.clock)
	}
	settled := func(id string) bool { return id == "" || present[id] != 0 && s.clock-present[id] >= settleTime }
	episodes := map[subject]episode{}
	for _, symptom := range c.symptoms() {
		k := symptom.subject()
		if seen, ok := episodes[k]; ok && seen.remedy >= symptom.remedy {
			continue
		}
		if symptom.Cause.isSpace() || settled(k.node) && settled(k.peer) {
			e := s.episodes[k].with(symptom, s.clock)
			if slow, ok := s.episodes[subject{LinkSlow, k.node, k.peer}]; ok && k.cause == LinkDown && e.samples == 1 {
				e.first = max(slow.first, s.clock-silentLink) // the silence began as a delay
			}
			episodes[k] = e
		}
	}
	for k, e := range s.episodes {
		if _, seen := episodes[k]; !seen && e.credit > 0 && !k.cause.isSpace() && settled(k.node) && settled(k.peer) {
			e.credit -= Interval
			episodes[k] = e
		}
	}
	s.present, s.episodes = present, episodes
}

// with adds a sample. A fault that all nodes had starts anew on the node that is the last to recover.
func (e episode) with(s Symptom, now time.Duration) episode {
	if e.samples == 0 || e.remedy == Fit && s.remedy != Fit {
		e = episode{first: now}
	}
	s.newcomer = cmp.Or(s.newcomer, e.newcomer) // the episode outlasts the first reply
	e.Symptom, e.last, e.samples, e.credit = s, now, e.samples+1, min(e.credit+sampleCredit, maxCredit)
	return e
}

// sortedEpisodes returns the episodes in the same order on every node. A link that is down is not also slow.
func (s *State) sortedEpisodes() []episode {
	episodes := maps.Clone(s.episodes)
	for k, e := range s.episodes {
		if k.cause == LinkDown && e.confirmed() {
			delete(episodes, subject{LinkSlow, k.node, k.peer})
		}
	}
	return slices.SortedFunc(maps.Values(episodes), func(a, b episode) int {
		return cmp.Or(cmp.Compare(b.remedy, a.remedy), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Peer, b.Peer), cmp.Compare(a.Cause, b.Cause))
	})
}
