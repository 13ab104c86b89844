package member

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport"
)

const (
	// probeSeedsEvery is how often a node looks for another bootstrap at the addresses of --join.
	probeSeedsEvery = 10 * time.Second
	// conflictShown is how long the status reports a node of another bootstrap after the last contact.
	conflictShown = 3 * probeSeedsEvery
	// maxConflicts bounds the nodes that are reported. Further ones are still rejected.
	maxConflicts = 16
)

var (
	errOtherBootstrap = fmt.Errorf("%w: the two nodes belong to different bootstraps of their cluster ID", transport.ErrWrongCluster)
	errNoBootstrapID  = fmt.Errorf("%w: an initial member does not know its bootstrap ID yet", transport.ErrNotFormed)
)

// otherBootstrapError is errOtherBootstrap from a permanent node.
type otherBootstrapError struct{ peer transport.PeerInfo }

// Error implements error.
func (*otherBootstrapError) Error() string { return errOtherBootstrap.Error() }

// Unwrap returns the sentinel.
func (*otherBootstrapError) Unwrap() error { return errOtherBootstrap }

// bootstraps is what a node knows of its own bootstrap and of others with the same cluster ID.
type bootstraps struct {
	mu sync.Mutex
	// own is from the data directory or from a peer. The control group overrides it.
	own form.BootstrapID
	// initialRuns has the run IDs of the initial members, if this process has bootstrapped the cluster with them.
	initialRuns map[string]string
	// conflicts has the nodes of other bootstraps, by node ID.
	conflicts map[string]conflict
}

type conflict struct {
	reason string
	seen   time.Time
}

// BootstrapID returns as much of the cluster's bootstrap ID as this node knows.
func (me *Self) BootstrapID() form.BootstrapID {
	var id form.BootstrapID
	if v := me.groups.View(); v.Formed() {
		id = form.BootstrapIDOf(v.Settings)
	}
	me.bootstraps.mu.Lock()
	defer me.bootstraps.mu.Unlock()
	if own := me.bootstraps.own; len(own) > len(id) && !own.Conflicts(id) {
		return own
	}
	return id
}

// runFormation bootstraps or joins a cluster, and keeps what the handshakes have shown of its bootstrap.
func (me *Self) runFormation(f *form.Formation) error {
	var last transport.PeerInfo
	runs := map[string]string{}
	f.Dial = func(ctx context.Context, addr string) (conn net.Conn, err error) {
		conn, last, err = me.Port.DialPeer(ctx, addr, transport.KindJoin)
		me.roll.note(addr, last, err)
		runs[last.NodeID] = last.Run
		return conn, err
	}
	if err := f.Run(me.Ctx, me.Hellos); err != nil {
		return err
	}
	b := &me.bootstraps
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case me.ident.Joined:
		b.own = form.BootstrapID(last.BootstrapID) // of the member that has admitted this node
	case me.proof.ClusterID != "": // without certificates, the cluster ID is unique
		b.initialRuns = map[string]string{}
		for _, m := range me.ident.Agreed.Members {
			b.initialRuns[m.ID] = runs[m.ID]
		}
	}
	return nil
}

// checkBootstrap rejects and reports a node of another bootstrap. The port calls it in every handshake.
func (me *Self) checkBootstrap(p transport.PeerInfo, dialled bool) error {
	if p.BootstrapID == "" || p.ClusterID == "" || p.ClusterID != me.ClusterID() {
		return nil
	}
	own := me.BootstrapID()
	if own == "" {
		return me.bootstraps.learn(p, dialled)
	}
	if !own.Conflicts(form.BootstrapID(p.BootstrapID)) {
		return nil
	}
	if command.Ephemeral(p.NodeID) { // it has no data, and exits by itself
		return errOtherBootstrap
	}
	reason := fmt.Sprintf("node %s at %s belongs to another bootstrap of this cluster ID (%s, but node %s has %s): "+
		"these are two clusters with separate data; stop the nodes of the one that clients should not use",
		p.NodeID, local.HostOf(p.Addr.String()), p.BootstrapID, me.NodeID, own)
	if me.bootstraps.note(p.NodeID, reason) {
		me.Log.Error(reason, zap.String("event", "guard.refused"), zap.String("reason", "other_bootstrap"), zap.String("peer", p.NodeID))
	}
	return &otherBootstrapError{peer: p}
}

// learn protects an initial member until the first log entry tells it the bootstrap ID. It takes the ID from
// another initial member and rejects all other nodes, because the leader of an earlier bootstrap would replace
// its log.
func (b *bootstraps) learn(p transport.PeerInfo, dialled bool) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.initialRuns == nil {
		return nil
	}
	if run, initial := b.initialRuns[p.NodeID]; !initial || !dialled && run != p.Run {
		return errNoBootstrapID
	}
	b.own = form.BootstrapID(p.BootstrapID)
	return nil
}

// note records contact with a node of another bootstrap, and reports whether that node is new in the status.
func (b *bootstraps) note(node, reason string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.expireLocked()
	_, known := b.conflicts[node]
	if !known && len(b.conflicts) >= maxConflicts {
		return false
	}
	b.conflicts[node] = conflict{reason: reason, seen: time.Now()}
	return !known
}

func (b *bootstraps) expireLocked() {
	maps.DeleteFunc(b.conflicts, func(_ string, c conflict) bool { return time.Since(c.seen) > conflictShown })
}

// BootstrapReasons returns a sentence for the cluster's status about each node of another bootstrap, about
// another site that was promoted too, and about each node that has returned after a recovery.
func (me *Self) BootstrapReasons() (out []string) {
	out = me.recoveries.reasons()
	if reason := me.PromotionConflict(); reason != "" {
		out = append(out, reason)
	}
	b := &me.bootstraps
	b.mu.Lock()
	defer b.mu.Unlock()
	b.expireLocked()
	for _, node := range slices.Sorted(maps.Keys(b.conflicts)) {
		out = append(out, b.conflicts[node].reason)
	}
	return out
}

// watchBootstrap stores the bootstrap ID once it is known, and then looks for other bootstraps until the node stops.
func (me *Self) watchBootstrap() {
	for !me.BootstrapID().Complete() {
		if local.Sleep(me.Ctx, returnEvery) != nil {
			return
		}
	}
	id := me.BootstrapID()
	if err := id.Save(me.Cfg.DataDir); err != nil {
		me.Log.Warn("could not save the bootstrap ID, it will be read from the control group after a restart", zap.Error(err))
	}
	if me.proof.ClusterID == "" {
		return
	}
	// A member's --join may have names that no longer exist.
	seeds := form.NewSeeds(&me.Cfg, zap.NewNop()).Through(me.Port)
	for me.Ctx.Err() == nil {
		me.probeSeeds(seeds)
		_ = local.Sleep(me.Ctx, probeSeedsEvery)
	}
}

// probeSeeds does a handshake with each address of --join. Two clusters with different members would otherwise
// meet only when a node starts.
func (me *Self) probeSeeds(seeds *form.Seeds) {
	var all sync.WaitGroup
	for _, addr := range seeds.Lookup(me.Ctx).Addrs {
		all.Go(func() {
			if conn, _, err := me.Port.DialPeer(me.Ctx, addr, transport.KindJoin); err == nil {
				_ = conn.Close()
			}
		})
	}
	all.Wait()
}
