package gateway

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// Under limits.connect_rate clients come one by one, and each CONNECT would have a commit of its own. That is
// most of its cost. While the limit holds clients back, the CONNECTs of a shard therefore wait for each other.

const (
	// gatherConnects is how many CONNECTs of a node should meet. More would hold up the messages of others.
	gatherConnects = 4
	// gatherMost bounds the wait. The client has waited in the accept queue already.
	gatherMost = 200 * time.Millisecond
)

var errSuperseded = fmt.Errorf("%w: the client has sent a newer CONNECT", session.ErrUnavailable)

// gathering has the CONNECTs that wait. The zero value is ready.
type gathering struct {
	waiting sync.Map // gatherKey to *context.CancelCauseFunc
}

// gatherKey has the user, so that nobody ends the wait of another user's client.
type gatherKey struct {
	session command.SessionKey
	user    string
}

// wait returns after d. A newer CONNECT of the same client ends the wait with an error. Otherwise the older one
// might leave second, and take the session from the connection that lives.
func (g *gathering) wait(ctx context.Context, c *command.Connect, d time.Duration) error {
	key := gatherKey{c.Key, c.Username}
	if older, ok := g.waiting.LoadAndDelete(key); ok {
		(*older.(*context.CancelCauseFunc))(errSuperseded)
	}
	if d == 0 {
		return nil
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	g.waiting.Store(key, &cancel)
	defer g.waiting.CompareAndDelete(key, &cancel)
	return local.Sleep(ctx, d)
}

// gatherTime is how long a CONNECT waits before it leaves for its shard.
func (gw *Gateway) gatherTime(shard uint32) time.Duration {
	if !gw.throttling() {
		return 0
	}
	return untilTurn(gw.Cfg.Clock(), shard, gw.groups.View().Shards, gw.Cfg.ConnectRate)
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
