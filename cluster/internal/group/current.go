package group

import (
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/lease"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// This file decides whether the node's view of the control group is current. After a restart the view is that of
// the last checkpoint, and a replica can stall at any time. Code that acts on the view asks one of three functions:
//
//   - CurrentView, before it configures or deletes something for a reason that an operator can reverse.
//   - Lead.view, before a shard's leader acts on a fact that is final, such as the end of an incarnation.
//   - KeepsUp, before the node admits a client or routes a message.

// View returns what this node knows of the control group. It is never nil, and may be out of date.
func (gs *Set) View() *state.ControlView { return gs.ControlState.View() }

// Barrier returns once View has everything that the control group had committed before the call.
func (gs *Set) Barrier(ctx context.Context) error {
	g := gs.control.Load()
	if g == nil {
		return local.ErrNoLeader
	}
	ctx, cancel := context.WithTimeout(ctx, 2*gs.Cfg.Raft.Heartbeat)
	defer cancel()
	index, err := gs.ReadIndex(ctx, 0)
	if err != nil {
		return err
	}
	return g.WaitApplied(ctx, index)
}

// CurrentView is a linearizable read of the view. It fails without a quorum of the control group.
func (gs *Set) CurrentView(ctx context.Context) (*state.ControlView, error) {
	if err := gs.Barrier(ctx); err != nil {
		return nil, err
	}
	return gs.View(), nil
}

// inform makes the view at least as new as the leader's election.
func (l *Lead) inform(ctx context.Context) error {
	err := l.gs.Barrier(ctx)
	if err == nil {
		l.informed.Store(true)
	}
	return err
}

// view returns the view, and whether it has everything that the shard's earlier leaders knew.
func (l *Lead) view() (v *state.ControlView, current bool) {
	current = l.informed.Load() // first, because the view only gets newer
	return l.gs.View(), current
}

// grantedIndex is the index of the control leader's view in a grant that arrived at some time.
type grantedIndex struct {
	index uint64
	at    time.Time
}

// NoteGrant records how far the control leader's view is. The node's view must have a registration at once. It gets
// one node lease to reach a renewal, so that a slow disk interrupts nobody. Only one goroutine may call NoteGrant,
// and it must do so before it uses the lease.
func (gs *Set) NoteGrant(g *lease.Grant, registered bool) {
	switch {
	case registered:
		gs.dueIndex.Store(g.Index)
	case time.Since(gs.nextDue.at) >= gs.LeaseLength():
		gs.dueIndex.Store(min(gs.nextDue.index, g.Index)) // a forced promotion can shorten the control log
	default:
		return
	}
	gs.nextDue = grantedIndex{g.Index, time.Now()}
}

// KeepsUp reports whether a node that holds its lease may serve clients from the view v.
func (gs *Set) KeepsUp(v *state.ControlView) bool {
	return v.Index >= gs.dueIndex.Load() || local.Planted("serve-from-old-view")
}
