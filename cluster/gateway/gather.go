package gateway

import (
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/local"
)

// Under limits.connect_rate clients come one by one, and each CONNECT would have a commit of its own. That is
// most of its cost. While the limit holds clients back, the CONNECTs of a shard therefore wait for each other.

const (
	// gatherConnects is how many CONNECTs of a node should meet. More would hold up the messages of others.
	gatherConnects = 4
	// gatherMost bounds the wait. The client has waited in the accept queue already.
	gatherMost = 200 * time.Millisecond
)

// gather returns when a CONNECT may leave for its shard.
func (gw *Gateway) gather(ctx context.Context, shard uint32) error {
	if !gw.throttling() {
		return nil
	}
	return local.Sleep(ctx, untilTurn(gw.Cfg.Clock(), shard, gw.groups.View().Shards, gw.Cfg.ConnectRate))
}

// untilTurn is the time until the next turn of a shard. The shards take their turns one after the other, by the
// wall clock. So the CONNECTs of nodes with the same rate and time meet, too.
func untilTurn(now time.Time, shard, shards uint32, rate float64) time.Duration {
	round := time.Duration(min(float64(gatherMost), gatherConnects*float64(shards)/rate*float64(time.Second)))
	if round <= 0 {
		return 0
	}
	return now.Truncate(round).Add(round+round*time.Duration(shard)/time.Duration(shards)).Sub(now) % round
}
