package gateway

import (
	"context"
	"errors"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// MayRoute reports whether this node may match a message, let a client in or acknowledge. The node must hold
// its lease and have the whole route table: with a partial table a message would miss subscribers. No node
// may route while a backup is being restored.
func (gw *Gateway) MayRoute() bool {
	return gw.lease.Held() && gw.routes.Whole.Load() && gw.groups.View().Restore == nil
}

// RenewFn asks the control leader to renew the lease of an incarnation, or with 0 to register this process.
// It returns the incarnation that the node has from now on.
type RenewFn func(ctx context.Context, incarnation uint64) (uint64, error)

// errRetired stands for a renewal that is not wanted any more.
var errRetired = errors.New("this node has given its lease back for good")

// KeepLease registers this process and renews its lease until the node stops.
func (gw *Gateway) KeepLease(renew RenewFn) {
	for {
		err := errRetired
		if !gw.Phase().Retired() {
			err = gw.renewOnce(renew)
		}
		if err != nil {
			gw.Log.Debug("lease renewal failed", zap.Error(err))
		}
		if local.Sleep(gw.Ctx, gw.renewAfter(err)) != nil {
			return
		}
		switch inc := gw.Incarnation.Load(); {
		case inc == 0:
		case !gw.lease.Held():
			gw.loseLease("it was not renewed in time")
		case gw.groups.Fenced() == inc:
			// That shard refuses this incarnation from now on. Its clients need a new incarnation.
			gw.loseLease("a shard has taken this process for gone")
		}
	}
}

// renewAfter returns the time until the next renewal. A failed renewal is repeated soon, because a new
// control leader must be found well before the lease ends.
func (gw *Gateway) renewAfter(err error) time.Duration {
	if err != nil {
		return gw.groups.LeaseRenew() / 5
	}
	return gw.groups.LeaseRenew()
}

func (gw *Gateway) renewOnce(renew RenewFn) error {
	ctx, cancel := context.WithTimeout(gw.Ctx, gw.groups.LeaseRenew())
	defer cancel()
	inc := gw.Incarnation.Load()
	sent := time.Now()
	got, err := renew(ctx, inc)
	if err != nil {
		return err
	}
	switch {
	case inc == 0:
		if got != 0 {
			gw.beginIncarnation(got)
		}
		gw.lease.Extend(sent, gw.groups.LeaseLength())
	case inc != got:
		gw.loseLease("the cluster has marked this node down")
		return nil
	case !gw.lease.Renew(sent, gw.groups.LeaseLength()):
		gw.loseLease("it was renewed too late")
		return nil
	}
	gw.met.leaseHeld.Set(1)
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
	gw.Log.Warn("lease lost: "+why, zap.String("event", "lease.lost"), zap.Uint64("incarnation", gw.Incarnation.Load()))
	gw.met.leaseLost.Inc()
	gw.met.leaseHeld.Set(0)
	gw.Incarnation.Store(0)
	gw.routes.Begin(0)
	for _, l := range gw.groups.Lanes() {
		l.Reset(0, local.ErrLeaseLost)
	}
	gw.dropForwards()
	closed := gw.server.CloseAll(mqtt.ServerUnavailable)
	gw.Log.Info("clients disconnected after the loss of the lease", zap.Int("clients", closed))
}
