package member

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// askRemovedEvery is how often an unregistered process asks whether its node is still a member.
const askRemovedEvery = 3 * time.Second

// AskIfRemoved dials every known address until the cluster has registered this process. A node that was
// removed while it was down has no other way to learn that. No leader replicates to it, and it dials no node.
func (me *Self) AskIfRemoved() {
	if me.Cfg.Ephemeral {
		me.askIfForgotten()
		return
	}
	seeds := form.NewSeeds(&me.Cfg, me.Log).Through(me.Port)
	for told := false; local.Sleep(me.Ctx, askRemovedEvery) == nil && me.Incarnation.Load() == 0; told = true {
		if !told {
			me.Log.Info("no contact with the cluster yet: checking with the other nodes whether this node was removed", zap.String("event", "node.joining"), zap.String("cluster_id", me.ClusterID()))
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
				_ = conn.Close() // the handshake has shown that this node is not refused
			}
			if me.endIfRemoved(err) {
				return
			}
		}
	}
}

// endIfRemoved ends the node if a member of its own cluster has refused it as removed. It reports whether it
// has ended the node.
func (me *Self) endIfRemoved(err error) bool {
	var r *transport.RefusedError
	if !errors.As(err, &r) || r.Status != transport.StatusRemoved || r.ClusterID != me.ClusterID() || me.ignoresRemoval(r) {
		return false
	}
	if me.Cfg.Ephemeral {
		me.Fail(fmt.Errorf("%w: it was removed, according to node %s", local.ErrForgotten, r.NodeID))
		return true
	}
	if _, id, recovered := strings.Cut(r.Message, byRecovery); recovered {
		me.stopForRecovery(r.NodeID, id)
		return true
	}
	other := ""
	if me.proof.NodeID != "" && me.Cfg.JoinArgument == nil {
		other = ", with a certificate for a different ID (flotilla cluster ca issue)"
	}
	me.FailRemoved(fmt.Errorf("%w: node %s was removed from cluster %s, according to node %s, and its ID cannot be reused: move %s aside, or start with another --data-dir, to join as a new node%s",
		local.ErrIdentity, me.NodeID, r.ClusterID, r.NodeID, me.Cfg.DataDir, other))
	return true
}

// ExpelRemoved closes the connections that removed nodes dialled before their removal, because admitPeer
// refuses only new ones (I31). It also drops this node's links to them, so that they are not dialled again.
func (me *Self) ExpelRemoved() {
	for id, rec := range me.groups.View().Nodes {
		if rec.State == command.NodeRemoved && id != me.NodeID {
			me.Port.Expel(id)
			me.peers.Links.Disconnect(id)
		}
	}
}
