package gateway

import (
	"context"
	"errors"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/lease"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// routingRenewals is how often a routing lease is renewed within its length. What remains of the lease
	// must outlast an election of the control leader.
	routingRenewals = 4
	// routingIdle is how long a gateway renews a routing lease that nothing uses. An idle cluster then spends
	// no CPU on it, and the next publish waits for one renewal.
	routingIdle = 10 * time.Second
)

// RequestFn sends a registration or a renewal to the control leader.
type RequestFn func(ctx context.Context, req lease.Request) (lease.Grant, error)

// errRetired stands for a renewal that is not wanted any more.
var errRetired = errors.New("this node has permanently released its lease")

var errOutOfService = errors.New("this node is out of service")

// renewer is the state of the goroutine that renews the leases. It has one request in flight at a time.
type renewer struct {
	gw      *Gateway
	request RequestFn
	seq     uint64
	last    lease.Grant // the newest one
	changed bool        // last came from a new leader or has new lengths, which the leader should hear back
	used    time.Time   // when the routing lease was last needed
	routing bool        // a routing lease was taken, and not dropped since
	logged  time.Time   // when a pause was last logged
	out     bool        // the node is out of service

	floors  map[uint32]uint64 // what the table must reach before it is used again
	checked map[uint32]uint64 // the floors at the last catchUp
	behind  time.Time         // since when publishes wait for the table; zero if they do not
	goal    map[uint32]uint64 // the floors at that time
}

// KeepLeases registers this process and renews its leases until the node stops.
func (gw *Gateway) KeepLeases(request RequestFn) {
	r := &renewer{gw: gw, request: request}
	for {
		began, err := time.Now(), errRetired
		if !gw.Phase().Retired() {
			err = r.renew()
		}
		if err != nil {
			gw.Log.Debug("lease renewal failed", zap.Error(err))
			began = time.Now()
		}
		gw.demand.release()
		if !r.sleep(r.interval(err) - time.Since(began)) {
			return
		}
		wasOut := r.out
		r.out = gw.OutOfService()
		switch inc := gw.Incarnation.Load(); {
		case inc == 0:
		case r.out && !wasOut:
			gw.loseLease(errOutOfService.Error())
		case !gw.lease.Held():
			gw.loseLease("it was not renewed in time")
		case gw.groups.Fenced() == inc:
			// That shard refuses this incarnation from now on. Its clients need a new incarnation.
			gw.loseLease("a shard has marked this process as lost")
		case !r.behind.IsZero() && time.Since(r.behind) > gw.groups.LeaseLength():
			// The clients are better off on another node.
			gw.loseLease("the routes of a shard did not arrive in time")
		}
	}
}

// busy reports whether the gateway needs a short routing lease at present.
func (r *renewer) busy() bool { return !r.used.IsZero() && time.Since(r.used) < routingIdle }

// interval returns the time between two renewals. A failed renewal is repeated soon, because a new control
// leader must be found well before a lease expires.
func (r *renewer) interval(err error) time.Duration {
	every := r.gw.groups.LeaseRenew()
	if r.last.Length > 0 { // this node may have heard of a new setting before its lease has that length
		every = min(every, r.last.Length/3)
	}
	switch {
	case err != nil && r.busy():
		return lane.Retry
	case err != nil:
		return every / 5
	case r.changed:
		return 0
	case r.busy() && r.last.Routing > 0:
		return min(every, r.last.Routing/routingRenewals)
	case r.busy(): // the table is behind
		return min(every, local.MinRoutingLease/2)
	}
	return every
}

// sleep waits for d, or until an idle gateway needs a renewal. It returns false when the node stops.
func (r *renewer) sleep(d time.Duration) bool {
	wake := r.gw.demand.wake
	if r.busy() {
		wake = nil
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-wake:
	case <-r.gw.Ctx.Done():
	}
	return r.gw.Ctx.Err() == nil
}

// nextRequest decides whether to ask for a routing lease. A gateway that gets no routes asks for none, because
// SUBACKs would wait for it. A gateway whose routes arrive late does ask, because otherwise new subscriptions
// could keep raising its floors ahead of its table.
func (r *renewer) nextRequest() lease.Request {
	gw := r.gw
	r.seq++
	req := lease.Request{Incarnation: gw.Incarnation.Load(), Term: r.last.Term, Seq: r.seq}
	if gw.demand.used.Swap(false) {
		r.used = time.Now()
	}
	if req.Incarnation == 0 {
		r.used, r.floors, r.checked = time.Time{}, nil, nil
	}
	if !r.busy() || gw.routes.Reaches(r.floors) {
		r.behind, r.goal = time.Time{}, nil
	} else if r.behind.IsZero() {
		r.behind, r.goal = time.Now(), r.floors
	}
	req.Routing = r.busy() && gw.routes.Reaches(r.goal)
	if !r.busy() {
		gw.lease.DropRouting()
		r.routing = false
	}
	req.Left, req.RoutingLeft = gw.lease.Left()
	return req
}

// renew sends one request and acts on the answer.
func (r *renewer) renew() error {
	gw := r.gw
	ctx, cancel := context.WithTimeout(gw.Ctx, gw.groups.RenewalTimeout())
	defer cancel()
	req := r.nextRequest()
	sent := time.Now()
	g, err := r.request(ctx, req)
	if err != nil {
		return err
	}
	r.changed = g.Term != r.last.Term || g.Length != r.last.Length
	r.last, r.floors = g, g.Floors
	gw.groups.NoteGrant(&g, req.Incarnation == 0)
	switch {
	case req.Incarnation == 0:
		if g.Incarnation != 0 {
			gw.beginIncarnation(g.Incarnation)
		}
		gw.lease.Extend(sent, g.Length)
	case req.Incarnation != g.Incarnation:
		gw.loseLease("the cluster has marked this node down")
		return nil
	case !gw.lease.Renew(sent, g.Length):
		gw.loseLease("it was renewed too late")
		return nil
	}
	gw.met.leaseHeld.Set(1)
	if g.Routing > 0 {
		r.takeRouting(&g, sent)
	}
	return nil
}

// beginIncarnation starts everything anew under a fresh incarnation.
func (gw *Gateway) beginIncarnation(inc uint64) {
	gw.Log.Info("lease acquired", zap.String("event", "lease.acquired"), zap.Uint64("incarnation", inc))
	gw.sink.reset()
	gw.routes.Begin(inc)
	gw.Incarnation.Store(inc)
	for _, l := range gw.groups.Lanes() {
		l.Reset(inc, local.ErrLaneReset)
	}
}

// loseLease stops routing and acknowledging, closes the clients' connections,
// and makes the next renewal register anew.
func (gw *Gateway) loseLease(why string) {
	gw.lease.Drop()
	if !gw.Phase().Retired() { // A node that stops or is removed releases its lease on purpose.
		gw.Log.Warn("lease lost: "+why, zap.String("event", "lease.lost"), zap.Uint64("incarnation", gw.Incarnation.Load()))
		gw.met.leaseLost.Inc()
	}
	gw.met.leaseHeld.Set(0)
	gw.Incarnation.Store(0)
	gw.routes.Begin(0)
	for _, l := range gw.groups.Lanes() {
		l.Reset(0, local.ErrLeaseLost)
	}
	gw.dropForwards()
	gw.demand.release()
	if closed := gw.server.CloseAll(mqtt.ServerUnavailable); closed > 0 {
		gw.Log.Info("clients disconnected after the loss of the lease", zap.Int("clients", closed))
	}
}

// followLimits adapts the lanes' timeouts to lease.lost_after, because they must outlast the wait for a node
// that is lost.
func (gw *Gateway) followLimits() {
	for _, l := range gw.groups.Lanes() {
		l.SetGiveUp(gw.groups.OutcomeLimit())
	}
	for _, t := range *gw.forwards.Load() {
		t.lane.SetGiveUp(2 * gw.groups.LeaseLength())
	}
}
