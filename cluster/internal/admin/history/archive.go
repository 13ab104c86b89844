package history

import (
	"maps"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	intervalMS = int64(interval / time.Millisecond)
	// coarseMS is the step of the chart of a day. A node's copy has single samples only for the last hour.
	coarseMS = 60 * intervalMS
	// backfillMS is how far back a collector fetches the samples that it has missed.
	backfillMS = 360 * intervalMS
	// maxCopies bounds the nodes that have a copy of their own, at about 200 KiB each. The total includes the
	// other nodes too.
	maxCopies = 64
	// goneAfterMS is how long a node must have been silent before its copy makes room for another node's.
	goneAfterMS = 6 * intervalMS
)

// series has one sample for each of the latest steps. A step replaces the one that is size steps older.
type series struct {
	stepMS, size int64
	slots        map[int64]*sample
}

func newSeries(stepMS, size int64) series {
	return series{stepMS: stepMS, size: size, slots: map[int64]*sample{}}
}

// slot returns the sample of the step that contains atMS. It creates the step if necessary.
func (e *series) slot(atMS int64) *sample {
	n := atMS / e.stepMS
	s := e.slots[n%e.size]
	if s == nil || s.AtMS != n*e.stepMS {
		s = &sample{AtMS: n * e.stepMS}
		e.slots[n%e.size] = s
	}
	return s
}

// steps returns one sample for each step of a valid window that has data, oldest first.
func (e *series) steps(w window) []sample {
	out := []sample{}
	last := (w.ToMS - 1) / e.stepMS
	for n := max(w.FromMS/e.stepMS, last-e.size+1); n <= last; n++ {
		s := e.slots[n%e.size]
		if s == nil || s.AtMS != n*e.stepMS || s.AtMS < w.FromMS {
			continue
		}
		at := s.AtMS - (s.AtMS-w.FromMS)%w.StepMS
		if len(out) == 0 || out[len(out)-1].AtMS != at {
			out = append(out, sample{AtMS: at})
		}
		out[len(out)-1].extend(s)
	}
	return out
}

// nodeCopy has the samples of one node: the last hour in full, and the last day in coarse steps.
type nodeCopy struct {
	hour, day series
	lastMS    int64
}

// archive has the samples that a node has collected. It changes only during a round of collecting, so between
// rounds the collecting goroutine reads it without the lock.
type archive struct {
	mu sync.Mutex
	// Below mu:
	total   series
	copies  map[string]*nodeCopy
	cursors map[string]int64 // the time of each node's latest sample in total
	// floorMS is the cursor of nodes that have none. It is set when a damaged file may have lost cursors.
	floorMS int64
}

func newArchive() *archive {
	return &archive{
		total:  newSeries(intervalMS, int64(kept)+coarseMS/intervalMS),
		copies: map[string]*nodeCopy{}, cursors: map[string]int64{},
	}
}

// has reports whether the archive is past that sample of the node. A cursor far ahead of the sample was set
// before a clock was corrected, and does not count.
func (a *archive) has(node string, atMS int64) bool {
	cursor, ok := a.cursors[node]
	if !ok {
		cursor = a.floorMS
	}
	return atMS <= cursor && cursor-atMS <= 2*backfillMS
}

// wanted returns the window of the node's samples that the archive lacks at nowMS.
func (a *archive) wanted(node string, nowMS int64) window {
	a.mu.Lock()
	defer a.mu.Unlock()
	to := nowMS - nowMS%intervalMS
	from := max(0, to-backfillMS)
	for from < to && a.has(node, from) {
		from += intervalMS
	}
	return window{FromMS: from, ToMS: to, StepMS: intervalMS}
}

// add takes the next sample of a node. It reports false for a sample that the archive already has.
func (a *archive) add(node string, s *sample) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if s.AtMS < 0 || s.Seconds <= 0 || a.has(node, s.AtMS) {
		return false
	}
	a.cursors[node] = s.AtMS
	a.total.slot(s.AtMS).include(s)
	if c := a.copyOf(node, s.AtMS); c != nil {
		c.hour.slot(s.AtMS).extend(s)
		c.day.slot(s.AtMS).extend(s)
	}
	return true
}

// copyOf returns the copy that takes a node's sample of atMS, or nil if there is no room for one.
func (a *archive) copyOf(node string, atMS int64) *nodeCopy {
	c := a.copies[node]
	if c == nil {
		if len(a.copies) >= maxCopies && !a.evict(node, atMS) {
			return nil
		}
		c = &nodeCopy{
			hour: newSeries(intervalMS, backfillMS/intervalMS+6),
			day:  newSeries(coarseMS, int64(kept)*intervalMS/coarseMS+1),
		}
		a.copies[node] = c
	}
	c.lastMS = max(c.lastMS, atMS)
	return c
}

// evict deletes the copy of the ephemeral gateway that has been silent longest, to make room for the node. A
// gateway that still runs gives way only to a node with a permanent ID.
func (a *archive) evict(node string, atMS int64) bool {
	oldest := ""
	for id, c := range a.copies {
		if command.Ephemeral(id) && (oldest == "" || c.lastMS < a.copies[oldest].lastMS) {
			oldest = id
		}
	}
	if oldest == "" || command.Ephemeral(node) && atMS-a.copies[oldest].lastMS < goneAfterMS {
		return false
	}
	delete(a.copies, oldest)
	return true
}

// prune deletes the cursors that no backfill reaches, and the copies that no chart shows.
func (a *archive) prune(nowMS int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.cursors, func(_ string, at int64) bool { return at < nowMS-backfillMS-coarseMS })
	maps.DeleteFunc(a.copies, func(_ string, c *nodeCopy) bool { return c.lastMS < nowMS-a.total.size*intervalMS })
}

// steps returns the steps of a valid window for one node, or the cluster's total if node is empty.
func (a *archive) steps(node string, w window) []sample {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch c := a.copies[node]; {
	case node == "":
		return a.total.steps(w)
	case c == nil:
		return []sample{}
	case w.StepMS%coarseMS == 0:
		return c.day.steps(w)
	default:
		return c.hour.steps(w)
	}
}
