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

// A recovery is decided by one operator over what he has, without the nodes that it puts out. If these live,
// since only the network between them and him was broken, the recovered nodes are the ones that know less:
// their word must not end the others. So a recovery has an id, which the refusal of a node that it has put
// out names. A node that is in contact with a majority when it hears of a recovery notes that its cluster has
// outlived it, and is not bound by it from then on, also after a restart. Who comes back from the dead is
// bound by it, as by any removal.

// byRecovery stands before the id in the text of a refusal.
const byRecovery = " by recovery "

// outliveWithin is how long ago a majority must have answered a node for its cluster to count as one that
// lives.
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

// judge says what a caller is told, nil for who may come in. Whom a recovery has put out is refused from the
// first moment, before the control group is open: a leader that lives would replace what was recovered by its
// own log.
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

// putOut says whether a recovery has taken a node out. A survivor whose control group comes to it over the
// network knows it from nowhere else, and must not wait for that node.
func (b *recoveries) putOut(node string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.kept.Without[node] != ""
}

// outlives says whether a refusal comes from nodes that were recovered while this node's cluster lived.
func (me *Self) outlives(r *transport.RefusedError) bool {
	_, id, ok := strings.Cut(r.Message, byRecovery)
	if !ok {
		return false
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
		me.Log.Warn("the note about a recovery was not written: it is made again after a restart", zap.Error(err))
	}
	me.Log.Error("a node was recovered by itself while this cluster lived: it is a cluster of its own now, and what it says of removed nodes does not count here. "+
		"Stop it, delete its data directory, take it out with flotilla node remove, and let it join as a new node",
		zap.String("event", "guard.refused"), zap.String("reason", "recovered_alone"), zap.String("peer", r.NodeID), zap.String("recovery", id))
	return true
}
