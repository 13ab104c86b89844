package fitness

import (
	"fmt"
	"time"
)

// A node freezes repeatedly if its timer was longPause late for manyPauses times within pauseWindow.
const (
	longPause   = time.Second
	manyPauses  = 3
	pauseWindow = 30 * time.Second
)

// Pauses has the ages of the recent pauses of a process, the oldest first. A pause gives only one late sample,
// however long it is, so pauses alone would never form an episode.
type Pauses []time.Duration

// After returns the pauses after one more round. If the node's own work has caused a pause, the count starts again.
func (p Pauses) After(elapsed time.Duration, working bool) (next Pauses) {
	for _, age := range p {
		if age+elapsed < pauseWindow {
			next = append(next, age+elapsed)
		}
	}
	switch {
	case elapsed-Interval < longPause:
		return next
	case working:
		return Pauses{0}
	}
	return append(next, 0)
}

// pauseSymptoms disconnects nobody, because the node serves its clients between the pauses.
func (c *Cluster) pauseSymptoms(r *Report) []Symptom {
	if r.Pauses < manyPauses || !c.othersSuffice(r.Node, func(o *Report) bool { return o.Pauses == 0 }) {
		return nil
	}
	return []Symptom{{Cause: CPUStarved, Node: r.Node, remedy: NotReady,
		Detail: fmt.Sprintf("the process of %s has frozen %d times in the last %v", r.Node, r.Pauses, pauseWindow)}}
}

// resumedAgain reports whether one of a node's repeated pauses has just ended.
func (r *Report) resumedAgain() bool { return r.Pauses >= manyPauses && r.Scheduling.Now >= longPause }
