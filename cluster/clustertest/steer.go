package clustertest

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// StateOf returns what the control group says of a node, as far as n knows.
func StateOf(n *cluster.Node, node string) string { return n.Groups.View().Nodes[node].Status() }

// HoldLane holds back a node's commands for a shard until release is called.
func HoldLane(n *cluster.Node, shard uint32) (release func()) {
	l := n.Groups.Lane(shard)
	l.Mu.Lock()
	defer l.Mu.Unlock()
	l.Recovering = true
	return l.LeaderChanged
}

// Place commits where the replicas of a shard are to be. n must lead the control group.
func Place(ctx context.Context, n *cluster.Node, shard uint32, nodes ...string) error {
	place := command.AppendPlace(nil, &command.Place{Shard: shard, Replicas: nodes})
	entry := command.BuildEntry(nil, &command.Header{Time: n.Now()}, command.AppendBatch(nil, &command.BatchHeader{}, place))
	done := make(chan error, 1)
	n.Groups.Group(0).Propose(entry, func(_ any, _ uint64, err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// TakeLease declares a running node down. n must lead the control group.
func TakeLease(n *cluster.Node, node string) error {
	inc := n.Groups.View().Nodes[node].Incarnation
	_, err := n.Peers.Ask(n.Ctx, n.NodeID, wire.AskLeave, wire.Uint(wire.Bytes(nil, node), inc))
	return err
}
