package cluster_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestWatchSeesEachAcceptedMessageOnce(t *testing.T) {
	clustertest.Simulate(t, testWatchSeesEachAcceptedMessageOnce)
}

func testWatchSeesEachAcceptedMessageOnce(t *testing.T) {
	store, gateway := clustertest.WithGateway(t, func(cfg *cluster.Config) { cfg.Settings.Shards, cfg.Settings.RetainedMaxPayload = 2, 8 })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	will := &mqtt.Will{Topic: "will", Payload: []byte("gone"), QoS: 1, Retain: true}
	c, err := clustertest.Connect(ctx, t, mqttc.Options{URL: "mqtt://" + gateway.Addrs().MQTT, ClientID: "dev", SessionExpiry: 60, Will: will})
	if err != nil {
		t.Fatal(err)
	}
	retain := func(topic, payload string) mqtt.ReasonCode {
		return clustertest.Send(t, c, mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload), QoS: 1, Retain: true})
	}
	retain("before", "kept")
	s, err := store.Traces.WatchTopics(ctx, view.TopicWatch{Payloads: true, Duration: 10 * time.Second}, "")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	var got []string
	readUntil := func(kind string) {
		for last := ""; last != kind && ctx.Err() == nil; {
			for _, r := range s.Next(ctx) {
				for _, v := range r.Values {
					if got = append(got, v.Topic+"="+v.Payload); v.Retain != slices.Contains([]string{"before", "retained", "will"}, v.Topic) {
						t.Errorf("%s has retain %t", v.Topic, v.Retain)
					}
				}
				last = r.Type
			}
		}
	}
	readUntil(view.TraceRetainedEnd)

	for qos, topic := range []string{"qos0", "qos1", "qos2"} {
		clustertest.Publish(t, c, topic, "x", byte(qos))
	}
	retain("retained", "y")
	if code := retain("refused", "too large to keep"); !code.Failed() {
		t.Errorf("the large message got %v", code)
	}
	clustertest.Send(t, c, mqtt.Publish{Topic: []byte("unstored"), Payload: []byte("too large"), Retain: true})
	clustertest.Publish(t, c, "$delayed/1/due", "z", 1)
	if _, err := store.BeginPublish(ctx, &view.Message{Topic: "http", Payload: "h", QoS: 1})(); err != nil {
		t.Error(err)
	}
	c.Abort()
	readUntil(view.TraceEnded)
	slices.Sort(got)
	want := []string{"before=kept", "due=z", "http=h", "qos0=x", "qos1=x", "qos2=x", "retained=y", "unstored=too large", "will=gone"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
