package control

import (
	"sync/atomic"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/control/member"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/lease"
)

// Control takes the decisions of operators to the control leader, and is that leader while this node leads.
type Control struct {
	*local.Node
	// BackupRunning reports on the control leader whether a backup is being taken. It is set while the node is put
	// together, and may be nil.
	BackupRunning func() bool

	peers  *ask.Peers
	groups *group.Set
	member *member.Self

	lead   atomic.Pointer[leader] // nil unless this node leads
	leases *lease.Ledger
	lost   downtimes
	keys   keyWatch

	unreleased atomic.Uint64 // the incarnation whose lease this node has last tried to renew
}

// Open reads the API keys that the last process of this node knew, and returns a Control that does not lead.
func Open(peers *ask.Peers, groups *group.Set, me *member.Self) *Control {
	c := &Control{
		Node: groups.Node, peers: peers, groups: groups, member: me,
		leases: lease.NewLedger(), lost: downtimes{after: groups.Cfg.Membership.ReplaceAfter},
	}
	c.loadKeys()
	return c
}

// Leads reports whether this node leads the control group, as far as it knows.
func (c *Control) Leads() bool { return c.lead.Load() != nil }
