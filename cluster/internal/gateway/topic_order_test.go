package gateway_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestRetainedMeetsNewSubscription_I14: a retained message waits in its gateway's lane while somebody
// subscribes in the topic's own shard, and reads nothing: the message comes.
func TestRetainedMeetsNewSubscription_I14(t *testing.T) {
	t.Parallel()
	nodes, _ := clustertest.Form(t, 3, func(c *cluster.Config) { c.Settings.Shards = 1 })
	pub := clustertest.Dial(t, nodes[0], "pub", true, nil)
	defer pub.Abort()
	var in clustertest.Inbox
	sub := clustertest.Dial(t, nodes[1], "sub", false, in.OnMessage)
	defer sub.Abort()
	release := clustertest.HoldLane(nodes[0], 1)
	acked := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		_, err := pub.Publish(ctx, &mqtt.Publish{Topic: []byte("t"), Payload: []byte("on"), QoS: 1, Retain: true})
		acked <- err
	}()
	clustertest.WaitFor(t, 10*time.Second, "the message to wait in its lane", func() string {
		if nodes[0].Gateway.Ordering() == 0 {
			return "it has not come"
		}
		return ""
	})
	clustertest.Subscribe(t, sub, "t", 1)
	clustertest.WaitFor(t, 10*time.Second, "sub to have read what is retained: nothing", func() string {
		x, err := nodes[1].ExplainClient(t.Context(), "sub")
		if err != nil {
			return err.Error()
		}
		return strings.Join(x.Replays, " ")
	})
	release()
	if err := <-acked; err != nil {
		t.Fatal(err)
	}
	in.WaitFor(t, "t=on")
}
