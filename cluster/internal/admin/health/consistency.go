package health

import (
	"context"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
)

// This file says how current this node's state is, and whether an operator may get an answer from it.

// CaughtUpFor returns an error if this node cannot vouch for its state, unless stale allows an old answer. A
// node without a lease may be on the wrong side of a partition.
func (mo *Monitor) CaughtUpFor(stale bool) error {
	if stale {
		return nil
	}
	for _, c := range append(mo.StartupChecks(), mo.leaseCheck()) {
		if !c.OK && c.Name != "member" {
			return fmt.Errorf("%s: %w", c.Detail, view.ErrNotCaughtUp)
		}
	}
	return nil
}

// Synced returns once this node has applied what was committed in the control
// group before the call.
func (mo *Monitor) Synced(ctx context.Context) error {
	if err := mo.groups.Barrier(ctx); err != nil {
		return fmt.Errorf("%w: the control group: %w", local.ErrNoLeader, err)
	}
	return nil
}

// Staleness is how long ago this node last heard of the control group's leader,
// negative if it never did.
func (mo *Monitor) Staleness() time.Duration {
	if mo.control.Leads() {
		return 0
	}
	return mo.lease.Age()
}

// Positions are the indexes that the replicas of this node have applied, by group.
func (mo *Monitor) Positions() map[uint32]uint64 {
	out := map[uint32]uint64{}
	if mo.groups.Group(0) != nil {
		out[0] = mo.groups.ControlState.Applied()
	}
	for _, r := range mo.groups.Replicas() {
		out[r.ID] = r.State.Applied()
	}
	return out
}
