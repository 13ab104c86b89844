package member

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/grouptest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/lease"
	"github.com/flotilla-mqtt/flotilla/cluster/offline"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// TestARecoveryStopsTheOtherNodes_I26: a node stops and stays stopped even if it has a majority, unless its own
// cluster has already given up the recovered node.
func TestARecoveryStopsTheOtherNodes_I26(t *testing.T) {
	survivor := t.TempDir()
	if err := offline.NoteRecovery(survivor, "r1", []string{"n2"}); err != nil {
		t.Fatal(err)
	}
	var book recoveries
	if err := book.load(survivor); err != nil {
		t.Fatal(err)
	}
	if err := book.judge("n7", true); err != transport.ErrRemoved {
		t.Errorf("a node that was removed otherwise is told %v", err)
	}
	if err := book.judge("n7", false); err != nil {
		t.Errorf("a member is told %v", err)
	}
	open := func(node string, admit func(transport.PeerInfo) error) *transport.ClusterPort {
		p, err := transport.OpenClusterPort(transport.ClusterConfig{
			Network: transport.TCP{}, Addr: "127.0.0.1:0", NodeID: node, ClusterID: func() string { return "c1" },
			Resolve: func(string) (string, bool) { return "", false }, Admit: admit,
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { p.Close() })
		return p
	}
	recovered := open("n1", func(p transport.PeerInfo) error { return book.judge(p.NodeID, false) })
	_, _, refused := open("n2", nil).DialPeer(t.Context(), recovered.Addr().String(), transport.KindJoin)
	if !errors.Is(refused, transport.ErrRemoved) {
		t.Fatal(refused)
	}
	for _, c := range []struct {
		name  string
		kept  offline.Recoveries
		lives bool // has a majority now
		ends  bool
	}{
		{name: "no majority", ends: true},
		{name: "a majority", lives: true, ends: true},
		{name: "ignored by an earlier version", kept: offline.Recoveries{Outlived: []string{"r1"}}},
		{name: "recovered too", kept: offline.Recoveries{Without: map[string]string{"n1": "r2"}}},
	} {
		dir := t.TempDir()
		if err := c.kept.Save(dir); err != nil {
			t.Fatal(err)
		}
		me := &Self{lease: lease.New(), groups: grouptest.New(t), ident: &form.Identity{Agreed: &form.Agreement{ClusterID: "c1"}}}
		me.Node = me.groups.Node
		me.formed.Store(true)
		me.Cfg.DataDir = dir
		if err := me.recoveries.load(dir); err != nil {
			t.Fatal(err)
		}
		if c.lives {
			me.lease.Extend(time.Now(), time.Minute)
		}
		if me.endIfRemoved(fmt.Errorf("dial: %w", refused)) != c.ends {
			t.Errorf("%s: ends %v", c.name, !c.ends)
		}
		if err := me.recoveries.load(dir); errors.Is(err, local.ErrIdentity) != c.ends {
			t.Errorf("%s: the next start returns %v", c.name, err)
		}
	}
}

// TestRecoveryPutsNodesOut_I26: a survivor without a replica of the control group does not wait for the nodes that its
// recovery has left behind. The control group would tell it so, but comes to it only when it is in.
func TestRecoveryPutsNodesOut_I26(t *testing.T) {
	dir := t.TempDir()
	if err := offline.NoteRecovery(dir, "r1", []string{"n2"}); err != nil {
		t.Fatal(err)
	}
	me := &Self{Node: &local.Node{NodeID: "n4"}}
	me.groups = grouptest.New(t)
	if err := me.recoveries.load(dir); err != nil {
		t.Fatal(err)
	}
	if me.endIfRemoved(&transport.RefusedError{Status: transport.StatusRemoved, NodeID: "n2"}) {
		t.Error("the old cluster has stopped a recovered node")
	}
	if !me.removed("n2") || me.removed("n5") {
		t.Errorf("n2, which is put out: %v; n5, which is not: %v", me.removed("n2"), me.removed("n5"))
	}
}
