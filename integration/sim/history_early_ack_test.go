package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestHistoryOfAnEarlyPuback acknowledges a message on a new connection before its redelivery. The node ignores
// that PUBACK and sends the message again, so the history must call it unacknowledged until the next one.
func TestHistoryOfAnEarlyPuback(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		r := newHistoryRun(t, o, nil)
		defer r.Close(false)
		step := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		step(nil, r.form())
		time.Sleep(5 * stableFor) // the leaders are balanced
		c, ids := r.newClient("early"), make(chan uint16, 8)
		connect := func(window uint16) *mqttc.Client {
			mc, _, err := r.dial(c, mqttc.Options{
				SessionExpiry: checker.Never, ReceiveMaximum: window, ManualAck: true,
				OnMessage: func(_ *mqttc.Client, p *mqtt.Publish) { ids <- p.PacketID },
			})
			step(nil, err)
			return mc
		}
		expect := func(outcome string, redeliveries int) {
			t.Helper()
			fates := r.query(r.nodes[0]).Messages
			if len(ids) != redeliveries || !slices.ContainsFunc(fates, func(f view.MessageFate) bool {
				return f.Publish.Topic == "t/second" && f.Outcome == outcome
			}) {
				t.Errorf("got %d redeliveries and %+v, want %d and %s", len(ids), fates, redeliveries, outcome)
			}
		}
		mc := connect(2)
		step(mc.Subscribe(t.Context(), mqtt.SubscribeFilter{Filter: "t/#", QoS: 1}))
		step(mc.Publish(t.Context(), &mqtt.Publish{Topic: []byte("t/first"), QoS: 1}))
		step(mc.Publish(t.Context(), &mqtt.Publish{Topic: []byte("t/second"), QoS: 1}))
		first, second := <-ids, <-ids
		step(nil, mc.Close())
		mc = connect(1)
		defer mc.Close()
		step(nil, mc.Ack(1, second, mqtt.Success))
		expect(view.OutcomeUnacknowledged, 1)
		step(nil, mc.Ack(1, first, mqtt.Success))
		expect(view.OutcomeUnacknowledged, 2)
		step(nil, mc.Ack(1, second, mqtt.Success))
		expect(view.OutcomeAcknowledged, 2)
	})
}
