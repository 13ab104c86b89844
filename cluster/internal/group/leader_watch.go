package group

import (
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
)

// leaderPoll is the shortest interval at which a waiting request checks for a new leader. The interval grows
// with the wait, because thousands of requests may wait at once.
const leaderPoll = 20 * time.Millisecond

// UntilNewLeader returns a context for a request to node, the presumed leader of a group. The context is
// cancelled when this node learns that another one leads. A request to a frozen leader would otherwise wait
// until its link times out. The caller must call done.
func (gs *Set) UntilNewLeader(ctx context.Context, group uint32, node string) (_ context.Context, done func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	began, before := time.Now(), gs.knownLeader(group)
	watch := time.AfterFunc(leaderPoll, func() {
		for {
			if now := gs.knownLeader(group); now != "" && now != node && now != before {
				cancel(local.ErrNoLeader)
			}
			if local.Sleep(ctx, max(leaderPoll, time.Since(began)/10)) != nil {
				return
			}
		}
	})
	return ctx, func() {
		watch.Stop()
		cancel(nil)
	}
}

// knownLeader is LeaderOf without a guess.
func (gs *Set) knownLeader(group uint32) string {
	if group == 0 || gs.ServingReplica(group) != nil {
		if g := gs.Group(group); g != nil {
			id, _ := g.Leader()
			return id
		}
	}
	gs.mu.Lock()
	defer gs.mu.Unlock()
	return gs.hints[group]
}

// askWhileLeader asks node, the presumed leader of a group, and gives up when another node leads.
func (gs *Set) askWhileLeader(ctx context.Context, group uint32, node string, q byte, body []byte) ([]byte, error) {
	if node != gs.NodeID {
		var done func()
		ctx, done = gs.UntilNewLeader(ctx, group, node)
		defer done()
	}
	return gs.peers.Ask(ctx, node, q, body)
}
