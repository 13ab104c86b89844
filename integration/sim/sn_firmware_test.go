package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
)

func TestSNLegacyTopicIDsStartAtOne(t *testing.T) {
	withDevices(t, func(r *deviceRun) {
		d := r.device("old", r.nodes[0])
		d.moveTo(r.nodes[0], 1885)
		d.connect(true)
		if a, b := d.register("up"), d.subscribe("down"); a != 1 || b != 2 {
			r.t.Errorf("the topic IDs are %d and %d", a, b)
		}
	})
}

// The subscription, the message or both have QoS 0, and the messages take more than one page.
func TestSNRetainedQoS0ArrivesAtTheNextWake(t *testing.T) {
	const count = 40
	withDevices(t, func(r *deviceRun) {
		topic := func(i int) string { return fmt.Sprintf("config/%02d", i) }
		for i := range count {
			r.must(r.admin().BeginPublish(r.t.Context(), &view.Message{Topic: topic(i), Payload: "x", QoS: byte(i % 2), Retain: true})())
		}
		for qos := range mqttsn.QoS(2) {
			d := r.device(fmt.Sprint("m", qos), r.nodes[0])
			d.connect(true)
			d.ask(&mqttsn.Subscribe{QoS: qos, MsgID: 1, TopicName: "config/#"}, &mqttsn.Suback{QoS: qos, MsgID: 1})
			nextPacket[*mqttsn.Register](d)
			d.sleep(600)
			d.moveTo(r.nodes[1], 1884)
			d.send(d.ping())
			for i := range count {
				id := d.expectRegister(topic(i))
				p := nextPacket[*mqttsn.Publish](d)
				if p.TopicID != id || !p.Retain || p.QoS != min(qos, mqttsn.QoS(i%2)) {
					r.t.Fatalf("message %d for %s is %+v", i, d.id, p)
				}
				if p.QoS > 0 {
					d.send(&mqttsn.Puback{TopicID: id, MsgID: p.MsgID})
				}
			}
			d.expect(&mqttsn.Pingresp{})
			d.wake(0)
		}
	})
}

func TestSNOutageIsNoReasonForAPredefinedID(t *testing.T) {
	withDevices(t, func(r *deviceRun) {
		r.must(r.admin().Access.SetPredefinedTopic(r.t.Context(), view.PredefinedTopic{ID: 60001, Topic: "down/a"}))
		d := r.device("m", r.nodes[0])
		d.connect(false)
		d.subscribe("down/#")
		r.publish("down/a", "x")
		d.expectPublish(d.expectRegister("down/a"), "x")
		d.sleep(600)
		d.moveTo(r.nodes[1], 1884)
		d.connect(false)
		r.publish("down/a", "y")
		for p := d.receive(answerLimit); p != nil; p = d.receive(15 * time.Second) {
			if _, ok := p.(*mqttsn.Register); !ok {
				r.t.Fatalf("the silent device was sent %+v", p)
			}
		}
	})
}
