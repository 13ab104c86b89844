package admin_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
)

// The gateway has no replica, so it reads sessions by RPC, and each node has some of the clients.
func TestTopAndSelectionsSpanNodes(t *testing.T) {
	clustertest.Simulate(t, testTopAndSelectionsSpanNodes)
}

func testTopAndSelectionsSpanNodes(t *testing.T) {
	store, gateway := clustertest.WithGateway(t, func(c *cluster.Config) { c.Settings.Shards = 2 })
	ctx := t.Context()
	if _, err := store.ChangeSettings(ctx, map[string]string{"mqtt.slow_after": "1s"}, false); err != nil {
		t.Fatal(err)
	}
	deaf, err := clustertest.Connect(ctx, t, mqttc.Options{URL: "mqtt://" + store.Addrs().MQTT, ClientID: "deaf", SessionExpiry: 3600, ManualAck: true})
	if err != nil {
		t.Fatal(err)
	}
	defer deaf.Abort()
	clustertest.Subscribe(t, deaf, "a", 1)
	var publishers []*mqttc.Client
	for i, n := range []*cluster.Node{store, gateway, store} {
		c := clustertest.Dial(t, n, fmt.Sprint("p", i), true, nil)
		defer c.Abort()
		for range i + 1 {
			clustertest.Publish(t, c, "a", "x", 1)
		}
		publishers = append(publishers, c)
	}

	clustertest.WaitFor(t, time.Minute, "the clients, by messages", func() string {
		var ids []string
		for q, more := (view.Query{Limit: 1}), true; more; more = q.After != "" {
			p, err := gateway.SelectClients(ctx, q, view.Selection{Sort: "-messages_in", Filters: []string{"messages_in>0"}})
			if err != nil || len(p.Items) != 1 || p.Count != 3 {
				return fmt.Sprintf("%+v, %v", p, err)
			}
			ids, q.After = append(ids, p.Items[0].ClientID), p.Next
		}
		if !slices.Equal(ids, []string{"p2", "p1", "p0"}) {
			return fmt.Sprint(ids)
		}
		return ""
	})
	clustertest.WaitFor(t, time.Minute, "the stuck consumer", func() string {
		for _, c := range publishers[:2] { // keeps their rates above 0, however long this takes
			clustertest.Publish(t, c, "b", "x", 1)
		}
		top, err := gateway.Top(ctx, 1, view.TopByMessages)
		if err != nil || len(top.NoisyClients) != 1 || len(top.BusyTopics) != 1 || top.BusyTopics[0].Topic != "b" ||
			len(top.SlowConsumers) != 1 || top.SlowConsumers[0].State != view.ClientSlow || top.SlowAfterS != 1 || len(top.Missing) > 0 {
			return fmt.Sprintf("%+v, %v", top, err)
		}
		p, err := gateway.MatchSessions(ctx, view.Query{Limit: 1}, view.Selection{Sort: "-inbox_depth"}, view.SessionSelector{})
		if err != nil || p.Count != 4 || p.Next == "" || p.Items[0].ClientID != "deaf" || !p.Items[0].Slow || p.Items[0].Inflight != 6 {
			return fmt.Sprintf("%+v, %v", p, err)
		}
		e, err := gateway.ExplainClient(ctx, "deaf")
		if err != nil || !strings.Contains(strings.Join(e.Reasons, "\n"), "oldest unacknowledged message") {
			return fmt.Sprintf("%q, %v", e.Reasons, err)
		}
		return ""
	})

	other := view.WithTenant(ctx, "1")
	if top, err := gateway.Top(other, 10, view.TopByBytes); err != nil || len(top.NoisyClients)+len(top.BusyTopics)+len(top.SlowConsumers) > 0 {
		t.Errorf("another tenant sees %+v, %v", top, err)
	}
	if p, err := gateway.SelectClients(other, view.Query{Limit: 9}, view.Selection{Sort: "client_id"}); err != nil || p.Count != 0 {
		t.Errorf("another tenant sees %+v, %v", p, err)
	}
	if p, err := gateway.MatchSessions(other, view.Query{Limit: 9}, view.Selection{Sort: "client_id"}, view.SessionSelector{}); err != nil || p.Count != 0 {
		t.Errorf("another tenant sees %+v, %v", p, err)
	}
}

func TestTopIncludesClosedConnections(t *testing.T) {
	clustertest.Simulate(t, testTopIncludesClosedConnections)
}

func testTopIncludesClosedConnections(t *testing.T) {
	store, gateway := clustertest.WithGateway(t, func(c *cluster.Config) { c.Settings.Shards = 1 })
	clustertest.WaitFor(t, time.Minute, "one entry for the closed connections on both nodes", func() string {
		for _, n := range []*cluster.Node{store, gateway} { // repeated in case the window has passed
			c := clustertest.Dial(t, n, "uploader", true, nil)
			clustertest.Publish(t, c, "bulk", "x", 1)
			_ = c.Close()
		}
		for {
			top, err := store.Top(t.Context(), 10, view.TopByMessages)
			if err != nil || len(top.NoisyClients) != 1 {
				return fmt.Sprintf("%+v, %v", top, err)
			}
			if c := top.NoisyClients[0]; c.State == view.ClientDisconnected && c.Node == gateway.ID() {
				return ""
			}
			time.Sleep(10 * time.Millisecond) // until the teardown, or the end of the window
		}
	})
	top, err := store.Top(view.WithTenant(t.Context(), "1"), 10, view.TopByMessages)
	if err != nil || len(top.NoisyClients) > 0 {
		t.Errorf("another tenant sees %+v, %v", top, err)
	}
}
