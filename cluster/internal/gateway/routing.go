package gateway

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/lease"
)

// Serves reports whether this node may let a client in and propose its commands. The node must hold its node
// lease, have a current view, and have the routes of every shard. No node serves while a backup is being restored.
func (gw *Gateway) Serves() bool { return gw.lease.Held() && gw.hasRoutes() }

func (gw *Gateway) hasRoutes() bool {
	v := gw.groups.View()
	return gw.routes.Whole.Load() && v.Restore == nil && gw.groups.KeepsUp(v)
}

// MayRoute reports whether this node may match a message that it already has: it serves, and holds its routing
// lease too. A call also counts as a use of that lease, which an idle gateway does not renew.
func (gw *Gateway) MayRoute() bool {
	if !gw.hasRoutes() {
		return false
	}
	gw.demand.note()
	return gw.lease.Routes()
}

// MayRouteSince is MayRoute for a message that was already waiting at the given time. See lease.RoutesFor.
func (gw *Gateway) MayRouteSince(read time.Time) bool {
	return gw.hasRoutes() && gw.lease.RoutesFor(read)
}

// awaitRouting pauses a publish until the gateway may match it. It fails if the node stops serving, which the
// renewer enforces within lease.lost_after.
func (gw *Gateway) awaitRouting(ctx context.Context) error {
	if gw.MayRoute() {
		return nil
	}
	gw.demand.paused.Add(1)
	defer gw.demand.paused.Add(-1)
	for read := time.Now(); ; {
		renewed := gw.demand.nextRenewal()
		switch {
		case !gw.Serves():
			return local.ErrLeaseLost
		case ctx.Err() != nil: // for example after a takeover
			return local.ErrLeaseLost
		case gw.lease.RoutesFor(read):
			return nil
		}
		gw.demand.note()
		select {
		case <-renewed:
		case <-ctx.Done():
		case <-gw.Ctx.Done():
			return local.ErrStopped
		}
	}
}

// routingDemand connects the publishes that need the routing lease with the goroutine that renews it.
type routingDemand struct {
	used   atomic.Bool   // since the last renewal
	wake   chan struct{} // capacity 1: renew now, unless renewals are frequent already
	paused atomic.Int64  // publishes that wait for the lease
	// lapses counts how often the lease was taken after it had expired or was dropped. A takeover may have gone
	// ahead without this node in each of those gaps.
	lapses atomic.Uint64

	mu      sync.Mutex
	renewed chan struct{} // guarded by mu; nil while nobody waits
}

// note records a use of the routing lease. Most calls only read.
func (d *routingDemand) note() {
	if !d.used.Load() && !d.used.Swap(true) {
		select {
		case d.wake <- struct{}{}:
		default: // a wake-up is already pending
		}
	}
}

// nextRenewal returns a channel that is closed when the leases may have changed.
func (d *routingDemand) nextRenewal() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.renewed == nil {
		d.renewed = make(chan struct{})
	}
	return d.renewed
}

// release wakes the paused publishes.
func (d *routingDemand) release() {
	d.mu.Lock()
	renewed := d.renewed
	d.renewed = nil
	d.mu.Unlock()
	if renewed != nil {
		close(renewed)
	}
}

// floorPoll is how often a gateway that catches up checks its route table.
const floorPoll = 2 * time.Millisecond

// pauseLogEvery limits the log lines about pauses.
const pauseLogEvery = 10 * time.Second

// takeRouting makes a granted routing lease valid, if the table reaches the grant's floors soon.
func (r *renewer) takeRouting(g *lease.Grant, sent time.Time) {
	gw := r.gw
	if !r.catchUp(g.Routing / routingRenewals) {
		return
	}
	if _, left := gw.lease.Left(); left == 0 && !local.Planted("resume-without-owner-check") {
		gw.demand.lapses.Add(1) // before a publish can see the new lease
	}
	gap := gw.lease.ExtendRouting(sent, g.Routing)
	if gap > 0 {
		gw.met.routingExpired.Inc()
		gw.met.routingPaused.Add(gap.Seconds())
	}
	if gap > 0 && time.Since(r.logged) > pauseLogEvery {
		r.logged = time.Now()
		gw.Log.Info("publishes were paused: the routing lease was renewed late", zap.Duration("pause", gap), zap.Duration("lease", g.Routing))
	}
	if gap > 0 || !r.routing {
		for _, l := range gw.groups.LedShards() {
			l.Origins.Wake()
		}
	}
	r.routing = true
}

// catchUp waits until the table has reached the floors, and reports whether it did within limit.
func (r *renewer) catchUp(limit time.Duration) bool {
	gw := r.gw
	news := false
	for shard, floor := range r.floors {
		news = news || floor > r.checked[shard]
	}
	if !news {
		return true
	}
	ctx, cancel := context.WithTimeout(gw.Ctx, limit)
	defer cancel()
	for !gw.routes.Reaches(r.floors) {
		if local.Sleep(ctx, floorPoll) != nil {
			return false
		}
	}
	r.checked = r.floors
	return true
}
