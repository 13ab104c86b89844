package sn

import "github.com/flotilla-mqtt/flotilla/internal/mqttsn"

// noPredefinedID is the identifier of a subscription to a short name, or of one for which an operator rules out
// predefined IDs. No predefined ID is that high.
const noPredefinedID = 1 << 16

// subscriptionID returns the MQTT subscription identifier by which the session remembers how its device has named
// a topic. A subscription by name needs none, because it registers the topic.
func subscriptionID(t mqttsn.TopicType, id uint16) uint32 {
	switch t {
	case mqttsn.TopicPredefined:
		return uint32(id)
	case mqttsn.TopicShort:
		return noPredefinedID
	}
	return 0
}

// storedPredefinedID returns the predefined ID with which the session has subscribed to a topic.
func (c *conn) storedPredefinedID(topic string, registered bool) (uint16, bool) {
	id, subscribed := c.session.SubscriptionID(topic)
	if !subscribed { // the message may have been queued before an UNSUBSCRIBE
		id = c.out.queue[0].subscription
	}
	switch {
	case id == 0 && (registered || !subscribed), id >= noPredefinedID:
		return 0, false
	case id == 0: // an older node stores no identifier, and its device may accept no other kind of ID
		return c.session.PredefinedID(topic)
	default:
		name, _ := c.session.Predefined(uint16(id))
		return uint16(id), name == topic
	}
}
