package sim

import (
	"fmt"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/mqttsn"
)

func TestSNOperatorSubscriptionUsesOnlyKnownTopicIDs(t *testing.T) {
	const predefined = 60001
	withDevices(t, func(r *deviceRun) {
		topic := view.PredefinedTopic{ID: predefined, Topic: "down/${clientid}"}
		r.must(r.admin().Access.SetPredefinedTopic(r.t.Context(), topic))
		for _, asleep := range []bool{false, true} {
			for _, known := range []string{"no", "subscribed", "stated"} {
				d := r.device(fmt.Sprint(known, "-", asleep), r.nodes[2])
				sub := view.NewSubscription{Filter: "down/" + d.id, QoS: 1}
				d.connect(false)
				switch known {
				case "subscribed":
					d.ask(&mqttsn.Subscribe{MsgID: 1, TopicType: mqttsn.TopicPredefined, TopicID: predefined},
						&mqttsn.Suback{MsgID: 1, TopicID: predefined})
				case "stated":
					sub.SubscriptionID = predefined
				}
				if asleep {
					d.ask(&mqttsn.Disconnect{Duration: 600}, &mqttsn.Disconnect{})
				}
				r.must(r.admin().AddSubscription(r.t.Context(), d.id, sub, "test"))
				if !asleep {
					d.ask(&mqttsn.Disconnect{Duration: 600}, &mqttsn.Disconnect{})
				}
				r.publish(sub.Filter, "x")
				d.send(&mqttsn.Pingreq{ClientID: d.id})
				if known == "no" {
					nextPacket[*mqttsn.Register](d)
				} else if p := nextPacket[*mqttsn.Publish](d); p.TopicType != mqttsn.TopicPredefined || p.TopicID != predefined {
					r.t.Errorf("%s has received %+v, want the predefined ID", d.id, p)
				}
			}
		}
	})
}
