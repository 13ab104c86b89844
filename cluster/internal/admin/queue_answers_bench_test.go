package admin_test

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// BenchmarkAnswers lets one worker with a prefetch of 64 drain a backlog on three nodes, with PUBACKs and with answers.
func BenchmarkAnswers(b *testing.B) {
	nodes, _ := clustertest.Form(b, 3, func(*cluster.Config) {})
	kinds := map[string]view.QueueOptions{
		"puback": {Prefetch: 64}, "explicit": {Prefetch: 64, ExplicitAck: true}, "keyed": {Prefetch: 64, ExplicitAck: true, OrderKey: "2"},
	}
	took, round := map[string]time.Duration{}, 0
	for b.Loop() {
		round++
		for kind, o := range kinds {
			took[kind] += drainQueue(b, nodes[0], fmt.Sprint(kind, round), o)
		}
	}
	b.ReportMetric(float64(round*benchJobs)/took["puback"].Seconds(), "puback-jobs/s")
	b.ReportMetric(took["puback"].Seconds()/took["explicit"].Seconds(), "explicit/puback")
	b.ReportMetric(took["puback"].Seconds()/took["keyed"].Seconds(), "keyed/puback")
}

const benchJobs, benchKeys = 20_000, 200

func drainQueue(b *testing.B, n *cluster.Node, name string, o view.QueueOptions) time.Duration {
	if _, err := n.DeclareQueue(b.Context(), view.NewQueue{Name: name, Filter: name + "/#", QueueOptions: o}); err != nil {
		b.Fatal(err)
	}
	pub := clustertest.Dial(b, n, name+"-publisher", true, nil)
	for i := range benchJobs - 1 {
		if _, err := pub.Send(b.Context(), &mqtt.Publish{Topic: fmt.Append(nil, name, "/", i%benchKeys), Payload: make([]byte, 100), QoS: 1}, 0); err != nil {
			b.Fatal(err)
		}
	}
	clustertest.Publish(b, pub, name+"/0", "last", 1)
	jobs := make(chan []byte, benchJobs)
	worker, err := clustertest.Connect(b.Context(), b, mqttc.Options{
		URL: "mqtt://" + n.Addrs().MQTT, Version: mqtt.V311, ClientID: name, Clean: true,
		OnMessage: func(_ *mqttc.Client, p *mqtt.Publish) {
			topic, _, _ := bytes.Cut(p.Payload, []byte("\n"))
			jobs <- bytes.Clone(topic)
		},
	})
	if err != nil {
		b.Fatal(err)
	}
	defer worker.Abort()
	began := time.Now()
	clustertest.Subscribe(b, worker, "$share/"+name+"/"+name+"/#", 1)
	for range benchJobs {
		select {
		case topic := <-jobs:
			if o.ExplicitAck {
				_, err = worker.Send(b.Context(), &mqtt.Publish{Topic: topic, Payload: []byte("done"), QoS: 1}, 0)
			}
		case <-worker.Done():
			err = worker.Err()
		}
		if err != nil {
			b.Fatal(err)
		}
	}
	return time.Since(began)
}
