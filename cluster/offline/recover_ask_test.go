package offline

import (
	"errors"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// portOf is the cluster port of a node that runs.
func portOf(t *testing.T, node, clusterID string) string {
	t.Helper()
	p, err := transport.OpenClusterPort(transport.ClusterConfig{
		Network: transport.TCP{}, Addr: "127.0.0.1:0", NodeID: node, ClusterID: func() string { return clusterID },
		Resolve: func(string) (string, bool) { return "", false },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.Close() })
	return p.Addr().String()
}

// TestRecoveryAsksWhetherMembersLive_I26: what a majority that lives has acknowledged must not be given up
// for what one node has, nor what a single other node has without a word.
func TestRecoveryAsksWhetherMembersLive_I26(t *testing.T) {
	for _, c := range []struct {
		name string
		run  map[string]string // cluster that a node says it is in, by node
		gone []string          // removed before
		want error
		says string
	}{
		{"nobody", nil, nil, nil, ""},
		{"a majority", map[string]string{"n2": "c1", "n3": "c1"}, nil, ErrRecoverNeedless, "2 of 3 members respond"},
		{"one other", map[string]string{"n3": "c1"}, nil, ErrRecoverRunning, "n3 (127.0.0.1:"},
		{"the original of a copied directory", map[string]string{"n1": "c1"}, nil, ErrRecoverRunning, "n1 (127.0.0.1:"},
		{"new nodes at the old addresses", map[string]string{"n2": "", "n3": "c2"}, nil, nil, ""},
		{"a node that was removed", map[string]string{"n3": "c1"}, []string{"n3"}, nil, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			v := &state.ControlView{ClusterID: "c1", Nodes: map[string]*state.NodeInfo{}}
			for _, id := range []string{"n1", "n2", "n3"} {
				rec := &state.NodeInfo{State: command.NodeReady}
				rec.ID, rec.ClusterAddr = id, "127.0.0.1:1"
				if in, ok := c.run[id]; ok {
					rec.ClusterAddr = portOf(t, id, in)
				}
				v.Nodes[id] = rec
			}
			for _, id := range c.gone {
				v.Nodes[id].State = command.NodeRemoved
			}
			r := &Recovery{view: v, dirs: []*recoverDir{{ident: &form.Identity{NodeID: "n1"}}}}
			err := r.refuseAlive(t.Context(), nil)
			if !errors.Is(err, c.want) || err != nil && !strings.Contains(err.Error(), c.says) {
				t.Errorf("%v, want %v: %s", err, c.want, c.says)
			}
		})
	}
}
