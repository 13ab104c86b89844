package sim

import (
	"fmt"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
)

func TestSNOperatorChoosesTheTopicIDOfASubscription(t *testing.T) {
	const lowest, predefined, none = 60000, 60001, 65536
	withDevices(t, func(r *deviceRun) {
		for _, id := range []int{lowest, predefined} {
			topic := view.PredefinedTopic{ID: id, Topic: "down/${clientid}"}
			r.must(r.admin().Access.SetPredefinedTopic(r.t.Context(), topic))
		}
		for _, asleep := range []bool{false, true} {
			for _, known := range []string{"no", "subscribed", "stated", "lowest"} {
				d := r.device(fmt.Sprint(known, "-", asleep), r.nodes[2])
				sub := view.NewSubscription{Filter: "down/" + d.id, QoS: 1}
				d.connect(false)
				want := uint16(predefined)
				switch known {
				case "no":
					sub.SubscriptionID = none
				case "lowest":
					want = lowest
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
				} else if p := nextPacket[*mqttsn.Publish](d); p.TopicType != mqttsn.TopicPredefined || p.TopicID != want {
					r.t.Errorf("%s has received %+v, want the predefined ID %d", d.id, p, want)
				}
			}
		}
	})
}
