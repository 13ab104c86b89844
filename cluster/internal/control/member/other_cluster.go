package member

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// askOthersFor bounds how long a cluster of one looks for others at its start.
const askOthersFor = 3 * time.Second

// RefuseOtherCluster returns an error if this node has founded a cluster by itself and --join now names
// another cluster. The node's clients would stay alone, and nobody would notice. A cluster with more members
// is not checked, because its --join may hold an old address.
func (me *Self) RefuseOtherCluster() error {
	v := me.groups.View()
	for id, rec := range v.Nodes {
		if id != me.NodeID && rec.State != command.NodeRemoved {
			return nil
		}
	}
	if me.ident.Joined || len(me.Cfg.Join) == 0 || me.Cfg.BootstrapExpect > 0 {
		return nil
	}
	if len(me.groups.Group(0).Members()) > 1 { // after a crash, only the log may have the nodes that joined
		return nil
	}
	ctx, cancel := context.WithTimeout(me.Ctx, askOthersFor)
	defer cancel()
	alone := false
	for _, addr := range form.NewSeeds(&me.Cfg, me.Log).Lookup(ctx).Addrs {
		conn, info, err := me.Port.DialPeer(ctx, addr, transport.KindJoin)
		if err == nil {
			_ = conn.Close() // the handshake has told which node is there
		}
		var other *otherBootstrapError
		if errors.As(err, &other) {
			info, err = other.peer, nil
		} else if info.ClusterID == v.ClusterID && info.BootstrapID != "" {
			continue // it belongs to this bootstrap, so it was admitted just before the crash
		}
		if info.NodeID == me.NodeID {
			continue
		}
		alone = true
		if err == nil && info.ClusterID != "" && v.Nodes[info.NodeID] == nil {
			return fmt.Errorf("%w: node %s bootstrapped its own cluster %s, but --join points to node %s at %s, which is in another cluster. To keep serving its data, omit --join. To join that cluster without the data, move %s aside and start again",
				local.ErrIdentity, me.NodeID, v.ClusterID, info.NodeID, addr, me.Cfg.DataDir)
		}
	}
	if alone {
		me.Log.Warn("this node has its own cluster, so --join has no effect: joining another cluster needs an empty data directory",
			zap.String("event", "node.joining"), zap.String("cluster_id", v.ClusterID), zap.Strings("join", me.Cfg.Join))
	}
	return nil
}
