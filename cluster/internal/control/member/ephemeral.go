package member

import (
	"errors"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// askForgottenEvery is how often an ephemeral gateway without a lease asks whether it is still a member.
const askForgottenEvery = time.Second

// errUnknownGateway refuses an ephemeral gateway that the view lacks. The caller retries, because the view may
// be older than its admission.
var errUnknownGateway = fmt.Errorf("%w: this node does not know that ephemeral gateway", transport.ErrNotFormed)

// askIfForgotten ends an ephemeral gateway that the cluster has forgotten. Such a process has lost its lease,
// and no leader replicates to it any more. It runs until the node stops.
func (me *Self) askIfForgotten() {
	seeds := form.NewSeeds(&me.Cfg, me.Log).Through(me.Port)
	say := form.Hello{Self: me.Member, Formed: true, Ephemeral: &form.Ephemeral{Check: true}}
	for local.Sleep(me.Ctx, askForgottenEvery) == nil {
		if me.Incarnation.Load() != 0 || me.Phase().Stopping() {
			continue
		}
		addrs := seeds.Lookup(me.Ctx).Addrs
		for id, rec := range me.groups.View().Nodes {
			if !command.Ephemeral(id) && rec.State != command.NodeRemoved {
				addrs = append(addrs, rec.ClusterAddr)
			}
		}
		rebuilt, ownResponds := "", false
		for _, addr := range form.Distinct(addrs) {
			peer, err := form.HelloDialer(me.DialHello).Say(me.Ctx, addr, say)
			if me.endIfRemoved(err) {
				return
			}
			if errors.Is(err, errOtherBootstrap) {
				rebuilt = addr
			}
			if err != nil || peer.Agreed.Cluster() != me.ClusterID() {
				continue
			}
			if peer.Forgotten {
				me.Fail(fmt.Errorf("%w, according to node %s: restart it, and it joins with a new ID", local.ErrForgotten, peer.Self.ID))
				return
			}
			ownResponds = ownResponds || peer.Admitted || !command.Ephemeral(peer.Self.ID)
			if peer.Admitted {
				break
			}
		}
		if rebuilt != "" && !ownResponds { // otherwise a restart could take the clients to a stray node
			me.Fail(fmt.Errorf("%w: the cluster at %s was bootstrapped again: restart the gateway, and it joins with a new ID", local.ErrForgotten, rebuilt))
			return
		}
	}
}
