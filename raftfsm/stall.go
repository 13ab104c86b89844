package raftfsm

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/raftfsm/internal/store"
)

// ErrStalled is the cause of a fail-stop after HostConfig.WatchdogTimeout. The data is intact.
var ErrStalled = store.ErrStalled

// diskMeter collects what SampleFsync reports.
type diskMeter struct {
	longest atomic.Int64 // the longest fsync since the last sample
	probing atomic.Bool
	probes  sync.WaitGroup // Add is under Host.mu
}

func (m *diskMeter) observe(took time.Duration) {
	for {
		old := m.longest.Load()
		if int64(took) <= old || m.longest.CompareAndSwap(old, int64(took)) {
			return
		}
	}
}

// SampleFsync returns the longest fsync of a log or a vote since the previous call, or the age of the oldest
// operation on them that is still running. It never waits for the disk. If nothing was written it returns 0, and a
// node that is a voter starts a small write for the next call to report.
func (h *Host) SampleFsync() time.Duration {
	sample := max(h.wd.Blocked(), time.Duration(h.disk.longest.Swap(0)))
	if sample == 0 && slices.ContainsFunc(h.openGroups(), (*Group).hasVote) {
		h.probeDisk()
	}
	return sample
}

func (g *Group) hasVote() bool {
	s, ok := suffrage(g.configuration(), g.self())
	return ok && s == raft.Voter
}

func (h *Host) probeDisk() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed || h.fst.IsDead() || !h.disk.probing.CompareAndSwap(false, true) {
		return
	}
	h.disk.probes.Go(func() {
		defer h.disk.probing.Store(false)
		if err := h.sharedLog(0).Probe(h.wd); err != nil {
			h.fst.Fail(err)
		}
	})
}

// stallLimit is how long the disk may block before this replica counts as stalled. A short heartbeat timeout does
// not lower it, because that makes no disk faster.
func (g *Group) stallLimit() time.Duration { return max(g.cfg.Heartbeat, defaultHeartbeat) * 3 / 2 }

func (g *Group) stalled() bool { return g.h.wd.Blocked() >= g.stallLimit() }

// resignIfStalled gives up the leadership without a write (guard G3). The replica sends no more heartbeats in this
// term, so its followers replace it as they would a dead leader. It runs before each heartbeat.
func (g *Group) resignIfStalled() {
	r, blocked := g.raft(), g.h.wd.Blocked()
	if r == nil || blocked < g.stallLimit() {
		return
	}
	current := r.CurrentTerm()
	if !g.inTerm(current) || !g.othersCanElect(blocked) || g.resignedTerm.Swap(current) == current {
		return
	}
	g.lg.Warn("giving up the leadership because the disk is stalled", term(current), zap.Duration("blocked", blocked))
	select {
	case g.resigned <- struct{}{}:
	default:
	}
}

// othersCanElect reports whether the other voters whose disks are not known to be stalled are a majority or, in a
// shard, a whole site. That site needs a promotion first, but a stalled node cannot store one and would not learn of it.
func (g *Group) othersCanElect(blocked time.Duration) bool {
	voters := votersOf(g.configuration())
	able, wholeSite := voters[:0:0], false
	for _, v := range voters.Without(g.h.cfg.NodeID) {
		if asSlow := g.h.cfg.PeerAsSlow; asSlow != nil && asSlow(v.ID, blocked) {
			continue
		}
		able = append(able, v)
		wholeSite = wholeSite || able.In(v.Site) == voters.In(v.Site)
	}
	return len(able) > len(voters)/2 || wholeSite && voters.UsesSites() && !g.cfg.Control
}

// leaderClaim is the sender of an AppendEntries, and its term.
type leaderClaim struct {
	id   string
	term uint64
}

// noteLeader records the leader of a new term before its request queues up for raft.
func (s *trunkServer) noteLeader(group uint32, request any) {
	req, ok := request.(*raft.AppendEntriesRequest)
	if !ok || req.Term <= s.terms[group] {
		return
	}
	if e := s.t.end(group); e != nil {
		s.terms[group] = req.Term
		if known := e.leader.Load(); known == nil || known.term < req.Term {
			e.leader.Store(&leaderClaim{string(req.ID), req.Term})
		}
	}
}

// leaderDespiteStall corrects the leader that raft knows in a term. raft learns of a new leader only after it has
// stored the new term, but a stalled node must still reach that leader, for example to release its lease.
func (g *Group) leaderDespiteStall(id string, current uint64) string {
	if e := g.trans.trunk; e != nil {
		if c := e.leader.Load(); c != nil && c.term >= current && c.id != id && g.stalled() {
			return c.id
		}
	}
	if g.resignedTerm.Load() == current {
		return ""
	}
	return id
}
