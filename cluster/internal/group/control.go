package group

import (
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
)

// Changed signals that the view has changed. It serves one receiver.
func (gs *Set) Changed() <-chan struct{} { return gs.changed }

// LeaseLength returns how long a lease lasts without renewal. The cluster's value overrides the node's
// configuration, because the control leader counts by it too.
func (gs *Set) LeaseLength() time.Duration { return setting.LeaseLength(&gs.Cfg, gs.View()) }

// LongestLease returns the longest node lease that a process may hold. It exceeds LeaseLength for a while after
// that setting was lowered.
func (gs *Set) LongestLease() time.Duration {
	return max(gs.LeaseLength(), setting.LeaseBound(&gs.Cfg, gs.View(), setting.KeyLostBound))
}

// LeaseRenew returns how often a lease is renewed. It is also the cluster's value, because a node's own
// interval could be longer than the lease.
func (gs *Set) LeaseRenew() time.Duration { return setting.LeaseRenew(&gs.Cfg, gs.View()) }

// RenewalTimeout returns how long one renewal may take. It has a minimum, because a short lease.renew would
// otherwise cancel every renewal on a slow link.
func (gs *Set) RenewalTimeout() time.Duration {
	return max(gs.LeaseRenew(), min(time.Second, gs.LeaseLength()/5))
}

// OpenControl opens this node's replica of the control group. onLeader is called when the replica begins to
// lead, and when it stops.
func (gs *Set) OpenControl(onLeader func(leading bool, term uint64)) error {
	var members []raftfsm.Member // empty on a node that joined: the leader adds it
	// Every initial member, of any version, must write the same first entry. So only the order of the agreed
	// list decides who votes at first, and the control leader corrects the voters later.
	for i, m := range gs.ident.Agreed.Members {
		if !gs.ident.Joined {
			members = append(members, raftfsm.Member{ID: m.ID, Voter: i < placement.MaxVoters})
		}
	}
	machine := &controlMachine{gs: gs, meter: newApplyMeter(gs.applyDuration)}
	g, err := gs.host.OpenGroup(raftfsm.GroupConfig{
		ID: 0, Control: true, Machine: machine, WantsCheckpoint: machine.membersChanged, Layer: gs.port.GroupLayer(0), Bootstrap: members,
		Heartbeat: gs.Cfg.Raft.Heartbeat, Alone: gs.alone(), SnapshotBytes: 4 << 20, OnLeader: onLeader,
		SiteOf: gs.controlSite, Promotions: gs.ControlPromotions, Preferred: gs.preferredLeader,
	})
	if err != nil {
		return fmt.Errorf("open the control group: %w", err)
	}
	gs.control.Store(g)
	return nil
}
