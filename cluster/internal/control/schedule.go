package control

import (
	"maps"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/fitness"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const (
	// A move is abandoned when its target has been down and silent for deadTarget, or down for downTarget. Both
	// times double with each abandoned move, so a copy that congests its own target completes in the end.
	deadTarget   = 5 * time.Second
	downTarget   = 5 * time.Minute
	maxDoublings = 10
	// reportWait is how long a move waits for the fitness report of its target. The node is avoided after that.
	reportWait = 10 * time.Second
)

// progress compares a shard's Raft group with its placement.
type progress struct {
	unfinished []string // placed, but without a vote
	caughtUp   []string // placed voters that are up and have caught up
	lagging    bool     // a placed voter is up and has not caught up
	shrinking  bool     // a voter is no longer placed
}

func progressOf(v *state.ControlView, shard uint32, members []group.Member) progress {
	p := progress{unfinished: slices.Clone(v.Placement[shard])}
	for _, m := range members {
		switch {
		case !m.Voter:
			continue
		case !slices.Contains(v.Placement[shard], m.ID):
			p.shrinking = true
		case !placement.Up(v, m.ID):
		case m.CaughtUp():
			p.caughtUp = append(p.caughtUp, m.ID)
		default:
			p.lagging = true
		}
		p.unfinished = except(p.unfinished, m.ID)
	}
	return p
}

func (p progress) matches() bool { return len(p.unfinished) == 0 && !p.shrinking }
func (p progress) settled() bool { return p.matches() && !p.lagging }

func except(nodes []string, id string) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(other string) bool { return other == id })
}

// sighting is what the scheduler remembers of a node.
type sighting struct {
	up, heard, reported time.Time // when it last held its lease, showed any sign of life, and was not lacking a report
	hasReport           bool
	interrupted         bool // it went down as the target of a move, and has not returned
	abandoned           int
	filled              time.Time // when its disk was last full during a copy
}

func (n *sighting) givenUp() bool {
	return time.Since(n.heard) > deadTarget<<n.abandoned || time.Since(n.up) > downTarget<<n.abandoned
}

// filledRecently keeps a copy that does not fit from starting again as soon as it has been deleted.
func (n *sighting) filledRecently() bool { return time.Since(n.filled) < downTarget<<n.abandoned }

// scheduler chooses the step of the placement that can be taken now. A new leader starts with the zero value,
// which restarts the waits.
type scheduler struct{ nodes map[string]*sighting }

// observe must be called in each round before next. It adds to the nodes that p avoids or counts as full.
func (s *scheduler) observe(p *placement.Placer, reports map[string]*fitness.Report) {
	now, nodes := time.Now(), make(map[string]*sighting, len(p.View.Nodes))
	for id, rec := range p.View.Nodes {
		n := s.nodes[id]
		if n == nil {
			n = &sighting{up: now, heard: now, reported: now}
		}
		nodes[id], n.hasReport = n, reports[id] != nil
		if rec.Up {
			n.up, n.interrupted = now, false
		}
		if rec.Up || n.hasReport {
			n.heard = now
		}
		if n.filledRecently() {
			p.Avoid[id], p.Full[id] = true, true
		}
		if n.hasReport || !p.Hosts(id) {
			n.reported = now
		} else if now.Sub(n.reported) > reportWait {
			p.Avoid[id] = true
		}
	}
	s.nodes = nodes
}

// committed records that a step was taken.
func (s *scheduler) committed(m placement.Move) {
	if n := s.nodes[m.Drop]; n != nil && (n.interrupted || n.filledRecently()) {
		n.abandoned = min(n.abandoned+1, maxDoublings)
	}
}

// next returns the step to take, if any. busy means that an earlier step is being carried out, which the next one
// waits for. A shard that is stuck holds up only the optional moves.
func (s *scheduler) next(p placement.Placer, members map[uint32][]group.Member) (m placement.Move, ok, busy bool) {
	v, shards, receiving := p.View, map[uint32]progress{}, map[string]bool{}
	p.Skip = map[uint32]bool{}
	for _, shard := range slices.Sorted(maps.Keys(v.Placement)) {
		pr := progressOf(v, shard, members[shard])
		shards[shard], p.Skip[shard], p.Paused = pr, !pr.matches(), p.Paused || !pr.settled()
		if members[shard] == nil {
			continue
		}
		s.noteReplies(members[shard])
		for _, id := range pr.unfinished {
			if n := s.nodes[id]; n != nil && p.Full[id] {
				n.filled = time.Now()
			}
			if len(pr.caughtUp) > 0 && (p.Leaving(id) || p.Full[id] || s.targetFailed(v, id)) {
				return placement.Move{Shard: shard, Replicas: except(v.Placement[shard], id), Drop: id, Why: "its copy cannot be completed"}, true, true
			}
			receiving[id], busy = true, busy || placement.Up(v, id) && !p.Avoid[id]
		}
		busy = busy || pr.shrinking && 2*len(pr.caughtUp) > len(v.Placement[shard])
	}
	for !busy {
		if m, ok = p.Next(); !ok {
			break
		}
		if m.Add != "" && !receiving[m.Add] && (s.nodes[m.Add].hasReport || p.Avoid[m.Add]) ||
			m.Drop != "" && s.mayDrop(&p, m, shards[m.Shard]) {
			return m, true, true
		}
		p.Skip[m.Shard], p.Paused = true, true
	}
	return placement.Move{}, false, busy
}

func (s *scheduler) noteReplies(members []group.Member) {
	for _, m := range members {
		if n := s.nodes[m.ID]; n != nil && m.Behind != nil && !m.Behind.Silent {
			n.heard = time.Now()
		}
	}
}

// targetFailed notes whether the target of a move is down, and reports whether the wait for it is over.
func (s *scheduler) targetFailed(v *state.ControlView, id string) bool {
	n := s.nodes[id]
	n.interrupted = !placement.Up(v, id)
	return n.interrupted && n.givenUp()
}

// mayDrop reports whether a voter can be dropped now. A majority of the remaining ones must have caught up (I26).
func (s *scheduler) mayDrop(p *placement.Placer, m placement.Move, pr progress) bool {
	v, cur := p.View, p.View.Placement[m.Shard]
	up := placement.Up(v, m.Drop)
	switch {
	case 2*len(except(pr.caughtUp, m.Drop)) <= len(m.Replicas):
		return false
	case p.Leaving(m.Drop):
		return !up || len(m.Replicas) >= int(v.Replicas) || !s.awaitsTarget(p, cur, m.Drop)
	case up:
		return !pr.lagging || !slices.Contains(pr.caughtUp, m.Drop)
	}
	// The newest replica may be out of service only because of its copy.
	return m.Drop != cur[len(cur)-1] || s.targetFailed(v, m.Drop)
}

// awaitsTarget reports whether a node that was to take over replicas is down or full. A running node that leaves
// then keeps its replicas, because the operator did not ask for fewer of them.
func (s *scheduler) awaitsTarget(p *placement.Placer, cur []string, leaving string) bool {
	for id, n := range s.nodes {
		rec := p.View.Nodes[id]
		outOfService := !rec.Up && n.hasReport && !p.Full[id] && rec.State == command.NodeReady && placement.HasRole(rec.Roles, local.RoleStore)
		failed := outOfService || n.interrupted || n.filledRecently() || id == p.Prefer && (!rec.Up || p.Full[id])
		if failed && !p.Leaving(id) && !slices.Contains(cur, id) && setting.SiteOf(p.View, id) == setting.SiteOf(p.View, leaving) {
			return true
		}
	}
	return false
}
