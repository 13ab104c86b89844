package control

import (
	"context"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/grouptest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/lease"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// soleLeader leads a control group of nodes that are ready and down.
func soleLeader(t *testing.T, nodes ...string) (*Control, *leader, *soleLog) {
	t.Helper()
	c := follower(t, grouptest.New(t))
	log := &soleLog{mach: c.groups.ControlState}
	ctx, cancel := context.WithCancel(t.Context())
	l := &leader{merge: lane.NewMerger(c.NodeID, log, c.Now, 1<<20), cancel: cancel, done: make(chan struct{}), turn: make(chan struct{}, 1), confirm: func(context.Context) error { return nil }}
	go func() { defer close(l.done); l.merge.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-l.done })
	c.takeOverLeases(l, 1)
	c.lead.Store(l)
	form := &command.Form{ClusterID: "c", Shards: 1, Replicas: 1}
	for _, id := range nodes {
		form.Nodes = append(form.Nodes, command.Node{ID: id, Roles: []string{local.RoleGateway}})
	}
	if _, err := l.commit(ctx, command.AppendForm(nil, form)); err != nil {
		t.Fatal(err)
	}
	return c, l, log
}

// soleLog is a control group of one: what is proposed is applied at once. applied is called before the
// proposer hears of it.
type soleLog struct {
	mach    *state.Control
	applied func()
}

func (*soleLog) IsLeader() bool { return true }

func (g *soleLog) Propose(entry []byte, done func(any, uint64, error)) {
	index := g.mach.Applied() + 1
	rs, err := g.mach.Apply(index, entry)
	if g.applied != nil {
		g.applied()
	}
	done(rs, index, err)
}

// register gives a node a lease, as if it had just come up.
func register(t *testing.T, c *Control, node string) error {
	t.Helper()
	_, err := c.grant(t.Context(), command.Node{ID: node}, lease.Request{})
	return err
}

// follower is the Control of a node that does not lead.
func follower(t *testing.T, groups *group.Set) *Control {
	groups.Cfg.DataDir = t.TempDir()
	return Open(nil, groups, nil)
}
