package raftfsm

import (
	"slices"
	"sort"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// commitSampleEvery is the least time between two samples of the commit index.
	commitSampleEvery = 100 * time.Millisecond
	// maxCommitSamples bounds the samples of a group. When it is reached, the older half is thinned out.
	maxCommitSamples = 128
)

// Lag describes the committed entries that a follower lacks. Uncommitted entries do not count, so a majority of
// the voters has no lag however slow the group is.
type Lag struct {
	Entries uint64 `json:"entries"`
	Bytes   int64  `json:"bytes"`
	// Age is for how long this leader has known the oldest of the entries as committed.
	Age time.Duration `json:"age"`
	// Stuck is the part of Age in which the follower has appended nothing. Only the leader's node knows it.
	Stuck time.Duration `json:"-"`
	// Silent means that the follower has not replied for two heartbeat timeouts.
	Silent bool `json:"silent"`
}

type commitSample struct {
	index uint64
	at    time.Time
}

// commitTimes records when the commit index was seen to advance, oldest first.
type commitTimes []commitSample

func (c commitTimes) with(index uint64, now time.Time) commitTimes {
	if n := len(c); n > 0 && (index <= c[n-1].index || now.Sub(c[n-1].at) < commitSampleEvery) {
		return c
	}
	if len(c) == maxCommitSamples {
		for i := range maxCommitSamples / 4 {
			c[i] = c[2*i]
		}
		c = slices.Delete(c, maxCommitSamples/4, maxCommitSamples/2)
	}
	return append(c, commitSample{index, now})
}

// ageAfter returns a lower bound for the time since the entry after index was committed.
func (c commitTimes) ageAfter(index uint64, now time.Time) time.Duration {
	if i := sort.Search(len(c), func(i int) bool { return c[i].index > index }); i < len(c) {
		return now.Sub(c[i].at)
	}
	return 0
}

// Lags returns the lag of each follower, or nil if this replica does not lead. It does no I/O. Each call samples
// the commit index, so the ages are as precise as the calls are frequent, and a commit costs nothing extra.
func (g *Group) Lags() map[string]Lag {
	if g.leadTerm.Load() == 0 {
		return nil
	}
	p, commit, out := g.peers, g.raft().CommitIndex(), map[string]Lag{}
	first, _, _ := g.log.Bounds()
	for _, s := range g.configuration().Servers {
		if s.ID == g.self() {
			continue
		}
		match := min(p.matchOf(s.ID), commit)
		uncommitted := g.log.BytesAfter(commit)
		lag := Lag{Entries: commit - match, Age: p.sampleAge(match, commit), Silent: p.silent(s.ID, 2*g.cfg.Heartbeat)}
		if match < commit {
			lag.Stuck = min(lag.Age, p.sampleProgress(s.ID))
			lag.Bytes = max(0, g.log.BytesAfter(match)-uncommitted)
			if first == 0 || match+1 < first {
				lag.Bytes += g.snaps.StreamBytes()
			}
		}
		out[string(s.ID)] = lag
	}
	return out
}

// sampleProgress returns the time since a call first saw the follower's present match index.
func (p *peers) sampleProgress(id raft.ServerID) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	q := p.known[id]
	if q == nil {
		return time.Since(p.since)
	}
	if q.progress.at.IsZero() || q.match != q.progress.index {
		q.progress = commitSample{q.match, time.Now()}
	}
	return time.Since(q.progress.at)
}

func (p *peers) sampleAge(match, commit uint64) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	p.commits = p.commits.with(commit, now)
	return p.commits.ageAfter(match, now)
}
