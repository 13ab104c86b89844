package released

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// consume acknowledges messages and notes their payloads. While failing is set, it crashes at every 200th message of a
// connection. It then moves to the next node.
func consume(ctx context.Context, nodes []*harness.Node, filter string, failing *atomic.Bool, done *sync.Map) {
	for at := 0; ctx.Err() == nil; at++ {
		harness.Pause(ctx, 50*time.Millisecond)
		got, crashed := 0, false
		wait, cancel := context.WithTimeout(ctx, 5*time.Second)
		c, err := mqttc.Dial(wait, mqttc.Options{
			URL: "mqtt://" + nodes[at%len(nodes)].MQTTAddr(), ClientID: filter, SessionExpiry: 3600, ManualAck: true, ReceiveMaximum: 20,
			OnMessage: func(c *mqttc.Client, p *mqtt.Publish) {
				if got++; crashed || got%200 == 0 && failing.Load() {
					crashed = true
					c.Abort()
					return
				}
				done.Store(filter+" "+string(p.Payload), nil)
				_ = c.Ack(p.QoS, p.PacketID, mqtt.Success)
			},
		})
		if err == nil {
			if _, err := c.Subscribe(wait, mqtt.SubscribeFilter{Filter: filter, QoS: 1}); err == nil {
				select {
				case <-c.Done():
				case <-ctx.Done():
				}
			}
			c.Abort()
		}
		cancel()
	}
}

// upgradeQueues upgrades while a queue's worker and a stream's reader have messages in flight and fail.
func upgradeQueues(t *testing.T, from string) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: []string{"--set", "settings.shards=3"}, Bin: from})
	o := &operator{c: c}
	o.run(t, "stream", "create", "s", "--filter", "stream", "--max-age", "1d")
	o.run(t, "share", "create", "q", "--filter", "stream", "--ack-timeout", "10s", "--delivery-limit", "9")
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	var failing atomic.Bool
	var done sync.Map
	failing.Store(true)
	filters := []string{"$share/q/stream", "$stream/s@earliest"}
	for _, filter := range filters {
		wg.Go(func() { consume(t.Context(), c.Nodes, filter, &failing, &done) })
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	total := make(chan int, 1)
	go func() { total <- stream(ctx, c.Nodes) }()
	awaitDone := func(messages int) {
		harness.Wait(t, patience, fmt.Sprint(messages, " messages"), func(context.Context) error {
			for i := range messages * len(filters) {
				key := filters[i/messages] + " " + strconv.Itoa(i%messages)
				if _, ok := done.Load(key); !ok {
					return fmt.Errorf("%s is missing", key)
				}
			}
			return nil
		})
	}
	awaitDone(200)
	for _, n := range c.Nodes {
		n.Stop(t)
		n.Use(harness.Binary(t))
		n.Start(t)
		c.WaitHealthy(t, patience)
		o.run(t, "cluster", "verify")
	}
	awaitCurrentLevel(t, o)
	stop()
	failing.Store(false)
	awaitDone(<-total)
	o.run(t, "cluster", "verify")
}
