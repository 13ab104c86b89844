package raftfsm

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/hashicorp/raft"
)

// raft counts majorities, but a group with sites has other quorums (internal/lib/quorum). Its transport therefore counts
// the replies itself, and reports a voter's success to raft only for entries that a quorum has stored. A leader in a
// promoted site sends nothing to the other voters, and reports the same success for them. Whatever majority raft
// finds in these reports, a quorum has the entry. site_votes.go does the same for elections.

var (
	errNoQuorum    = errors.New("the voters that respond are no quorum of the sites")
	errUncommitted = errors.New("a non-voter gets only committed entries")
	errRejected    = errors.New("the follower has rejected another message in the meantime")
)

// followerKind says how the leader of a group with sites treats a follower.
type followerKind int

const (
	followerPlain    followerKind = iota // the group does not use sites
	followerVoter                        // its success counts once a quorum has the entries
	followerNonvoter                     // it gets only committed entries
	followerExcluded                     // it votes outside the promoted site
)

// configureLocked takes the latest configuration of the leader, before any follower can get its entry.
func (p *peers) configureLocked(conf raft.Configuration) {
	if p.sited = votersOf(conf); !p.sited.UsesSites() {
		p.sited = nil
	}
	for _, q := range p.known {
		if p.kindLocked(q.id) == followerNonvoter {
			q.dropPipeline()
		}
	}
	p.wakeLocked()
}

func (p *peers) kind(id raft.ServerID, term uint64) followerKind {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.beginLocked(term)
	return p.kindLocked(id)
}

func (p *peers) kindLocked(id raft.ServerID) followerKind {
	if p.sited == nil {
		return followerPlain
	}
	v, votes := p.sited.Voter(string(id))
	if !votes {
		return followerNonvoter
	}
	if site := p.g.promotedHere(p.sited); site != "" && site != v.Site {
		return followerExcluded
	}
	return followerVoter
}

// wakeLocked wakes those who wait for a quorum.
func (p *peers) wakeLocked() {
	if p.advanced != nil {
		close(p.advanced)
		p.advanced = nil
	}
}

// quorumLocked returns the highest value that a quorum has reached. The leader has reached every value.
func (p *peers) quorumLocked(value func(*peer) uint64) uint64 {
	return p.sited.Index(p.g.promotedHere(p.sited), func(id string) uint64 {
		if id == p.g.h.cfg.NodeID {
			return math.MaxUint64
		} else if q := p.known[raft.ServerID(id)]; q != nil {
			return value(q)
		}
		return 0
	})
}

// awaitQuorum blocks until a quorum has stored the entry index of req, and removes the later entries that it lacks.
// A request without entries fails unless a quorum responds, because raft renews the leader's lease with its success.
// sent is false for an excluded follower.
func (p *peers) awaitQuorum(id raft.ServerID, req *raft.AppendEntriesRequest, index uint64, sent bool) error {
	for {
		advanced, err := p.tryQuorum(id, req, index, sent)
		if advanced == nil {
			return err
		}
		select {
		case <-advanced:
		case <-time.After(holdStep):
		case <-p.g.ending:
			return ErrClosed
		}
		if !p.g.inTerm(req.Term) {
			return errTermOver
		}
	}
}

// tryQuorum is one step of awaitQuorum. It returns a channel if the caller has to wait.
func (p *peers) tryQuorum(id raft.ServerID, req *raft.AppendEntriesRequest, index uint64, sent bool) (<-chan struct{}, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.term != req.Term:
		return nil, errTermOver
	case sent && (p.sited == nil || planted("site-majority-commits")):
		return nil, nil
	case p.sited == nil:
		return nil, errNoQuorum
	case len(req.Entries) == 0:
		lease := p.g.conf.LeaderLeaseTimeout
		responds := func(q *peer) uint64 { return uint64(flag(time.Since(q.contact) < lease)) }
		if time.Since(p.since) > lease && p.quorumLocked(responds) == 0 {
			return nil, errNoQuorum
		}
		return nil, nil
	}
	if stored := p.quorumLocked(func(q *peer) uint64 { return q.match }); stored >= index {
		trimEntries(req, stored)
		return nil, nil
	}
	if sent && p.peerLocked(id).match < index { // the quorum may need it, and raft sends it nothing during this wait
		return nil, errRejected
	}
	if p.advanced == nil {
		p.advanced = make(chan struct{})
	}
	return p.advanced, nil
}

// keepCommitted waits until the first entry of req is committed, and removes those that are not.
func (g *Group) keepCommitted(req *raft.AppendEntriesRequest) error {
	if len(req.Entries) == 0 {
		return nil
	}
	if first := req.Entries[0].Index; g.raft().CommitIndex() < first {
		ctx, cancel := context.WithTimeout(context.Background(), g.cfg.Heartbeat)
		defer cancel()
		if g.applied.wait(ctx, first) != nil {
			return errUncommitted
		}
	}
	req.LeaderCommitIndex = g.raft().CommitIndex()
	trimEntries(req, req.LeaderCommitIndex)
	return nil
}

// sendBySite sends raft's request with send, unless the follower is excluded.
func (t *serialTransport) sendBySite(id raft.ServerID, req *raft.AppendEntriesRequest, send func() error) (err error) {
	if t.peers == nil {
		return send()
	}
	kind := t.peers.kind(id, req.Term)
	if kind == followerNonvoter {
		err = t.peers.g.keepCommitted(req)
	}
	if err != nil || kind == followerExcluded {
		return err
	}
	return send()
}

// awaitCounted blocks until raft may count a follower for the entry index of req, and removes the later entries for
// which it may not.
func (t *serialTransport) awaitCounted(id raft.ServerID, req *raft.AppendEntriesRequest, index uint64, sent bool) error {
	if t.peers != nil {
		if err := t.peers.awaitQuorum(id, req, index, sent); err != nil {
			return err
		}
	}
	if len(req.Entries) == 0 {
		return nil
	}
	return t.awaitOwnCopy(req, index)
}
