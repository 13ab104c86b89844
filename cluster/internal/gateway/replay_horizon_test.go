package gateway_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestReplayKeepsItsHorizonInATakeover_I2 takes a session over before its replay has begun. A message from after
// the SUBACK must arrive only once.
func TestReplayKeepsItsHorizonInATakeover_I2(t *testing.T) {
	clustertest.Simulate(t, testReplayKeepsItsHorizonInATakeover)
}

func testReplayKeepsItsHorizonInATakeover(t *testing.T) {
	takeOverDuringReplay(t, false)
}

// TestReplayKeepsItsHorizonAfterAnotherSubscribe_I2 starts further replays, which have later horizons.
func TestReplayKeepsItsHorizonAfterAnotherSubscribe_I2(t *testing.T) {
	clustertest.Simulate(t, testReplayKeepsItsHorizonAfterAnotherSubscribe)
}

func testReplayKeepsItsHorizonAfterAnotherSubscribe(t *testing.T) {
	takeOverDuringReplay(t, false, "pump/#", "well/#")
}

// TestReplayStoresItsHorizonBesideAResumedOne_I2 first resumes a QoS 1 replay, whose horizon was never stored.
func TestReplayStoresItsHorizonBesideAResumedOne_I2(t *testing.T) {
	clustertest.Simulate(t, testReplayStoresItsHorizonBesideAResumedOne)
}

func testReplayStoresItsHorizonBesideAResumedOne(t *testing.T) {
	takeOverDuringReplay(t, true)
}

func takeOverDuringReplay(t *testing.T, resume bool, laterFilters ...string) {
	t.Helper()
	n := clustertest.Start(t, clustertest.Config(t, t.TempDir()))
	defer clustertest.Stop(t, n)
	clustertest.WaitReady(t, n)
	pub := clustertest.Dial(t, n, "pub", true, nil)
	clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("valve/2"), Payload: []byte("before"), QoS: 2, Retain: true})

	var stalled, resumed clustertest.Inbox
	dial := func(in *clustertest.Inbox) *mqttc.Client {
		c, err := clustertest.Connect(t.Context(), t, mqttc.Options{
			URL: "mqtt://" + n.Addrs().MQTT, ClientID: "c", SessionExpiry: 3600, ReceiveMaximum: 1, ManualAck: true,
			OnMessage: in.OnMessage,
		})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	first := dial(&stalled)
	defer first.Abort()
	clustertest.Subscribe(t, first, "window", 1)
	clustertest.Publish(t, pub, "window", "full", 1)
	stalled.WaitFor(t, "window=full")
	if resume {
		clustertest.Subscribe(t, first, "tank/#", 1)
		var again clustertest.Inbox
		first = dial(&again)
		defer first.Abort()
		again.WaitFor(t, "window=full")
	}
	clustertest.Subscribe(t, first, "valve/#", 2)
	clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("valve/1"), Payload: []byte("after"), QoS: 2, Retain: true})
	for _, filter := range laterFilters {
		clustertest.Subscribe(t, first, filter, 2)
	}

	clustertest.Dial(t, n, "c", false, resumed.OnMessage)
	resumed.WaitFor(t, "window=full", "valve/1=after", "valve/2=before")
}
