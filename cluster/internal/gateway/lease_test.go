package gateway

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/grouptest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// TestLeaseIsRenewedAsTheClusterSays: the lease is as long as the cluster says, so the interval must be the
// cluster's, too. A node that kept its own would lose its lease, and its clients, again and again.
func TestLeaseIsRenewedAsTheClusterSays(t *testing.T) {
	groups := grouptest.Formed(t,
		command.Setting{Key: setting.KeyLeaseRenew, Value: "1000"}, command.Setting{Key: setting.KeyLeaseLost, Value: "5000"})
	groups.Cfg.Lease = local.LeaseConfig{Renew: 10 * time.Second, LostAfter: 30 * time.Second}
	gw := &Gateway{Node: groups.Node, groups: groups}
	if got := (&renewer{gw: gw}).interval(nil); got != time.Second {
		t.Errorf("a lease of %v is renewed after %v", groups.LeaseLength(), got)
	}
}
