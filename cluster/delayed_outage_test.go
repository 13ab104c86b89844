package cluster_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// nameWhere appends to a name until it meets a condition.
func nameWhere(name string, ok func(string) bool) string {
	for i := 0; ; i++ {
		if longer := fmt.Sprint(name, i); ok(longer) {
			return longer
		}
	}
}

func TestLargeDelayedMessagesForAnUnavailableShardHoldUpNoOthers(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		nodes, _ := clustertest.Form(t, 1, func(cfg *cluster.Config) { cfg.Settings.Shards = 2 })
		n, partition := nodes[0], router.Partition{Count: router.DelayedPartitions}
		source := n.Gateway.ShardOf("", partition.Key(router.StreamKey(router.DelayedStream)))
		inSource := func(key string) bool { return n.Gateway.ShardOf("", key) == source }
		topic := func(prefix string) string {
			return nameWhere(prefix, func(topic string) bool { return partition.Takes([]byte(topic)) })
		}
		down := nameWhere("q", func(name string) bool { return !inSource("$share/" + name + "/down/#") })
		up := nameWhere("q", func(name string) bool { return inSource("$share/" + name + "/up/#") }) + "/up/#"
		succeeds(n.DeclareQueue(t.Context(), view.NewQueue{Name: down, Filter: "down/#"}))(t)
		var got atomic.Int64
		c := clustertest.Dial(t, n, nameWhere("c", inSource), false, func(*mqttc.Client, *mqtt.Publish) { got.Add(1) })
		defer c.Abort()
		clustertest.Subscribe(t, c, "$share/"+up, 1)

		const stuck = 70
		large := make([]byte, command.LargePayload)
		for i := range stuck {
			clustertest.Send(t, c, mqtt.Publish{Topic: []byte("$delayed/30/" + topic(fmt.Sprint("down/", i, "/"))), Payload: large, QoS: 1})
		}
		clustertest.Send(t, c, mqtt.Publish{Topic: []byte("$delayed/31/" + topic("up/")), Payload: large, QoS: 1})
		clustertest.Publish(t, c, "$delayed/31/"+topic("up/"), "small", 1)
		time.Sleep(28 * time.Second)
		release := clustertest.HoldLane(n, 3-source)
		time.Sleep(8 * time.Second)
		if got.Load() != 2 {
			t.Errorf("%d of 2 messages for the available shard have arrived", got.Load())
		}
		release()
		eventuallyEqual(t, "the queue of the other shard", stuck, func() int { return int(shareNamed(t, n, down).Queue) })
	})
}
