package snclient

import (
	"context"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
)

// topics holds the registered topic IDs. The 16-bit ID limits its size.
type topics struct {
	ids   map[string]uint16
	names map[uint16]string
}

// learn records an ID. A topic's former ID stays valid for receiving, since messages with it may be in flight.
func (t *topics) learn(id uint16, name string) {
	if t.ids == nil {
		t.ids, t.names = map[string]uint16{}, map[uint16]string{}
	}
	t.forget(id)
	t.ids[name], t.names[id] = id, name
}

func (t *topics) forget(id uint16) {
	if name, ok := t.names[id]; ok && t.ids[name] == id {
		delete(t.ids, name)
	}
	delete(t.names, id)
}

// Register asks the gateway for the ID of a topic. Publish does so by itself when it needs to.
func (c *Client) Register(ctx context.Context, name string) (id uint16, err error) {
	err = c.whileActive(ctx, func() error {
		id, err = c.register(ctx, name)
		return err
	})
	return id, err
}

func (c *Client) register(ctx context.Context, name string) (id uint16, err error) {
	msgID := c.nextID()
	err = c.exchange(ctx, &mqttsn.Register{MsgID: msgID, TopicName: name}, func(p mqttsn.Packet) (bool, error) {
		ack, ok := p.(*mqttsn.Regack)
		if !ok || ack.MsgID != msgID {
			return false, nil
		}
		if ack.Code == mqttsn.Accepted {
			id = ack.TopicID
			c.topics.learn(id, name)
		}
		return true, outcome(mqttsn.TypeRegister, ack.Code)
	})
	return id, err
}

// Subscribe subscribes to a topic filter, and returns the granted QoS.
func (c *Client) Subscribe(ctx context.Context, filter string, qos mqttsn.QoS) (mqttsn.QoS, error) {
	s := &mqttsn.Subscribe{QoS: qos}
	s.TopicType, s.TopicID, s.TopicName = filterFields(filter)
	return c.subscribe(ctx, s)
}

// SubscribePredefined subscribes to a predefined topic, and returns the granted QoS.
func (c *Client) SubscribePredefined(ctx context.Context, id uint16, qos mqttsn.QoS) (mqttsn.QoS, error) {
	return c.subscribe(ctx, &mqttsn.Subscribe{QoS: qos, TopicType: mqttsn.TopicPredefined, TopicID: id})
}

// filterFields sends a filter as a short topic if it is one.
func filterFields(filter string) (mqttsn.TopicType, uint16, string) {
	if id, ok := mqttsn.ShortID(filter); ok && !hasWildcard(filter) {
		return mqttsn.TopicShort, id, ""
	}
	return mqttsn.TopicNormal, 0, filter
}

func hasWildcard(filter string) bool { return strings.ContainsAny(filter, "+#") }

func (c *Client) subscribe(ctx context.Context, s *mqttsn.Subscribe) (granted mqttsn.QoS, err error) {
	err = c.whileActive(ctx, func() error {
		s.MsgID = c.nextID()
		return c.exchange(ctx, s, func(p mqttsn.Packet) (bool, error) {
			ack, ok := p.(*mqttsn.Suback)
			if !ok || ack.MsgID != s.MsgID {
				return false, nil
			}
			granted = ack.QoS
			if ack.Code == mqttsn.Accepted && ack.TopicID != 0 && s.TopicName != "" && !hasWildcard(s.TopicName) {
				c.topics.learn(ack.TopicID, s.TopicName)
			}
			return true, outcome(mqttsn.TypeSubscribe, ack.Code)
		})
	})
	return granted, err
}

// Unsubscribe removes the subscription to a topic filter.
func (c *Client) Unsubscribe(ctx context.Context, filter string) error {
	u := &mqttsn.Unsubscribe{}
	u.TopicType, u.TopicID, u.TopicName = filterFields(filter)
	return c.unsubscribe(ctx, u)
}

// UnsubscribePredefined removes the subscription to a predefined topic.
func (c *Client) UnsubscribePredefined(ctx context.Context, id uint16) error {
	return c.unsubscribe(ctx, &mqttsn.Unsubscribe{TopicType: mqttsn.TopicPredefined, TopicID: id})
}

func (c *Client) unsubscribe(ctx context.Context, u *mqttsn.Unsubscribe) error {
	return c.whileActive(ctx, func() error {
		u.MsgID = c.nextID()
		return c.exchange(ctx, u, func(p mqttsn.Packet) (bool, error) {
			ack, ok := p.(*mqttsn.Unsuback)
			return ok && ack.MsgID == u.MsgID, nil
		})
	})
}
