package sn

import "github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"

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

// fallbackID returns the predefined ID for the first delivery, for a device that takes no REGISTER. There is none if
// the device has rejected an ID for this message, or if its subscription rules predefined IDs out.
func (c *conn) fallbackID(topic string) (uint16, bool) {
	stored, _ := c.session.SubscriptionID(topic)
	if c.out.invalid > 0 || stored >= noPredefinedID {
		return 0, false
	}
	if id, ok := c.storedPredefinedID(topic, true); ok {
		return id, true
	}
	return c.session.PredefinedID(topic)
}

// fallBack gives p its predefined ID if the device rejects or ignores REGISTER, and reports whether it has.
func (c *conn) fallBack(m *delivery, p *mqttsn.Publish) bool {
	id, ok := c.fallbackID(m.topic)
	if !ok || p.TopicID == 0 {
		return false
	}
	if q := &c.quirks; !c.out.declined {
		_, exact := c.session.SubscriptionID(m.topic)
		leftover := c.g.cfg.LegacyTopicIDs && !exact && !q.rejectsIDs // the topic got its ID before the option was set
		if !q.ignoresRegister && !leftover || c.needsRegister(m.topic) {
			return false
		}
		if len(m.topic) <= c.room(registerHeader, c.g.cfg.MaxDatagram) {
			c.out.register = registerOf(p.TopicID, m.topic)
		}
	}
	p.TopicType, p.TopicID = mqttsn.TopicPredefined, id
	return true
}

// needsRegister reports whether silence is no reason to replace a topic's registered ID with its predefined one: the
// device has answered a REGISTER before, or has subscribed to the topic by name.
func (c *conn) needsRegister(topic string) bool {
	id, subscribed := c.session.SubscriptionID(topic)
	return subscribed && id == 0 || c.quirks.answersRegister || c.session.AcceptsRegister()
}

// registerIgnored gives up a REGISTER whose retransmissions have run out, and reports whether the message is sent
// with its predefined ID instead.
func (c *conn) registerIgnored() bool {
	sent, registering := c.out.sent.(*mqttsn.Register)
	if !registering || c.needsRegister(sent.TopicName) {
		return false
	}
	_, ok := c.fallbackID(sent.TopicName)
	if ok {
		c.quirks.ignoresRegister, c.out.sent, c.out.due = true, nil, 0
	}
	return ok
}
