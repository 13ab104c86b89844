package group

import (
	"context"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
)

const (
	// InfoTimeout bounds one question about a group.
	InfoTimeout = time.Second
	// CaughtUpLag is how many entries a replica may lag behind and still take over from an unfit leader.
	CaughtUpLag = 256
)

// Info is what a shard's leader says of its group.
type Info struct {
	Leader  string   `json:"leader"`
	Term    uint64   `json:"term"`
	Members []Member `json:"members"`
	// Voters is the committed configuration if it uses sites.
	Voters quorum.Config `json:"voters,omitempty"`
}

// Member is one replica of a group, as the leader sees it.
type Member struct {
	ID    string `json:"id"`
	Voter bool   `json:"voter"`
	Lag   uint64 `json:"lag"` // entries
	// Behind is nil for the leader.
	Behind *raftfsm.Lag `json:"behind,omitempty"`
}

// Info asks the leader of a group for its term and members.
func (gs *Set) Info(ctx context.Context, group uint32) (Info, error) {
	ctx, cancel := context.WithTimeout(ctx, InfoTimeout)
	defer cancel()
	info, err := AskLeaderJSON[Info](ctx, gs, group, wire.AskGroup)
	if err != nil {
		return Info{}, fmt.Errorf("%w: group %d: %w", local.ErrNoLeader, group, err)
	}
	return *info, nil
}

func (gs *Set) localInfo(shard uint32) (Info, error) {
	g := gs.Group(shard)
	if g == nil || !g.IsLeader() {
		return Info{}, local.ErrNoLeader
	}
	st, behind := g.Status(), g.Lags()
	info := Info{Leader: gs.NodeID, Term: st.Term}
	if voters := g.Voters(); voters.UsesSites() {
		info.Voters = voters
	}
	lags := map[string]uint64{gs.NodeID: 0}
	for _, p := range st.Peers {
		lags[p.ID] = p.LagEntries
		if p.Match == 0 {
			lags[p.ID] = st.LastIndex
		}
	}
	for _, m := range g.Counted() { // a node deletes its replica when it is not among them
		member := Member{ID: m.ID, Voter: m.Voter, Lag: lags[m.ID]}
		if lag, ok := behind[m.ID]; ok {
			member.Behind = &lag
		}
		info.Members = append(info.Members, member)
	}
	return info, nil
}
