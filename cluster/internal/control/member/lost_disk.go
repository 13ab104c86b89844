package member

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/internal/lib/durable"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// A member that starts with an empty directory and without --join bootstraps a second cluster. Only its former peers
// can tell, and they do so by dialling it as one of their own.

const (
	// newClusterAge is for how long a cluster of one yields to such a call. After that it may be the wanted cluster,
	// which stray nodes must not stop.
	newClusterAge = time.Hour
	// claimWait is how long it waits for such a call before it accepts its first client. Peers dial once a second, and
	// TCP may repeat a SYN only after two.
	claimWait = 3 * time.Second
	// claimedFile names the cluster that has called. The node does not start while the file exists.
	claimedFile = "member-of"
)

// isNewAndAlone reports whether this node has recently bootstrapped a cluster that no other node has joined.
func (me *Self) isNewAndAlone() bool {
	return me.Formed() && len(me.ident.Agreed.Members) == 1 && !me.ident.Joined && !me.hasPeers() &&
		me.Now() < me.ident.CreatedAt+newClusterAge.Milliseconds()
}

// hasPeers reports whether the cluster has another permanent member.
func (me *Self) hasPeers() bool {
	for id, rec := range me.groups.View().Nodes {
		if id != me.NodeID && rec.State != command.NodeRemoved && !command.Ephemeral(id) {
			return true
		}
	}
	return false
}

// noteClaim passes on a call from another cluster that takes this node for its member. A generated ID was lost with
// the disk, so any ID may then have been this node's.
func (me *Self) noteClaim(p transport.PeerInfo) {
	if p.To == "" || p.To != me.NodeID && me.Cfg.NodeID != "" || !me.isNewAndAlone() {
		return
	}
	if p.ClusterID != me.ClusterID() || me.BootstrapID().Conflicts(form.BootstrapID(p.BootstrapID)) {
		select {
		case me.claims <- p:
		default: // one is enough
		}
	}
}

// stopIfClaimed stops this node after a claim, and keeps it from starting again.
func (me *Self) stopIfClaimed() {
	select {
	case <-me.Ctx.Done():
	case p := <-me.claims:
		for !me.groups.View().Formed() { // the port opens before the stored members are loaded
			if local.Sleep(me.Ctx, local.Poll) != nil {
				return
			}
		}
		if me.hasPeers() {
			return
		}
		err := durable.Replace(filepath.Join(me.Cfg.DataDir, claimedFile), []byte(p.ClusterID+"\n"))
		me.Log.Error("this node has bootstrapped a second cluster, and stops", zap.String("event", "guard.refused"),
			zap.String("reason", "second_cluster"), zap.String("peer", p.NodeID), zap.String("cluster_id", p.ClusterID), zap.String("member", p.To))
		me.Fail(errors.Join(claimedError(me.Cfg.DataDir), err))
	}
}

// checkNotClaimed returns an error if an earlier process has stopped after a claim.
func checkNotClaimed(dir string) error {
	_, err := os.Stat(filepath.Join(dir, claimedFile))
	switch {
	case err == nil:
		return claimedError(dir)
	case errors.Is(err, fs.ErrNotExist):
		return nil
	}
	return err
}

func claimedError(dir string) error {
	return fmt.Errorf("%w: this node is a member of another cluster, but found %s empty and bootstrapped a second one: "+
		"check --data-dir and that the volume is mounted. If its disk was lost, move the directory aside, and start with --join and "+
		"a new node ID (docs/recovery.md). To keep the second cluster, remove this node from the other one, and delete %s",
		local.ErrIdentity, dir, filepath.Join(dir, claimedFile))
}

// AwaitClaims gives the former peers of a new node the time to call, if other machines can reach its cluster port.
func (me *Self) AwaitClaims() error {
	if !me.isNewAndAlone() || local.IsLoopback(local.HostOf(me.Port.Addr().String())) {
		return nil
	}
	age := time.Duration(max(0, me.Now()-me.ident.CreatedAt)) * time.Millisecond
	return errors.Join(local.Sleep(me.Ctx, claimWait-age), me.Failure())
}

// WarnWithoutJoin logs once that this member would bootstrap a second cluster after the loss of its disk.
func (me *Self) WarnWithoutJoin() {
	if len(me.Cfg.Join) == 0 && me.hasPeers() && !me.warnedJoin.Swap(true) {
		me.Log.Warn("join is not set, so this node would bootstrap a second cluster if it lost its data directory: "+
			"list the other members in join", zap.String("event", "config.warning"))
	}
}
