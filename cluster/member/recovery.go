package member

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/offline"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// An operator recovers a cluster from the nodes within reach, and the recovery puts the other nodes out.
// Those nodes may still run behind a broken network. Then the recovered nodes know less, and their refusals
// must not end the others.
//
// So each recovery has an id, and the refusals name it. A node that hears of a recovery while in contact with
// a majority notes that its cluster has outlived it. The node ignores that recovery from then on, also after
// a restart. A node that was really down obeys the recovery like any removal.

// byRecovery stands before the id in the text of a refusal.
const byRecovery = " by recovery "

// outliveWithin is how recently a majority must have answered a node for its cluster to count as alive.
const outliveWithin = 30 * time.Second

// recoveries is what a running node knows of recoveries.
type recoveries struct {
	mu   sync.Mutex
	kept offline.Recoveries // guarded by mu
}

func (b *recoveries) load(dir string) (err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.kept, err = offline.LoadRecoveries(dir)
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

// outlives reports whether a refusal comes from nodes that were recovered while this node's cluster lived.
func (me *Self) outlives(r *transport.RefusedError) bool {
	_, id, ok := strings.Cut(r.Message, byRecovery)
	if !ok {
		return false
	}
	if me.Cfg.Ephemeral { // it has nothing to lose, so only a lease that it holds now keeps it running
		return me.lease.Held()
	}
	b := &me.recoveries
	b.mu.Lock()
	defer b.mu.Unlock()
	if slices.Contains(b.kept.Outlived, id) {
		return true
	}
	if age := me.lease.Age(); age < 0 || age > outliveWithin {
		return false
	}
	b.kept.Outlived = append(b.kept.Outlived, id)
	if err := b.kept.Save(me.Cfg.DataDir); err != nil {
		me.Log.Warn("could not save the record of a recovery, it will be created again after a restart", zap.Error(err))
	}
	me.Log.Error("a node was recovered while this cluster was still running: it now forms a separate cluster, and this cluster ignores the removals that it reports. "+
		"Stop it, move its data directory aside, remove it with flotilla node remove, and let it join as a new node",
		zap.String("event", "guard.refused"), zap.String("reason", "recovered_alone"), zap.String("peer", r.NodeID), zap.String("recovery", id))
	return true
}
