package member

import (
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/form"
	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// askRemovedEvery is how often a node that has not come back to its cluster asks whether it still belongs to it.
const askRemovedEvery = 3 * time.Second

// AskIfRemoved asks every address that this node knows, until the cluster has registered this process. Who was
// removed while it was down hears of it in no other way: nobody replicates to it, and it leads and calls nobody.
func (me *Self) AskIfRemoved() {
	seeds := form.NewSeeds(&me.Cfg, me.Log)
	for told := false; local.Sleep(me.Ctx, askRemovedEvery) == nil && me.Incarnation.Load() == 0; told = true {
		if !told {
			me.Log.Info("nothing was heard of the cluster yet: this node asks the others whether it still belongs to it", zap.String("event", "node.joining"), zap.String("cluster_id", me.ClusterID()))
		}
		addrs := seeds.Lookup(me.Ctx).Addrs
		for _, m := range me.ident.Agreed.Members {
			addrs = append(addrs, m.Addr)
		}
		for _, rec := range me.groups.View().Nodes {
			addrs = append(addrs, rec.ClusterAddr)
		}
		for _, addr := range form.Distinct(addrs) {
			conn, err := me.DialHello(me.Ctx, addr)
			if err == nil {
				_ = conn.Close() // to be let in was the question
			}
			if me.endIfRemoved(err) {
				return
			}
		}
	}
}

// endIfRemoved ends the node if it was refused by a member of its own cluster, which has it on record as removed.
func (me *Self) endIfRemoved(err error) bool {
	var r *transport.RefusedError
	if !errors.As(err, &r) || r.Status != transport.StatusRemoved || r.ClusterID != me.ClusterID() || me.outlives(r) {
		return false
	}
	other := ""
	if me.proof.NodeID != "" {
		other = ", with a certificate for another id (flotilla cluster ca issue)"
	}
	me.Fail(fmt.Errorf("%w: node %s was removed from cluster %s, as node %s says, and its identity is refused for good: delete %s, or start with another --data-dir, to join as a new node%s",
		local.ErrIdentity, me.NodeID, r.ClusterID, r.NodeID, me.Cfg.DataDir, other))
	return true
}

// ExpelRemoved ends the connections that removed nodes dialled before their removal: Admit only refuses what they dial
// next (I31). This node does not dial them any more either, and forgets its link to them.
func (me *Self) ExpelRemoved() {
	for id, rec := range me.groups.View().Nodes {
		if rec.State == command.NodeRemoved && id != me.NodeID {
			me.Port.Expel(id)
			me.peers.Links.Disconnect(id)
		}
	}
}
