package sn

import (
	"hash/maphash"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// maxExchanges limits the QoS 1 and 2 messages of a device that are in progress. The specification allows one.
	// At the limit, the gateway forgets the oldest that only waits for PUBREL, or else drops the new message.
	maxExchanges = 64
	// completedTime is how long an identical QoS 2 PUBLISH after PUBCOMP counts as a late duplicate. The gateway
	// remembers the last maxCompleted messages.
	completedTime = 10 * time.Second
	maxCompleted  = 1024
)

// inbound is the state of the messages that a device publishes.
type inbound struct {
	open      []exchange
	completed []completed // oldest first
}

// exchange is a QoS 1 or 2 message in progress.
type exchange struct {
	sum            uint64 // of the PUBLISH; 0 if it came on an earlier connection
	msgID, topicID uint16
	qos            mqttsn.QoS
	stage          stage
	// superseded says that the device has used the message ID for another message, which the PUBACK or PUBREC
	// must not seem to acknowledge.
	superseded bool
}

type stage byte

const (
	storing   stage = iota // the server owes PUBACK or PUBREC
	stored                 // the device owes PUBREL
	releasing              // the server owes PUBCOMP
)

// completed is a QoS 2 message whose PUBCOMP was sent.
type completed struct {
	sum   uint64
	until time.Duration
}

// packetID returns the MQTT packet ID for a message ID. MQTT forbids 0, which the counters of some devices pass.
func packetID(msgID uint16) uint16 {
	if msgID == 0 {
		return 0xFFFF
	}
	return msgID
}

// find returns the index of the exchange with a packet ID, or -1.
func (in *inbound) find(id uint16) int {
	return slices.IndexFunc(in.open, func(e exchange) bool { return packetID(e.msgID) == id })
}

func (in *inbound) remove(i int) {
	if in.open = slices.Delete(in.open, i, i+1); len(in.open) == 0 {
		in.open = nil
	}
}

// makeRoom reports whether another exchange may begin.
func (in *inbound) makeRoom() bool {
	if len(in.open) < maxExchanges {
		return true
	}
	i := slices.IndexFunc(in.open, func(e exchange) bool { return e.stage == stored })
	if i >= 0 {
		in.remove(i) // the server still holds the message
	}
	return i >= 0
}

func (in *inbound) forgetCompleted(now time.Duration) {
	for len(in.completed) > maxCompleted || len(in.completed) > 0 && in.completed[0].until <= now {
		in.completed = shift(in.completed)
	}
}

// checksum identifies a PUBLISH. It leaves out DUP, which some devices never set.
func (g *Gateway) checksum(p *mqttsn.Publish) uint64 {
	return maphash.Comparable(g.seed, struct {
		data           uint64
		msgID, topicID uint16
		qos            mqttsn.QoS
		topicType      mqttsn.TopicType
		retain         bool
	}{maphash.Bytes(g.seed, p.Data), p.MsgID, p.TopicID, p.QoS, p.TopicType, p.Retain})
}

// topicName returns the topic that an ID stands for.
func (c *conn) topicName(t mqttsn.TopicType, id uint16) (string, bool) {
	switch t {
	case mqttsn.TopicPredefined:
		return c.session.Predefined(id)
	case mqttsn.TopicShort:
		name := mqttsn.ShortName(id)
		return name, router.CheckTopic([]byte(name), 0, 0) == nil
	}
	return c.session.Topic(id)
}

func (c *conn) onPublish(p *mqttsn.Publish) {
	topic, ok := c.topicName(p.TopicType, p.TopicID)
	switch {
	case !ok:
		c.rejectPublish(p, mqttsn.InvalidTopicID, dropTopicID)
	case byte(p.QoS) > c.maxQoS || p.Retain && c.noRetain:
		c.rejectPublish(p, mqttsn.NotSupported, dropRefused)
	case c.pipe.congested():
		c.drop(dropQueueFull)
	case p.QoS == 0:
		c.forwardPublish(p, topic, 0)
	default:
		c.beginExchange(p, topic)
	}
}

func (c *conn) rejectPublish(p *mqttsn.Publish, code mqttsn.ReturnCode, reason string) {
	c.drop(reason)
	c.send(&mqttsn.Puback{TopicID: p.TopicID, MsgID: p.MsgID, Code: code})
}

func (c *conn) forwardPublish(p *mqttsn.Publish, topic string, id uint16) bool {
	ok := c.forward(&mqtt.Publish{Topic: []byte(topic), Payload: p.Data, QoS: byte(p.QoS), Retain: p.Retain, PacketID: id})
	if !ok {
		c.rejectPublish(p, mqttsn.NotSupported, dropRefused)
	}
	return ok
}

// beginExchange forwards a QoS 1 or 2 message, unless it is a duplicate.
func (c *conn) beginExchange(p *mqttsn.Publish, topic string) {
	in, id := &c.in, packetID(p.MsgID)
	e := exchange{sum: c.g.checksum(p), msgID: p.MsgID, topicID: p.TopicID, qos: p.QoS}
	in.forgetCompleted(c.g.now())
	i := in.find(id)
	switch {
	case slices.ContainsFunc(in.completed, func(done completed) bool { return done.sum == e.sum }):
		c.drop(dropDuplicate)
	case i >= 0 && in.open[i].stage != stored:
		in.open[i].superseded = in.open[i].superseded || in.open[i].sum != e.sum
		c.drop(dropDuplicate)
	case i >= 0: // the server repeats a lost PUBREC, or accepts other content as a new message
		if c.forwardPublish(p, topic, id) {
			in.open[i] = e
		}
	case !in.makeRoom():
		c.drop(dropQueueFull)
	case c.forwardPublish(p, topic, id):
		in.open = append(in.open, e)
	}
}

// onStored handles the server's PUBACK or PUBREC.
func (c *conn) onStored(id uint16, code mqtt.ReasonCode) {
	i := c.in.find(id)
	if i < 0 {
		return
	}
	e := c.in.open[i]
	if e.qos == 2 && !code.Failed() {
		c.in.open[i].stage = stored
		if !e.superseded {
			c.send(&mqttsn.Pubrec{MsgID: e.msgID})
		}
		return
	}
	c.in.remove(i)
	// Some devices take any PUBACK for a success. So a temporary refusal gets none, and the device retransmits.
	switch {
	case e.superseded:
	case !code.Failed():
		c.send(&mqttsn.Puback{TopicID: e.topicID, MsgID: e.msgID})
	case code == mqtt.NotAuthorized || code == mqtt.TopicNameInvalid || code == mqtt.PayloadFormatInvalid:
		c.send(&mqttsn.Puback{TopicID: e.topicID, MsgID: e.msgID, Code: mqttsn.NotSupported})
	}
}

func (c *conn) onPubrel(p *mqttsn.Pubrel) {
	in, id := &c.in, packetID(p.MsgID)
	switch i := in.find(id); {
	case i >= 0 && in.open[i].stage != stored:
		c.drop(dropDuplicate)
		return
	case i >= 0:
		in.open[i].stage = releasing
	case in.makeRoom():
		in.open = append(in.open, exchange{msgID: p.MsgID, qos: 2, stage: releasing})
	default:
		c.drop(dropQueueFull)
		return
	}
	c.forward(&mqtt.Pubrel{PacketID: id})
}

// onReleased handles the server's PUBCOMP. Its only failure is an unknown ID, which a repeated PUBREL causes.
func (c *conn) onReleased(id uint16) {
	i := c.in.find(id)
	if i < 0 {
		return
	}
	e := c.in.open[i]
	c.in.remove(i)
	if e.sum != 0 {
		c.in.completed = append(c.in.completed, completed{sum: e.sum, until: c.g.now() + completedTime})
	}
	c.send(&mqttsn.Pubcomp{MsgID: e.msgID})
}
