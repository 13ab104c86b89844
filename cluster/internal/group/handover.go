package group

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
)

// TransferTimeout bounds the hand-over of one group's leadership.
const TransferTimeout = 2 * time.Second

// SuccessorWait is how long a stopping node waits for the next control leader. A hand-over takes a few round
// trips. If all nodes stop, no leader follows.
const SuccessorWait = 500 * time.Millisecond

// Transfer asks a shard's leader to hand over.
func (gs *Set) Transfer(ctx context.Context, shard uint32, to string) error {
	ctx, cancel := context.WithTimeout(ctx, TransferTimeout)
	defer cancel()
	leader := gs.LeaderOf(shard)
	switch leader {
	case "":
		return local.ErrNoLeader
	case gs.NodeID:
		return gs.localTransfer(ctx, shard, to)
	}
	_, err := gs.peers.Remote(ctx, leader, wire.AskTransfer, wire.Bytes(wire.Uint(nil, uint64(shard)), to))
	return err
}

func (gs *Set) localTransfer(ctx context.Context, shard uint32, to string) error {
	g := gs.Group(shard)
	if g == nil || !g.IsLeader() {
		return local.ErrNoLeader
	}
	if to == "" {
		return handTo(ctx, g, func(p *raftfsm.PeerStatus) bool { return gs.Fitness().Fit(p.ID) })
	}
	return g.TransferLeadership(ctx, to)
}

// HandOver gives every leadership to another replica that is up, if there is one.
func (gs *Set) HandOver(ctx context.Context) {
	groups := map[uint32]*raftfsm.Group{}
	for _, r := range gs.Replicas() {
		groups[r.ID] = r.Group
	}
	if g := gs.Group(0); g != nil {
		groups[0] = g
	}
	ids := slices.Sorted(maps.Keys(groups))
	slices.Reverse(ids) // the control group comes last, because the shards depend on it
	for _, id := range ids {
		g := groups[id]
		if !g.IsLeader() || gs.Successor(g) == "" {
			continue
		}
		tctx, cancel := context.WithTimeout(ctx, TransferTimeout)
		if err := gs.handToFitFirst(tctx, g, gs.reaches); err != nil && ctx.Err() == nil {
			gs.Log.Debug("leadership transfer failed", zap.Uint32("group", id), zap.Error(err))
		} else if id == 0 {
			gs.awaitSuccessor(tctx)
		}
		cancel()
	}
}

// awaitSuccessor waits until this node knows the next control leader, at most for SuccessorWait. The node's
// very next step may be to give its lease back to that leader.
func (gs *Set) awaitSuccessor(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, SuccessorWait)
	defer cancel()
	for {
		if l := gs.LeaderOf(0); l != "" && l != gs.NodeID || local.Sleep(ctx, local.Poll) != nil {
			return
		}
	}
}

// Successor returns the best next leader of g that is up and can be reached, or "". It prefers a fit node.
func (gs *Set) Successor(g *raftfsm.Group) string {
	unfit := ""
	for _, p := range successors(g) {
		if !gs.reaches(p.ID) {
			continue
		}
		if gs.Fitness().Fit(p.ID) {
			return p.ID
		}
		unfit = cmp.Or(unfit, p.ID)
	}
	return unfit
}

// handToFitFirst transfers a leadership that this node cannot keep. It tries unfit nodes last.
func (gs *Set) handToFitFirst(ctx context.Context, g *raftfsm.Group, may func(node string) bool) error {
	fit := gs.Fitness().Fit
	err := handTo(ctx, g, func(p *raftfsm.PeerStatus) bool { return fit(p.ID) && may(p.ID) })
	if errors.Is(err, raftfsm.ErrTransferFailed) {
		return handTo(ctx, g, func(p *raftfsm.PeerStatus) bool { return !fit(p.ID) && may(p.ID) })
	}
	return err
}

func (gs *Set) reaches(node string) bool {
	return placement.Up(gs.View(), node) && gs.peers.Links.Up(node)
}

// handTo hands the leadership of g to the first successor that passes may and takes it. It tries each in
// turn, because a node can count as up when it has just lost power or is cut off from this node alone.
func handTo(ctx context.Context, g *raftfsm.Group, may func(*raftfsm.PeerStatus) bool) error {
	err := raftfsm.ErrTransferFailed
	for _, p := range successors(g) {
		if may(&p) {
			if err = g.TransferLeadership(ctx, p.ID); !errors.Is(err, raftfsm.ErrTransferFailed) {
				return err
			}
		}
	}
	return err
}

// successors returns the other voters of a group that this node leads. The voter with the least lag comes
// first, because the group takes no commands while its next leader catches up. Voters in the preferred zones go before
// all others unless they lag.
func successors(g *raftfsm.Group) []raftfsm.PeerStatus {
	st := g.Status()
	out := slices.DeleteFunc(st.Peers, func(p raftfsm.PeerStatus) bool {
		return !slices.Contains(st.Members, raftfsm.Member{ID: p.ID, Voter: true})
	})
	rank := map[string]int{}
	for _, p := range out {
		if g.Prefers(p.ID) && CaughtUp(g.Lags()[p.ID]) {
			rank[p.ID] = -1
		}
	}
	slices.SortStableFunc(out, func(a, b raftfsm.PeerStatus) int {
		return cmp.Or(rank[a.ID]-rank[b.ID], cmp.Compare(a.LagEntries, b.LagEntries))
	})
	return out
}

func (gs *Set) preferredLeader(node string) bool { return placement.PreferredLeader(gs.View(), node) }
