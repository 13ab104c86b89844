package sn

import (
	"context"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
)

// maxFixedIDs limits the predefined IDs and short names that a connection remembers. The oldest is forgotten.
const maxFixedIDs = 32

// fixedID is a predefined topic ID or a short name.
type fixedID struct {
	kind mqttsn.TopicType
	id   uint16
}

// quirks is what a connection has shown about how its device handles topic IDs. RIOT's emCute and Asymcute never
// answer a REGISTER, and accept only the ID of a subscription.
type quirks struct {
	fixedIDs        []fixedID // by which the device has subscribed, oldest first
	rejectsIDs      bool      // it has answered a PUBLISH with "invalid topic ID"
	answersRegister bool
	ignoresRegister bool // it has left the REGISTER of a predefined topic unanswered
}

// trimTerminators removes the NUL bytes that some C libraries send after a client ID or a topic. MQTT allows no
// NUL in either, so no valid name changes.
func trimTerminators(p mqttsn.Packet) {
	var name *string
	switch p := p.(type) {
	case *mqttsn.Connect:
		name = &p.ClientID
	case *mqttsn.Pingreq:
		name = &p.ClientID
	case *mqttsn.WillTopic:
		name = &p.Topic
	case *mqttsn.WillTopicUpd:
		name = &p.Topic
	case *mqttsn.Register:
		name = &p.TopicName
	case *mqttsn.Subscribe:
		name = &p.TopicName
	case *mqttsn.Unsubscribe:
		name = &p.TopicName
	default:
		return
	}
	*name = strings.TrimRight(*name, "\x00")
}

// subscribed handles an accepted SUBSCRIBE, whose SUBACK is about to be sent.
func (c *conn) subscribed(p *mqttsn.Subscribe) {
	q, f := &c.quirks, fixedID{kind: p.TopicType, id: p.TopicID}
	c.forgetFixedID(c.requests.filter)
	if f.kind != mqttsn.TopicNormal && !slices.Contains(q.fixedIDs, f) {
		if q.fixedIDs = append(q.fixedIDs, f); len(q.fixedIDs) > maxFixedIDs {
			q.fixedIDs = shift(q.fixedIDs)
		}
	}
	c.learnt(c.requests.filter)
}

// forgetFixedID handles the end or the replacement of a subscription. The device may no longer accept the ID that
// it had subscribed with.
func (c *conn) forgetFixedID(filter string) {
	c.quirks.fixedIDs = slices.DeleteFunc(c.quirks.fixedIDs, func(f fixedID) bool {
		name, _ := c.topicName(f.kind, f.id)
		return name == filter
	})
}

// learnt notes that a SUBACK or REGACK tells the device how a topic is named. A delivery on that topic no longer
// waits for the answer to its own REGISTER.
func (c *conn) learnt(topic string) {
	o := &c.out
	if len(o.queue) == 0 || o.queue[0].topic != topic {
		return
	}
	o.invalid = 0
	if _, registering := o.sent.(*mqttsn.Register); registering {
		o.sent, o.due = nil, 0
	}
}

// subscribedAs returns the predefined ID or short name by which the device has subscribed to a topic. It survives
// one rejection, which may have crossed the SUBACK.
func (c *conn) subscribedAs(topic string) (fixedID, bool) {
	if c.out.invalid > 1 {
		return fixedID{}, false
	}
	for _, f := range c.quirks.fixedIDs {
		if name, ok := c.topicName(f.kind, f.id); ok && name == topic {
			return f, true
		}
	}
	return fixedID{}, false
}

// skipRegister gives up a REGISTER whose retransmissions have run out, and reports whether the message is sent
// without it. That is safe only for a device that rejects unknown IDs: others would acknowledge and lose it.
func (c *conn) skipRegister() bool {
	sent, registering := c.out.sent.(*mqttsn.Register)
	if !registering || !c.quirks.rejectsIDs || c.quirks.answersRegister {
		return false
	}
	c.out.retries = 0
	c.commitTopic(func(ctx context.Context) error { return c.session.MarkKnown(ctx, sent.TopicID, true) })
	return true
}
