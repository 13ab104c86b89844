package raftfsm

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-mqtt/flotilla/internal/lib/tick"
)

// beatsPerTimeout is how many heartbeats fit into a heartbeat timeout. raft would send five to ten, each
// group for itself.
const beatsPerTimeout = 4

// awaitBeat waits for the next of the moments at which all groups of a node send their heartbeats: they share
// the system calls of their trunk, and wake a follower once.
func (g *Group) awaitBeat() {
	t := time.NewTimer(tick.Until(g.cfg.Heartbeat / beatsPerTimeout))
	defer t.Stop()
	select {
	case <-t.C:
		g.resignIfStalled()
	case <-g.ending:
	}
}

// announce tells followers the commit index. raft sends it with the next entries, or after up to twice its
// CommitTimeout when there are none, and a gateway that delivers from a follower's state would wait that long.
// Entries that are already in flight do not help, because they left before the commit. So the leader sends each
// follower one AppendEntries without entries: {Term T, PrevLogEntry N, PrevLogTerm, LeaderCommitIndex N}, where N
// is the last committed entry that the follower has confirmed. One nudge is in flight to a follower at most.
//
// A follower on which nobody waits for the entry gets the index with the next entries, or after nudgeDelay.
//
// A nudge is sent once. Heartbeats say the same again (carry), for whoever missed it or has started
// anew: a replica does not know after a restart what of its log is committed.
func (p *peers) announce() {
	g := p.g
	if g.leadTerm.Load() == 0 {
		return
	}
	commit := g.raft().CommitIndex()
	if g.noNudge.Load() {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, q := range p.known {
		if q.told < min(commit, q.match) && q.told < max(q.awaited, p.awaited) {
			p.kickLocked(q)
		}
	}
}

// nudgeDelay is how long the leader waits for further entries to carry a commit index that nobody waits for.
const nudgeDelay = 50 * time.Millisecond

// awaitedMachine is a Machine that knows on which nodes somebody waits for an entry.
type awaitedMachine interface {
	// AwaitedOn follows the Apply of an entry on the leader. The result is valid until the next Apply.
	AwaitedOn(entry []byte) (nodes []string, all bool)
}

// applied notes which followers need a nudge for an entry. data is nil unless the state machine has just applied it.
func (p *peers) applied(index uint64, data []byte) {
	nodes, all := []string(nil), true
	if m, ok := p.g.cfg.Machine.(awaitedMachine); ok && data != nil && p.g.leadTerm.Load() != 0 {
		nodes, all = m.AwaitedOn(data)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if all {
		p.awaited = max(p.awaited, index)
		return
	}
	for _, node := range nodes {
		if q := p.known[raft.ServerID(node)]; q != nil {
			q.awaited = index
		}
	}
	if p.lateNudge == nil {
		p.lateNudge = time.AfterFunc(nudgeDelay, func() { p.announceToAll(p.g.applied.get()) })
	} else {
		p.lateNudge.Reset(nudgeDelay)
	}
}

// announceToAll nudges every follower that does not know that index is committed.
func (p *peers) announceToAll(index uint64) {
	p.mu.Lock()
	p.awaited = max(p.awaited, index)
	p.mu.Unlock()
	p.announce()
}

// carry puts the commit index into a heartbeat to a follower that is known to have all entries.
func (p *peers) carry(id raft.ServerID, req *raft.AppendEntriesRequest) bool {
	g := p.g
	if g.leadTerm.Load() != req.Term || g.noNudge.Load() {
		return false
	}
	r := g.raft()
	commit := r.CommitIndex()
	if commit == 0 || commit != r.LastIndex() {
		return false
	}
	p.mu.Lock()
	q := p.known[id]
	has, tail := p.term == req.Term && q != nil && q.match >= commit, p.tail
	p.mu.Unlock()
	if !has {
		return false
	}
	if tail.index != commit {
		var ok bool
		if tail.term, ok = g.termAt(commit); !ok {
			return false
		}
		tail.index = commit
		p.mu.Lock()
		p.tail = tail
		p.mu.Unlock()
	}
	req.PrevLogEntry, req.PrevLogTerm, req.LeaderCommitIndex = tail.index, tail.term, tail.index
	return true
}
