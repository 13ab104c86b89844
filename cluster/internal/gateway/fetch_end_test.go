package gateway_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func TestFetchReportsTheEndOfTheInbox(t *testing.T) {
	clustertest.Simulate(t, testFetchReportsTheEndOfTheInbox)
}

func testFetchReportsTheEndOfTheInbox(t *testing.T) {
	store, remote := clustertest.WithGateway(t, func(c *cluster.Config) { c.Settings.Shards = 1 })
	c := clustertest.Dial(t, store, "c", false, nil)
	clustertest.Subscribe(t, c, "t", 1)
	for range 3 {
		clustertest.Publish(t, c, "t", "x", 1)
	}
	info, _ := store.Groups.ServingReplica(1).State.Session(command.SessionKey{ClientID: "c"})
	for _, n := range []*cluster.Node{store, remote} {
		clustertest.WaitFor(t, 10*time.Second, "the end of the inbox", func() string {
			p, err := n.Gateway.Fetch(t.Context(), command.SessionRef{SessionKey: info.Key, Epoch: info.Epoch}, 0, 1, 1)
			if err != nil || p.End != 4 {
				return fmt.Sprintf("got %d, %v, want 4", p.End, err)
			}
			return ""
		})
	}
}
