package sim

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
)

func TestSNWorkerCannotJoinAQueueWithExplicitAnswers(t *testing.T) {
	withDevices(t, func(r *deviceRun) {
		r.must(r.admin().DeclareQueue(r.t.Context(), view.NewQueue{Name: "plain", Filter: "jobs/#"}))
		r.must(r.admin().DeclareQueue(r.t.Context(), view.NewQueue{
			Name: "answered", Filter: "jobs/#", QueueOptions: view.QueueOptions{ExplicitAck: true},
		}))
		d := r.device("worker", r.nodes[0])
		d.connect(true)
		d.send(&mqttsn.Subscribe{QoS: 1, MsgID: d.nextID(), TopicName: "$share/answered/jobs/#"})
		if ack := nextPacket[*mqttsn.Suback](d); ack.Code != mqttsn.NotSupported {
			r.t.Fatalf("SUBACK %+v, want the code %v", ack, mqttsn.NotSupported)
		}

		d.subscribe("$share/plain/jobs/#")
		r.publish("jobs/mail", "welcome")
		d.expectPublish(d.expectRegister("jobs/mail"), "welcome")
		d.expectNothing()
	})
}
