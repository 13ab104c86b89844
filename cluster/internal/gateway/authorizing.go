package gateway

import (
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// authorizingTimeout is how much a node that hangs can add to the CONNECTs of its former clients.
const authorizingTimeout = 250 * time.Millisecond

// AuthorizingElsewhere implements session.Sessions. It reads from the shard's leader, because a follower
// may not know a connection that is only milliseconds old.
func (gw *Gateway) AuthorizingElsewhere(ctx context.Context, key command.SessionKey) (epoch uint64, ok bool) {
	routing := gw.groups.Routing()
	if routing == nil {
		return 0, false
	}
	ctx, cancel := context.WithTimeout(ctx, authorizingTimeout)
	defer cancel()
	leader := gw.groups.LeaderOf(routing.SessionShard(key))
	if leader == "" {
		return 0, false
	}
	body := wire.Ref(nil, command.SessionRef{SessionKey: key})
	// Unlike AskLeader, this does not forget the leader if the short timeout expires.
	resp, err := gw.peers.Ask(ctx, leader, wire.AskSessionNode, body)
	node := string(resp)
	if err != nil || node == "" || node == gw.NodeID || !placement.Up(gw.groups.View(), node) {
		return 0, false
	}
	resp, err = gw.peers.Ask(ctx, node, wire.AskAuthorizing, body)
	d := wire.Dec{B: resp}
	ok, epoch = d.Bool(), d.Uint()
	return epoch, ok && err == nil
}

// answerSessionNode handles wire.AskSessionNode.
func (gw *Gateway) answerSessionNode(_ context.Context, d *wire.Dec) ([]byte, error) {
	key := d.Ref().SessionKey
	if err := d.Err(); err != nil {
		return nil, err
	}
	if routing := gw.groups.Routing(); routing != nil {
		if r := gw.groups.ServingReplica(routing.SessionShard(key)); r != nil {
			return []byte(r.State.SessionNode(key)), nil
		}
	}
	return nil, local.ErrNoLeader
}

// answerAuthorizing handles wire.AskAuthorizing.
func (gw *Gateway) answerAuthorizing(_ context.Context, d *wire.Dec) ([]byte, error) {
	key := d.Ref().SessionKey
	if err := d.Err(); err != nil {
		return nil, err
	}
	c, _ := gw.server.Client(key)
	return wire.Uint(wire.Bool(nil, gw.server.Authorizing(key)), c.Epoch), nil
}
