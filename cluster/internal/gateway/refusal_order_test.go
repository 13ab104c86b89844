package gateway_test

import (
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// The lane is held, so that the second retained message passes the gateway's check and the shard refuses it.
func TestNothingOvertakesAMessageThatItsShardRefused_I4(t *testing.T) {
	clustertest.Simulate(t, testNothingOvertakesAMessageThatItsShardRefused)
}

func testNothingOvertakesAMessageThatItsShardRefused(t *testing.T) {
	for _, resends := range []bool{false, true} {
		cfg := clustertest.Config(t, t.TempDir())
		cfg.Settings.Shards, cfg.Settings.RetainedMaxMessages = 1, 1
		n, _ := clustertest.StartCounted(t, cfg)
		m := command.Message{Publisher: "p", Epoch: 1, QoS: 1}
		connection := n.Gateway.OpenFlow(m.Publisher, m.Epoch, resends)
		outcomes := make(chan session.Outcome, 4)
		publish := func(topic string, size int, retain bool) {
			m.Topic, m.Payload, m.Retain = []byte(topic), make([]byte, size), retain
			connection.Publish(t.Context(), "", &m, func(o session.Outcome) { outcomes <- o })
		}
		var refused []bool
		await := func(count int) {
			for range count {
				o := <-outcomes
				if refused = append(refused, o.Code.Failed()); o.Err != nil {
					t.Fatal(o.Err)
				}
			}
		}
		release := clustertest.HoldLane(n, 1)
		other := command.Message{Topic: []byte("first"), Payload: []byte("x"), QoS: 1, Retain: true}
		n.Gateway.Publish(t.Context(), "", &other, func(session.Outcome) {})
		publish("t", 1, true)
		publish("t", 1, false)     // follows in the lane
		publish("t", 4<<20, false) // waits in the gateway
		release()
		await(3)
		publish("t", 1, false) // the reader had passed it on before the refusal
		await(1)
		m.Epoch = 2
		connection = n.Gateway.OpenFlow(m.Publisher, m.Epoch, resends)
		publish("first", 1, true)
		await(1)
		if want := []bool{true, resends, resends, resends, false}; !slices.Equal(refused, want) {
			t.Errorf("resends %v: refused %v, want %v", resends, refused, want)
		}
	}
}
