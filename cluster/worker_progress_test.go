package cluster_test

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// busyWorker has one job with a timeout of 2 s, and 20 other messages that bypass its session queue.
type busyWorker struct {
	filter     string
	qos        byte
	receiveMax uint16
	// hangs puts the job before the other messages, and never acknowledges it.
	hangs bool
}

func TestAcknowledgingEarlierMessagesIsProgress(t *testing.T) {
	for name, w := range map[string]busyWorker{
		"subscription":      {filter: "t/#", qos: 1},
		"QoS 2":             {filter: "t/#", qos: 2},
		"stream":            {filter: "$stream/s", qos: 1},
		"job is not sent":   {filter: "t/#", qos: 1, receiveMax: 1},
		"job is the oldest": {filter: "t/#", qos: 1, hangs: true},
	} {
		clustertest.SimulateSubtest(t, name, w.test)
	}
}

func (w busyWorker) test(t *testing.T) {
	nodes, _ := clustertest.Form(t, 1, func(cfg *cluster.Config) { cfg.Settings.Shards = 1 })
	n, ctx := nodes[0], t.Context()
	succeeds(n.CreateStream(ctx, view.NewStream{Name: "s", Filter: "t/#"}))(t)
	succeeds(n.DeclareQueue(ctx, view.NewQueue{Name: "q", Filter: "job", QueueOptions: view.QueueOptions{AckTimeoutS: 2}}))(t)
	received := make(chan mqtt.Publish, 30)
	c := succeeds(clustertest.Connect(ctx, t, mqttc.Options{
		URL: "mqtt://" + n.Addrs().MQTT, ClientID: "w", Clean: true, ManualAck: true, ReceiveMaximum: w.receiveMax,
		OnMessage: func(_ *mqttc.Client, p *mqtt.Publish) { received <- mqtt.Publish{QoS: p.QoS, PacketID: p.PacketID} },
	}))(t)
	defer c.Abort()
	clustertest.Subscribe(t, c, w.filter, w.qos)
	clustertest.Subscribe(t, c, "$share/q/job", 1)
	publisher := clustertest.Dial(t, n, "p", true, nil)
	defer publisher.Abort()
	if w.hangs {
		clustertest.Publish(t, publisher, "job", "x", 1)
		<-received
	}
	for range 20 {
		clustertest.Publish(t, publisher, "t/a", "x", w.qos)
	}
	if time.Sleep(time.Second); !w.hangs {
		clustertest.Publish(t, publisher, "job", "x", 1)
	}
	for i := range 21 {
		time.Sleep(time.Second)
		select {
		case <-c.Done():
			if !w.hangs || i > 3 {
				t.Errorf("the worker was disconnected after %d acknowledgements", i)
			}
			return
		default:
		}
		p := <-received
		_ = c.Ack(p.QoS, p.PacketID, mqtt.Success) // the next round notices a closed connection
	}
	eventuallyEqual(t, "the queue", 0, func() int { return int(shareNamed(t, n, "q").Queue) })
}
