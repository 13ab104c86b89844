package raftfsm

import (
	"cmp"

	"github.com/hashicorp/raft"

	"github.com/flotilla-mqtt/flotilla/raftfsm/internal/store"
)

// freshVotes keeps raft from repeating a vote of an earlier run (guard G10). raft stores a vote's term and then its
// candidate, so a crash between the two leaves the new term with the previous candidate. raft would grant that
// candidate's request as a repetition, without comparing the logs. Only raft's main goroutine uses it.
type freshVotes struct {
	raft.StableStore
	voted bool
}

// Set implements raft.StableStore.
func (v *freshVotes) Set(key, value []byte) error {
	err := v.StableStore.Set(key, value)
	if string(key) == store.KeyVoteCand {
		v.voted = err == nil
	}
	return err
}

// Get implements raft.StableStore.
func (v *freshVotes) Get(key []byte) ([]byte, error) {
	value, err := v.StableStore.Get(key)
	if err == nil && string(key) == store.KeyVoteCand && !v.voted && !planted("torn-vote-repeated") {
		return []byte{0}, nil // no node has this ID
	}
	return value, err
}

// received sees each request before raft does.
func (g *Group) received(request any) {
	g.heardRequest(request)
	switch req := request.(type) {
	case *raft.RequestVoteRequest:
		g.admitCandidate(&req.RPCHeader, req.LastLogTerm, req.LastLogIndex)
	case *raft.RequestPreVoteRequest:
		g.admitCandidate(&req.RPCHeader, req.LastLogTerm, req.LastLogIndex)
	case *raft.TimeoutNowRequest:
		if r := g.raft(); r != nil {
			g.heirTerm.Store(r.CurrentTerm() + 1)
		}
	}
}

// admitCandidate lets a replica vote for a candidate whose promotion it has missed (guard G11). raft refuses a
// candidate whose ID is not that of a voter, and uses the ID for nothing else: the vote goes to the address. So a
// candidate with a more recent log gets the ID of a known voter.
func (g *Group) admitCandidate(header *raft.RPCHeader, lastTerm, lastIndex uint64) {
	r := g.raft()
	if r == nil || planted("new-voter-refused") {
		return
	}
	last := r.LastIndex()
	snapshot, term := g.snaps.Current()
	if last > snapshot {
		term, _ = g.termAt(last)
	}
	if cmp.Or(cmp.Compare(lastTerm, term), cmp.Compare(lastIndex, last)) <= 0 {
		return
	}
	for _, s := range g.configuration().Servers {
		if s.Suffrage == raft.Voter {
			header.ID = []byte(s.ID)
			return
		}
	}
}
