package member

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/offline"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// A recovery removes the nodes that took no part in it, but those may still form a quorum among themselves. The
// recovered nodes name the recovery when they refuse such a node, which then stops and stays stopped.
// cluster/offline/DESIGN.md explains why a running majority is no exception.

// byRecovery precedes the ID in the text of a refusal.
const byRecovery = " by recovery "

// returnShown is how long the status reports the return of a node that a recovery has removed. The node calls only
// once, so the report must last long enough for monitoring to see it.
const returnShown = 10 * time.Minute

// recoveries is what a running node knows of recoveries.
type recoveries struct {
	mu   sync.Mutex
	kept offline.Recoveries // guarded by mu
	// returned has the last contact with each node of kept.Without.
	returned map[string]time.Time // guarded by mu
}

// load fails if a recovery has stopped this node.
func (b *recoveries) load(dir string) error {
	kept, err := offline.LoadRecoveries(dir)
	err = errors.Join(err, offline.CheckNotStopped(dir))
	b.mu.Lock()
	defer b.mu.Unlock()
	b.kept, b.returned = kept, map[string]time.Time{}
	return err
}

// judge returns the refusal for a calling node, or nil if the node may come in. A node that a recovery has
// put out is refused even before the control group is open. Otherwise a surviving leader would replace the
// recovered state with its own log.
func (b *recoveries) judge(node string, removed bool) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if id := b.kept.Without[node]; id != "" {
		return fmt.Errorf("%w%s%s", transport.ErrRemoved, byRecovery, id)
	}
	if removed {
		return transport.ErrRemoved
	}
	return nil
}

// putOut reports whether a recovery has taken a node out. A survivor must not wait for such a node. If the
// survivor gets its control group over the network, it has no other way to know.
func (b *recoveries) putOut(node string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.kept.Without[node] != ""
}

// outlived reports whether an earlier version has decided to ignore a recovery.
func (b *recoveries) outlived(id string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Contains(b.kept.Outlived, id)
}

// ignoresRemoval reports whether this node keeps running although a peer refuses it as removed.
func (me *Self) ignoresRemoval(r *transport.RefusedError) bool {
	_, id, recovered := strings.Cut(r.Message, byRecovery)
	switch {
	case !recovered: // after a recovery or a promotion of both sites, each cluster may have removed the other's nodes
		return me.removed(r.NodeID)
	case me.Cfg.Ephemeral: // it follows the nodes that renew its lease
		return me.lease.Held()
	}
	return me.removed(r.NodeID) || me.recoveries.outlived(id)
}

// stopForRecovery stops this node, and keeps it from starting again.
func (me *Self) stopForRecovery(peer, id string) {
	err := offline.NoteStopped(me.Cfg.DataDir, id)
	me.Log.Error("the cluster was recovered without this node, which stops and keeps its data",
		zap.String("event", "guard.refused"), zap.String("reason", "recovered_alone"), zap.String("peer", peer), zap.String("recovery", id))
	me.Fail(errors.Join(offline.StoppedError(me.Cfg.DataDir), err))
}

// noteReturn raises the alarm if a recovery has removed the peer, and the peer still has its data.
func (me *Self) noteReturn(p transport.PeerInfo) {
	b := &me.recoveries
	if !b.putOut(p.NodeID) || p.ClusterID != me.ClusterID() || command.Ephemeral(p.NodeID) {
		return
	}
	b.mu.Lock()
	last := b.returned[p.NodeID]
	b.returned[p.NodeID] = time.Now()
	b.mu.Unlock()
	if time.Since(last) > returnShown {
		me.Log.Error(returnReason(p.NodeID), zap.String("event", "guard.refused"), zap.String("reason", "returned_after_recovery"), zap.String("peer", p.NodeID))
	}
}

// reasons returns a sentence for the cluster's status about each removed node that has returned recently.
func (b *recoveries) reasons() (out []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, node := range slices.Sorted(maps.Keys(b.returned)) {
		if time.Since(b.returned[node]) <= returnShown {
			out = append(out, returnReason(node))
		}
	}
	return out
}

func returnReason(node string) string {
	return fmt.Sprintf("node %s has returned after a recovery removed it: make sure that it has stopped, and keep its data directory, "+
		"which may hold acknowledged messages that this cluster lacks", node)
}
