package group

import (
	"slices"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/msgtime"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/route"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/statetest"
)

func TestGoneOwners_I6(t *testing.T) {
	node := func(inc uint64, up bool) *state.NodeInfo {
		return &state.NodeInfo{Incarnation: inc, Up: up}
	}
	view := &state.ControlView{Nodes: map[string]*state.NodeInfo{"up": node(5, true), "down": node(6, false), "again": node(9, true)}}
	got := goneOwners(view, []state.OwnerCount{
		{Node: "up", Incarnation: 5},
		{Node: "up", Incarnation: 7}, // the view is older
		{Node: "down", Incarnation: 6},
		{Node: "again", Incarnation: 8},
		{Node: "removed", Incarnation: 3},
	})
	if want := []ownerKey{{"down", 6}, {"again", 8}, {"removed", 3}}; !slices.Equal(got, want) {
		t.Errorf("gone: %v, want %v", got, want)
	}
}

// leaderAlways is a proposer whose merger never runs.
type leaderAlways struct{}

func (leaderAlways) Propose([]byte, func(any, uint64, error)) {}
func (leaderAlways) IsLeader() bool                           { return true }

// leadOf is the leader of a shard in which one command was applied, with a view of the control group in which
// nobody is up.
func leadOf(t *testing.T, cmd []byte) *Lead {
	t.Helper()
	mach := state.NewShard(1, state.Options{})
	if err := mach.Load(statetest.NewMemStore()); err != nil {
		t.Fatal(err)
	}
	entry := command.BuildEntry(nil, &command.Header{Time: 1}, command.AppendBatch(nil, &command.BatchHeader{}, cmd))
	if _, _, err := mach.Apply(1, entry); err != nil {
		t.Fatal(err)
	}
	gs := &Set{Node: &local.Node{Cfg: local.Config{Clock: time.Now}}, ControlState: state.NewControl()}
	gs.clocks = msgtime.NewClocks("n1", gs.Now)
	r := &Replica{State: mach, clock: &clock{wall: gs.Now}}
	return &Lead{
		gs: gs, State: mach, feed: route.NewFeed(1, 1, 0, nil, nil, zap.NewNop()), lostAt: map[ownerKey]time.Time{},
		merge: lane.NewMerger("n1", leaderAlways{}, gs.Now, 1<<20), stamper: &stamper{clock: &messageClock{gs: gs, r: r}},
	}
}

// TestUninformedLeader_I6 checks that a leader which has not heard from the control group since its
// election declares nobody lost: its view may be that of a log which is still replayed.
func TestUninformedLeader_I6(t *testing.T) {
	l := leadOf(t, command.AppendConnect(nil, &command.Connect{Key: command.SessionKey{ClientID: "c"}, Node: "n1", Incarnation: 5}))
	l.followView()
	if len(l.merge.Queue) != 0 {
		t.Fatal("a node that is not in an old view is declared lost")
	}
	l.informed.Store(true)
	l.followView()
	if len(l.merge.Queue) != 1 {
		t.Fatal("the loss of a node is not proposed")
	}
}

// TestShareHearsOfALostNode_I16: a shard that has a share, and none of its members' sessions, is told of the
// loss of their node: it would go on giving them messages for as long as the sessions' own shard has no
// leader.
func TestShareHearsOfALostNode_I16(t *testing.T) {
	l := leadOf(t, command.AppendShareMember(nil, &command.ShareMember{
		Filter: "$share/g/f", Member: command.SessionKey{ClientID: "c"}, Event: command.ShareJoin, Epoch: 1, Node: "n1", Incarnation: 5, Room: 10,
		Sub: command.Subscription{QoS: 1},
	}))
	l.informed.Store(true)
	l.followView()
	if len(l.merge.Queue) != 1 {
		t.Fatalf("%d commands are proposed, want that of the lost node", len(l.merge.Queue))
	}
	entry := command.BuildEntry(nil, &command.Header{Time: 2}, l.merge.Queue[0].Bytes)
	if _, _, err := l.State.Apply(2, entry); err != nil {
		t.Fatal(err)
	}
	if v := l.State.Shares("", 1); v[0].Members[0].Online || len(l.State.Owners()) != 0 {
		t.Errorf("the member is still connected: %+v", v)
	}
}
