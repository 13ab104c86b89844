package raftfsm

import (
	"time"

	"github.com/hashicorp/raft"
)

// stuckBeats is after how many heartbeat timeouts without progress a leader counts as stuck. It exceeds an election,
// a failed dial and a request timeout together.
const stuckBeats = 10

// sampleWait records since when this leader has been waiting at its applied index. The record outlasts a leadership,
// because a group that cannot commit may keep electing leaders.
func (g *Group) sampleWait() {
	if g.raft().State() != raft.Leader {
		return
	}
	applied := g.applied.get()
	if pending, _, _ := g.proposals.inFlight(); pending == 0 && g.IsLeader() {
		g.waiting.Store(nil)
	} else if w := g.waiting.Load(); w == nil || w.index != applied {
		g.waiting.Store(&commitSample{applied, time.Now()})
	}
}

// Stuck reports whether this replica leads but has long completed none of its proposals, for whatever reason, and
// since when. An overloaded group is not stuck, because it keeps applying entries.
func (g *Group) Stuck() (since time.Time, stuck bool) {
	w := g.waiting.Load()
	if w == nil || w.index != g.applied.get() || g.raft().State() != raft.Leader {
		return since, false
	}
	return w.at, time.Since(w.at) >= stuckBeats*max(g.cfg.Heartbeat, defaultHeartbeat)
}
