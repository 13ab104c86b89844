package member

import (
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/grouptest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// TestWaitingNamesWhoIsMissing: a node that waits says who answers, who does not and why, and how many are
// missing.
func TestWaitingNamesWhoIsMissing(t *testing.T) {
	refused := fmt.Errorf("dial peer b:1: %w", &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED})
	node := func(id, cluster string) transport.PeerInfo { return transport.PeerInfo{NodeID: id, ClusterID: cluster} }
	for _, c := range []struct {
		name  string
		edit  func(*Self)
		roll  map[string]transport.PeerInfo // "" does not answer
		wants []string
	}{
		{
			"a typing error", func(me *Self) { me.Cfg.BootstrapExpect = 3 },
			map[string]transport.PeerInfo{"a:1": node("n1", ""), "b:1": {}, "c:1": node("n3", "")},
			[]string{"2 of 3 initial members are reachable: n1, n3; no response from b:1 (connection refused)"},
		},
		{
			"too few addresses", func(me *Self) { me.Cfg.BootstrapExpect = 3 },
			map[string]transport.PeerInfo{"a:1": node("n1", ""), "c:1": node("n3", "")},
			[]string{"2 of 3", "1 missing, and --join lists no other address: list all initial members"},
		},
		{
			"a node that the others do not name", func(me *Self) { me.Cfg.BootstrapExpect = 2 }, map[string]transport.PeerInfo{"b:1": node("n2", "")},
			[]string{"2 of 2", "its address must be in --join on every node"},
		},
		{
			"a survivor without a quorum", func(me *Self) { me.Cfg.BootstrapExpect = 2 }, map[string]transport.PeerInfo{"b:1": node("n2", "c1")},
			[]string{"n2 is already in a cluster"},
		},
		{
			"only itself", func(*Self) {}, map[string]transport.PeerInfo{"a:1": node("n1", "")},
			[]string{"no cluster member has admitted this node yet: a:1 (this node itself)"},
		},
		{
			"no majority", func(me *Self) { me.formed.Store(true) }, map[string]transport.PeerInfo{"b:1": {}, "c:1": node("n3", "c1")},
			[]string{"2 of 4 members are reachable, a majority is needed; missing: n2 (b:1: connection refused)"},
		},
		{
			"no majority after a recovery without one", func(me *Self) {
				me.formed.Store(true)
				me.recoveries.kept.Without = map[string]string{"n4": "r1"}
			}, map[string]transport.PeerInfo{"b:1": {}, "c:1": node("n3", "c1")},
			[]string{"2 of 3 members are reachable, a majority is needed; missing: n2 (b:1: connection refused)"},
		},
		{"served", func(me *Self) { me.Take(local.Serve) }, nil, []string{""}},
	} {
		t.Run(c.name, func(t *testing.T) {
			me := &Self{Node: &local.Node{NodeID: "n1"}, ident: &form.Identity{NodeID: "n1", Agreed: &form.Agreement{Members: []form.Member{
				{ID: "n1", Addr: "a:1"}, {ID: "n2", Addr: "b:1"}, {ID: "n3", Addr: "c:1"}, {ID: "n4", Addr: "d:1"},
			}}}}
			me.Cfg.Join = []string{"a:1"}
			me.groups = grouptest.New(t)
			c.edit(me)
			for addr, info := range c.roll {
				var err error
				if info.NodeID == "" {
					err = refused
				}
				me.roll.note(addr, info, err)
			}
			got := me.WaitsFor()
			for _, want := range c.wants {
				if !strings.Contains(got, want) || want == "" && got != "" {
					t.Errorf("got %q, want %q", got, want)
				}
			}
		})
	}
}
