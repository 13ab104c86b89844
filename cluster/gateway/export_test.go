package gateway

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// Sharers is how many connections of this node count as members of shares.
func (gw *Gateway) Sharers() int { return int(gw.sharers.count.Load()) }

// Ordering is how many messages wait for a retained one, or are one that is on its way.
func (gw *Gateway) Ordering() int { return int(gw.order.busy.Load()) }

// PendingReplays is how many filters of a session are not at the end of their retained messages.
func (gw *Gateway) PendingReplays(client string) int {
	key := command.SessionKey{ClientID: client}
	return len(gw.groups.Replica(gw.groups.SessionShard(key)).State.Replays(key))
}
