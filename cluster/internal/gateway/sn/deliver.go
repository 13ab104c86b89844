package sn

import (
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// queuedDeliveries and queuedBytes limit the messages that wait behind an unanswered packet. At either limit
	// the gateway stops reading the pipe, and the server's limits for a slow client apply. Only QoS 0 messages
	// can reach them, because the Receive Maximum is 1.
	queuedDeliveries = 64
	queuedBytes      = 64 << 10
	// maxReregistrations is how often one message is sent again after its topic ID was rejected.
	maxReregistrations = 3
	// earlyRetryAfter is how old a packet must be before a sign that the device has missed it causes a
	// retransmission. A doubled datagram comes sooner.
	earlyRetryAfter = time.Second
)

// delivery is a PUBLISH from the server or, with release, a PUBREL.
type delivery struct {
	topic                string
	data                 []byte
	subscription         uint32 // the identifier of a subscription that matched, or 0
	id                   uint16
	qos                  byte
	retain, dup, release bool
}

// outbound is the state of the messages for a device. The gateway sends them in order, and waits for the answer
// to each packet that has one.
type outbound struct {
	queue []delivery
	bytes int
	// unlearning says that a commit is in progress for the topic ID of a rejected QoS 0 message.
	unlearning bool
	// stopped says that the server or the link is closing, so the remaining messages stay unsent.
	stopped bool
	attempt
}

// attempt is the progress of the first delivery.
type attempt struct {
	sent   mqttsn.Packet // waits for its answer; nil if there is none
	sentAt time.Duration
	// due is when sent is retransmitted or, if it is nil, when a failed commit is tried again.
	due        time.Duration
	retries    int
	committing bool
	published  bool // the PUBLISH was sent at least once
	invalid    int  // how often the device has rejected the topic ID
	rejected   bool // the device has answered "not supported" once
	// declined says that the device has rejected the REGISTER of a predefined topic.
	declined bool
	// register precedes each transmission of a PUBLISH that has a predefined ID because the device seems to ignore
	// REGISTER. A device that was only out of reach answers it, and gets the message again with the registered ID.
	register *mqttsn.Register
}

func (o *outbound) full() bool { return len(o.queue) >= queuedDeliveries || o.bytes >= queuedBytes }

func (c *conn) queueDelivery(m delivery) {
	if c.phase != leaving {
		c.out.queue = append(c.out.queue, m)
		c.out.bytes += len(m.topic) + len(m.data)
	}
}

// deliver sends queued messages until one has to wait.
func (c *conn) deliver() {
	for o := &c.out; c.phase == connected && len(o.queue) > 0 && o.due == 0 && !o.committing && !o.stopped; {
		switch m := &o.queue[0]; {
		case m.release:
			c.transmit(&mqttsn.Pubrel{MsgID: m.id})
		case m.topic == c.requests.filter && !o.full():
			return // the SUBACK tells its topic ID. If the queue is full, the SUBACK is stuck behind it.
		default:
			c.offer(m)
		}
	}
}

// offer takes the next step towards sending a message: it commits a topic ID, registers it, or publishes.
func (c *conn) offer(m *delivery) {
	p := &mqttsn.Publish{Dup: m.dup, QoS: mqttsn.QoS(m.qos), Retain: m.retain, MsgID: m.id, Data: m.data}
	var named bool
	p.TopicType, p.TopicID, named = c.topicID(m.topic)
	if c.out.register = nil; !named {
		named = c.fallBack(m, p)
	}
	switch limit := c.g.cfg.MaxDatagram; {
	case len(m.data) > c.room(publishHeader, limit), !named && len(m.topic) > c.room(registerHeader, limit):
		c.discard(session.DeviceTooLarge)
	case named && c.out.published:
		c.transmit(p)
	case named:
		c.publish(p)
	case p.TopicID != 0:
		c.transmit(registerOf(p.TopicID, m.topic))
	default:
		topic := m.topic
		c.commitTopic(func(ctx context.Context) error {
			_, err := c.session.Introduce(ctx, topic)
			return err
		})
	}
}

// registerOf uses the topic ID as the message ID, so that even a REGACK from an earlier connection is about this topic.
func registerOf(id uint16, topic string) *mqttsn.Register {
	return &mqttsn.Register{TopicID: id, MsgID: id, TopicName: topic}
}

// sendAttempt sends a packet of the first delivery.
func (c *conn) sendAttempt(p mqttsn.Packet) bool {
	if c.out.register != nil {
		c.send(c.out.register)
	}
	return c.send(p)
}

// publish sends a message for the first time, which is when the server counts it as delivered.
func (c *conn) publish(p *mqttsn.Publish) {
	switch {
	case !c.session.Send(func() bool { return c.sendAttempt(p) }):
		c.out.stopped = true
	case p.QoS == 0:
		c.delivered()
	default:
		c.out.published = true
		c.expectAnswer(p)
	}
}

// topicID returns how a PUBLISH names a topic. If named is false, the device needs a REGISTER first, and id is
// the session's ID for the topic, or 0.
func (c *conn) topicID(topic string) (t mqttsn.TopicType, id uint16, named bool) {
	if f, ok := c.subscribedAs(topic); ok {
		return f.kind, f.id, true
	}
	id, known := c.session.TopicID(topic)
	if known || c.out.invalid > 0 || id != 0 && c.out.queue[0].qos == 0 {
		return mqttsn.TopicNormal, id, known
	}
	if predefined, ok := c.storedPredefinedID(topic, id != 0); ok {
		return mqttsn.TopicPredefined, predefined, true
	}
	if c.g.cfg.LegacyTopicIDs && id == 0 {
		if predefined, ok := c.fallbackID(topic); ok {
			return mqttsn.TopicPredefined, predefined, true
		}
	}
	if short, ok := mqttsn.ShortID(topic); ok && id == 0 {
		return mqttsn.TopicShort, short, true
	}
	return mqttsn.TopicNormal, id, false
}

// commitTopic holds the first delivery back until call has committed a change to its topic ID.
func (c *conn) commitTopic(call func(context.Context) error) {
	c.out.sent, c.out.due, c.out.committing = nil, 0, true
	c.await(call, func(err error) {
		c.out.committing = false
		switch {
		case refused(err):
			c.discard(session.DeviceNoTopicID)
		case err != nil:
			c.out.due = c.g.now() + c.g.cfg.Retry
		}
	})
}

// transmit sends a packet that the device must answer.
func (c *conn) transmit(p mqttsn.Packet) {
	c.expectAnswer(p)
	c.sendAttempt(p)
}

func (c *conn) expectAnswer(p mqttsn.Packet) {
	o := &c.out
	o.sent, o.sentAt, o.due, o.retries = p, c.g.now(), c.g.now()+c.g.cfg.Retry, 0
}

// retry handles the end of outbound.due.
func (c *conn) retry() {
	o := &c.out
	if o.retries >= c.g.cfg.Retries {
		if !c.registerIgnored() && !c.skipRegister() {
			c.lose(errNoAnswer)
		}
		return
	}
	o.retries++
	if o.due = 0; o.sent != nil {
		o.due = c.g.now() + c.g.cfg.Retry
		c.retransmit()
	}
}

// retryEarly retransmits to a device that has shown that it has missed a packet, so that it need not keep its
// radio on until the timer fires.
func (c *conn) retryEarly() {
	if c.out.sent != nil && c.g.now()-c.out.sentAt >= earlyRetryAfter {
		c.retransmit()
	}
}

func (c *conn) retransmit() {
	if p, ok := c.out.sent.(*mqttsn.Publish); ok {
		p.Dup = !c.out.rejected
	}
	c.out.sentAt = c.g.now()
	c.g.retransmissions.Inc()
	c.sendAttempt(c.out.sent)
}

// delivered removes the first delivery.
func (c *conn) delivered() {
	o := &c.out
	o.bytes -= len(o.queue[0].topic) + len(o.queue[0].data)
	o.queue, o.attempt = shift(o.queue), attempt{}
	c.deadline = c.g.now() + c.g.patience
}

// discard gives up the first delivery and counts it, so that it does not block the later ones.
func (c *conn) discard(why session.DeviceDrop) {
	if o := &c.out; !o.published {
		if o.stopped = !c.session.Discard(why); !o.stopped {
			c.delivered()
		}
		return
	}
	c.session.Dropped(why)
	switch m := &c.out.queue[0]; m.qos {
	case 1:
		c.forward(&mqtt.Puback{PacketID: m.id, Code: mqtt.UnspecifiedError})
	case 2:
		c.forward(&mqtt.Pubrec{PacketID: m.id, Code: mqtt.UnspecifiedError})
	}
	c.delivered()
}

func (c *conn) onRegack(p *mqttsn.Regack) {
	c.quirks.answersRegister = true
	sent, ok := c.out.sent.(*mqttsn.Register)
	if c.out.sent != nil && c.out.register != nil && p.Code == mqttsn.Accepted {
		sent, ok = c.out.register, true
	}
	switch {
	case !ok || sent.MsgID != p.MsgID:
		c.drop(dropDuplicate)
	case p.Code == mqttsn.Accepted:
		c.commitTopic(func(ctx context.Context) error { return c.session.MarkKnown(ctx, sent.TopicID, true) })
	case p.Code != mqttsn.Congestion:
		if _, c.out.declined = c.fallbackID(sent.TopicName); c.out.declined {
			c.out.sent, c.out.due = nil, 0
		} else {
			c.discard(session.DeviceRefused)
		}
	}
}

func (c *conn) onPuback(p *mqttsn.Puback) {
	c.quirks.rejectsIDs = c.quirks.rejectsIDs || p.Code == mqttsn.InvalidTopicID
	o := &c.out
	sent, ok := o.sent.(*mqttsn.Publish)
	switch {
	case p.MsgID == 0 && p.Code == mqttsn.InvalidTopicID:
		c.unlearn(p.TopicID)
	case !ok || sent.MsgID != p.MsgID:
		c.drop(dropDuplicate)
	case p.Code == mqttsn.Accepted && sent.QoS == 1:
		c.forward(&mqtt.Puback{PacketID: p.MsgID})
		c.delivered()
	case p.Code == mqttsn.Accepted:
		c.drop(dropUnexpected)
	case p.Code == mqttsn.Congestion: // the timer retransmits
	case p.Code == mqttsn.InvalidTopicID && o.invalid < maxReregistrations:
		o.invalid++
		o.sent, o.due = nil, 0
		if sent.TopicType == mqttsn.TopicNormal {
			c.commitTopic(func(ctx context.Context) error { return c.session.MarkKnown(ctx, sent.TopicID, false) })
		}
	case p.Code != mqttsn.InvalidTopicID && !o.rejected:
		o.rejected = true // RIOT's emCute rejects DUP
		o.due, o.retries = c.g.now()+c.g.cfg.Retry, 0
		c.retransmit()
	default:
		c.discard(session.DeviceRefused)
	}
}

// unlearn handles the rejection of a QoS 0 message, so that the next one on its topic gets a REGISTER. A PUBACK
// does not say whether its ID is a normal or a predefined one.
func (c *conn) unlearn(id uint16) {
	_, normal := c.session.Topic(id)
	name, predefined := c.session.Predefined(id)
	if c.out.unlearning || !normal && !predefined {
		c.drop(dropDuplicate)
		return
	}
	c.out.unlearning = true
	c.await(func(ctx context.Context) (err error) {
		if normal {
			err = c.session.MarkKnown(ctx, id, false)
		}
		if predefined && err == nil {
			_, err = c.session.Introduce(ctx, name)
		}
		return err
	}, func(error) { c.out.unlearning = false }) // after a failure, the next rejection tries again
}

func (c *conn) onPubrec(p *mqttsn.Pubrec) {
	if sent, ok := c.out.sent.(*mqttsn.Publish); !ok || sent.QoS != 2 || sent.MsgID != p.MsgID {
		c.drop(dropDuplicate)
		return
	}
	c.forward(&mqtt.Pubrec{PacketID: p.MsgID})
	c.delivered() // the server writes PUBREL after the commit
}

func (c *conn) onPubcomp(p *mqttsn.Pubcomp) {
	if sent, ok := c.out.sent.(*mqttsn.Pubrel); !ok || sent.MsgID != p.MsgID {
		c.drop(dropDuplicate)
		return
	}
	c.forward(&mqtt.Pubcomp{PacketID: p.MsgID})
	c.delivered()
}
