package snclient

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
)

// outbound is a message with QoS 1 or 2 whose handshake is not complete.
type outbound struct {
	msg      Message
	id       uint16
	sent     bool // a PUBLISH may have reached the gateway
	received bool // the PUBREC has arrived
}

// Publish sends a message, and returns when its handshake is complete: at once for QoS -1 and 0, at the PUBACK
// for QoS 1, and at the PUBCOMP for QoS 2. QoS -1 needs no Connect, but a predefined or short topic.
//
// After an error other than a RejectedError or ErrInvalid, the gateway may or may not have the message. Connect
// and Resume then complete it, exactly once for QoS 2. A further Publish abandons an incomplete message with QoS
// 1, and first completes one with QoS 2, whose message ID the gateway would otherwise hold for ever.
func (c *Client) Publish(ctx context.Context, m Message) error {
	if m.QoS == mqttsn.QoSMinusOne {
		p := c.addressed(&m)
		if p.TopicType == mqttsn.TopicNormal {
			return fmt.Errorf("%w: QoS -1 needs a predefined topic ID or a topic name of two bytes", ErrInvalid)
		}
		return c.send(p)
	}
	return c.whileActive(ctx, func() error {
		if m.QoS == 0 {
			p, err := c.registered(ctx, &m)
			if err != nil {
				return err
			}
			return c.send(p)
		}
		if c.unfinished != nil && c.unfinished.msg.QoS == 2 {
			if err := c.complete(ctx); c.unfinished != nil {
				return err
			}
		}
		m.Payload = bytes.Clone(m.Payload)
		c.unfinished = &outbound{msg: m, id: c.nextID()}
		return c.complete(ctx)
	})
}

// Resume completes the message that the last Publish left incomplete, and reports whether there was one. There is
// none if Publish failed before it took the message, or after a Connect with a clean session.
func (c *Client) Resume(ctx context.Context) (resumed bool, err error) {
	err = c.whileActive(ctx, func() error {
		if resumed = c.unfinished != nil; !resumed {
			return nil
		}
		return c.complete(ctx)
	})
	return resumed, err
}

// complete continues the handshake of c.unfinished, and clears it if the outcome is known.
func (c *Client) complete(ctx context.Context) error {
	o := c.unfinished
	var err error
	var rejected *RejectedError
	if !o.received {
		err = c.transmit(ctx, o)
		if errors.As(err, &rejected) && rejected.Code == mqttsn.InvalidTopicID && o.msg.TopicID == 0 &&
			c.addressed(&o.msg).TopicType == mqttsn.TopicNormal {
			err = c.transmit(ctx, o) // registers the topic again
		}
	}
	if err == nil && o.msg.QoS == 2 {
		o.received = true
		err = c.exchange(ctx, &mqttsn.Pubrel{MsgID: o.id}, func(p mqttsn.Packet) (bool, error) {
			comp, ok := p.(*mqttsn.Pubcomp)
			return ok && comp.MsgID == o.id, nil
		})
	}
	if err == nil || errors.As(err, &rejected) || errors.Is(err, ErrInvalid) {
		c.unfinished = nil
	}
	return err
}

// transmit sends the PUBLISH until a PUBACK or PUBREC answers it.
func (c *Client) transmit(ctx context.Context, o *outbound) error {
	pub, err := c.registered(ctx, &o.msg)
	if err != nil {
		return err
	}
	pub.MsgID, pub.Dup, o.sent = o.id, o.sent, true
	return c.exchange(ctx, pub, func(p mqttsn.Packet) (bool, error) {
		switch p := p.(type) {
		case *mqttsn.Pubrec:
			return pub.QoS == 2 && p.MsgID == o.id, nil
		case *mqttsn.Puback:
			if p.Code == mqttsn.Accepted {
				return pub.QoS == 1 && p.MsgID == o.id, nil
			}
			// A late rejection of the topic's former ID says nothing about this attempt.
			stale := p.Code == mqttsn.InvalidTopicID && p.TopicID != pub.TopicID
			return p.MsgID == o.id && !stale, outcome(mqttsn.TypePublish, p.Code)
		}
		return false, nil
	})
}

// addressed returns the PUBLISH for m. Its topic ID is 0 if the topic needs one that m does not give.
func (c *Client) addressed(m *Message) *mqttsn.Publish {
	p := &mqttsn.Publish{QoS: m.QoS, Retain: m.Retain, Data: m.Payload, TopicID: m.TopicID}
	if m.TopicID != 0 {
		return p
	}
	p.TopicID = m.PredefinedID
	if p.TopicID == 0 {
		for id, name := range c.opt.Predefined {
			if name == m.Topic {
				p.TopicID = id
			}
		}
	}
	if p.TopicID != 0 {
		p.TopicType = mqttsn.TopicPredefined
	} else if id, ok := mqttsn.ShortID(m.Topic); ok {
		p.TopicType, p.TopicID = mqttsn.TopicShort, id
	}
	return p
}

// registered returns the PUBLISH for m, and registers its topic if necessary.
func (c *Client) registered(ctx context.Context, m *Message) (p *mqttsn.Publish, err error) {
	p = c.addressed(m)
	if p.TopicType != mqttsn.TopicNormal || p.TopicID != 0 {
		return p, nil
	}
	c.mu.Lock()
	p.TopicID = c.topics.ids[m.Topic]
	c.mu.Unlock()
	if p.TopicID == 0 {
		p.TopicID, err = c.register(ctx, m.Topic)
	}
	return p, err
}
