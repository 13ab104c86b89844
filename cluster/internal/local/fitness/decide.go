package fitness

import "time"

const (
	// holdTime is how long a verdict outlasts its symptom. It doubles with each relapse, maxRelapses times.
	holdTime    = 5 * time.Second
	maxRelapses = 3
	// loadFactor prolongs the hold for a fault that may show only under the load that the remedy has removed.
	loadFactor = 6
	// forgiveAfter is how long a node must be fit before its next fault is no relapse.
	forgiveAfter = 2 * time.Minute
)

// State is what a node remembers between two decisions. The zero value is the state at startup.
type State struct {
	clock    time.Duration
	present  map[string]time.Duration // since when each node has reported without a gap
	episodes map[subject]episode

	blamed   time.Duration // when the symptom behind this node's verdict was last seen
	returned time.Duration // when this node last became ready again
	relapses int
	// withdrawn is set if the last verdict ended before its hold, because the cluster could not afford it.
	withdrawn bool
}

// Decide returns the next state and the decisions. Every node calls it with nearly the same reports, and acts on
// its own verdict, which it puts into its next report. elapsed is the time since the previous call.
func Decide(s State, c *Cluster, elapsed time.Duration) (State, *Result) {
	s.clock += max(1, min(elapsed, 2*Interval)) // a process that was paused has seen nothing meanwhile
	s.observe(c)
	episodes := s.sortedEpisodes()
	res := &Result{self: c.Self, Reports: c.Reports}
	for _, e := range episodes {
		if e.confirmed() {
			res.Symptoms = append(res.Symptoms, e.Symptom)
		}
	}
	if c.ReportOnly {
		res.leaders = planLeaders(c, res.Symptoms)
		return s, res
	}
	p, was := newPlan(c, episodes), c.Reports[c.Self].Verdict
	res.Own = p.verdicts[c.Self]
	switch e := p.blamed[c.Self]; {
	case e != nil && e.remedy >= res.Own.Level:
		s.blamed = e.last
	case s.clock-s.blamed < s.hold(was):
		if c.Reports[c.Self].resumedAgain() { // the plan lacks the reports that expired during the pause
			res.Own = was
		}
	case e != nil:
		res.Own = e.verdict(c.LostAfter)
	default:
		res.Own = Verdict{}
	}
	s.countRelapse(was, res.Own.Level >= NotReady)
	return s, res
}

func (s *State) hold(v Verdict) time.Duration {
	switch {
	case v.Cause.isSpace():
		return 0 // its thresholds have a hysteresis
	case v.Level == OutOfService && v.Cause != LinkDown && v.Cause != DiskStalled:
		return loadFactor * holdTime << s.relapses
	}
	return holdTime << s.relapses
}

func (s *State) countRelapse(was Verdict, unfit bool) {
	switch wasUnfit := was.Level >= NotReady; {
	case wasUnfit == unfit:
	case wasUnfit:
		s.returned, s.withdrawn = s.clock, s.clock-s.blamed < s.hold(was)
	case s.returned != 0 && s.clock-s.returned < forgiveAfter:
		if !s.withdrawn {
			s.relapses = min(s.relapses+1, maxRelapses)
		}
	default:
		s.relapses = 0
	}
}
