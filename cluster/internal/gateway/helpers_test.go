package gateway

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/publish"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/grouptest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// inLane is the first command that a lane holds.
func inLane(t *testing.T, l *lane.Lane) command.Command {
	t.Helper()
	b, err := command.DecodeBatch(command.AppendBatch(nil, &command.BatchHeader{}, l.Open.Body))
	if err != nil {
		t.Fatal(err)
	}
	it := b.Commands()
	var c command.Command
	if ok, err := it.Next(&c); !ok || err != nil {
		t.Fatalf("the lane holds %x (%v)", l.Open.Body, err)
	}
	return c
}

// withOneLane returns a gateway without peers, whose lane keeps the commands that it takes.
func withOneLane(t *testing.T) (*Gateway, *lane.Lane) {
	t.Helper()
	groups := grouptest.AtLevel(t, local.KnownFeatureLevel)
	gw := &Gateway{Node: groups.Node, groups: groups, flows: publish.NewFlows(), throttling: func() bool { return false }}
	gw.keyed, gw.fetches[1] = newKeyedRoutes(gw), make(chan struct{}, maxRemoteFetches)
	return gw, groups.Lane(1)
}
