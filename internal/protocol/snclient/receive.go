package snclient

import (
	"bytes"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
)

// receive handles one packet on the reader. It ignores errors of its replies, because a reply that was not sent
// is like one that was lost: the gateway asks again.
func (c *Client) receive(l *link, p mqttsn.Packet) {
	if c.opt.Trace != nil {
		c.opt.Trace(false, p)
	}
	c.mu.Lock()
	var reply mqttsn.Packet
	var m *Message
	if c.link == l {
		reply, m = c.dispatch(p)
	}
	c.mu.Unlock()
	if m != nil {
		c.deliver(l, m, reply)
	} else if reply != nil {
		_ = c.write(l, reply)
	}
}

// dispatch applies a packet to the client's state. It returns the reply, and the message that the application
// must accept before the reply is sent. The caller holds mu.
func (c *Client) dispatch(p mqttsn.Packet) (mqttsn.Packet, *Message) {
	if ack, ok := p.(*mqttsn.Puback); ok && ack.Code == mqttsn.InvalidTopicID {
		c.topics.forget(ack.TopicID)
	}
	if c.pending != nil {
		if answers, err := c.pending.match(p); answers {
			c.finish(err)
			return nil, nil
		}
	}
	// A client that waits for its CONNACK stays silent, so that the gateway takes its next CONNECT for a
	// retransmission. It also ignores a DISCONNECT, which may be a late copy from its last connection.
	if c.state == disconnected {
		return nil, nil
	}
	switch p := p.(type) {
	case *mqttsn.Disconnect:
		if c.state == active || c.pending != nil { // otherwise it repeats the confirmation of the sleep
			c.leave(disconnected, ErrDisconnected)
			c.finish(ErrDisconnected)
		}
	case *mqttsn.Pingreq:
		return &mqttsn.Pingresp{}, nil
	case *mqttsn.Register:
		c.progress()
		c.topics.learn(p.TopicID, p.TopicName)
		return &mqttsn.Regack{TopicID: p.TopicID, MsgID: p.MsgID}, nil
	case *mqttsn.Publish:
		c.progress()
		return c.published(p)
	case *mqttsn.Pubrel:
		c.progress()
		c.inbound.release(p.MsgID)
		return &mqttsn.Pubcomp{MsgID: p.MsgID}, nil
	}
	return nil, nil
}

// progress restarts the timer of a wake (section 6.14). The caller holds mu.
func (c *Client) progress() {
	if c.pending == nil {
		return
	}
	select {
	case c.pending.progress <- struct{}{}:
	default: // already signalled, or not a wake
	}
}

func (c *Client) published(p *mqttsn.Publish) (mqttsn.Packet, *Message) {
	var reply mqttsn.Packet
	switch p.QoS {
	case 1:
		reply = &mqttsn.Puback{TopicID: p.TopicID, MsgID: p.MsgID}
	case 2:
		reply = &mqttsn.Pubrec{MsgID: p.MsgID}
		switch f := fingerprintOf(p.MsgID, p.Data); {
		case c.inbound.holds(f):
			return reply, nil
		case c.inbound.justReleased(f):
			return nil, nil
		}
	}
	m := &Message{Payload: bytes.Clone(p.Data), QoS: p.QoS, Retain: p.Retain, Dup: p.Dup, MsgID: p.MsgID}
	switch p.TopicType {
	case mqttsn.TopicPredefined:
		m.Topic, m.PredefinedID = c.opt.Predefined[p.TopicID], p.TopicID
	case mqttsn.TopicShort:
		m.Topic = mqttsn.ShortName(p.TopicID)
	default:
		name, known := c.topics.names[p.TopicID]
		if !known {
			return &mqttsn.Puback{TopicID: p.TopicID, MsgID: p.MsgID, Code: mqttsn.InvalidTopicID}, nil
		}
		m.Topic, m.TopicID = name, p.TopicID
	}
	c.inbound.delivering++
	return reply, m
}

// deliver hands a message to the application and acknowledges it.
func (c *Client) deliver(l *link, m *Message, ack mqttsn.Packet) {
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.inbound.delivering--
	}()
	f := fingerprintOf(m.MsgID, m.Payload) // before the application can change the payload
	if c.opt.Accept != nil && !c.opt.Accept(*m) {
		return
	}
	if c.opt.OnMessage != nil {
		c.opt.OnMessage(*m)
	}
	if m.QoS == 2 {
		c.mu.Lock()
		c.inbound.hold(f)
		c.mu.Unlock()
	}
	if ack != nil {
		_ = c.write(l, ack)
	}
}

// Receiving reports whether the client has yet to acknowledge a message, or awaits a PUBREL.
func (c *Client) Receiving() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.inbound.delivering > 0 || len(c.inbound.held) > 0
}
