package grouptest

import (
	"testing"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/statetest"
)

// New returns the Set of node n1, with the default configuration and an empty control group.
func New(t testing.TB) *group.Set {
	t.Helper()
	var node *local.Node
	node = local.New("n1", local.DefaultConfig(), zap.NewNop(), func(err error) { node.NoteFailure(err) })
	t.Cleanup(func() { node.End(local.ErrStopped) })
	gs := group.New(node, nil, nil, nil, nil)
	if err := gs.ControlState.Load(statetest.NewMemStore()); err != nil {
		t.Fatal(err)
	}
	return gs
}

// Apply applies commands to the control group, as one entry.
func Apply(t testing.TB, gs *group.Set, cmds []byte) {
	t.Helper()
	entry := command.BuildEntry(nil, &command.Header{Time: 1}, command.AppendBatch(nil, &command.BatchHeader{}, cmds))
	if _, err := gs.ControlState.Apply(gs.ControlState.Applied()+1, entry); err != nil {
		t.Fatal(err)
	}
}

// Formed returns the Set of a cluster that n1 has formed alone, with one shard and these settings.
func Formed(t testing.TB, settings ...command.Setting) *group.Set {
	t.Helper()
	return formedAt(t, local.KnownFeatureLevel, settings)
}

func formedAt(t testing.TB, level uint32, settings []command.Setting) *group.Set {
	t.Helper()
	gs := New(t)
	Apply(t, gs, command.AppendForm(nil, &command.Form{
		ClusterID: "c", Nodes: []command.Node{{ID: "n1", FeatureLevel: level}}, Shards: 1, Replicas: 1, Settings: settings,
	}))
	return gs
}

// AtLevel is Formed for a node that is up and knows no more than a feature level. Its lane takes commands and
// keeps them.
func AtLevel(t testing.TB, level uint32) *group.Set {
	t.Helper()
	gs := formedAt(t, level, nil)
	Apply(t, gs, command.AppendNodeUp(nil, &command.NodeUp{Node: command.Node{ID: "n1", FeatureLevel: level}}))
	v := gs.View()
	if v.FeatureLevel != level {
		t.Fatalf("the cluster is at level %d, want %d", v.FeatureLevel, level)
	}
	gs.OpenLanes(v)
	gs.Incarnation.Store(v.Nodes["n1"].Incarnation)
	gs.Lane(1).Reset(gs.Incarnation.Load(), nil)
	return gs
}
