package snclient

import (
	"context"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
)

// Connect makes the client active, from any state. It forgets the registered topic IDs: a CONNACK does not say
// whether the session still exists, and in a new session an old ID could mean another topic.
func (c *Client) Connect(ctx context.Context) error {
	keepAlive, err := seconds(c.opt.KeepAlive)
	if err != nil {
		return err
	}
	if err := c.acquire(ctx); err != nil {
		return err
	}
	defer c.release()
	c.mu.Lock()
	c.leave(disconnected, ErrNotConnected)
	c.topics = topics{}
	if c.opt.CleanSession {
		c.inbound.reset()
		c.unfinished = nil
	}
	c.mu.Unlock()

	will := c.opt.Will
	var next mqttsn.Packet = &mqttsn.Connect{
		Will: will != nil, CleanSession: c.opt.CleanSession, ProtocolID: mqttsn.ProtocolID,
		Duration: keepAlive, ClientID: c.opt.ClientID,
	}
	for next != nil && err == nil {
		sent := next
		err = c.exchange(ctx, sent, func(p mqttsn.Packet) (bool, error) {
			switch p := p.(type) {
			case *mqttsn.Connack:
				if next = nil; p.Code == mqttsn.Accepted {
					c.activate()
				}
				return true, outcome(mqttsn.TypeConnect, p.Code)
			case *mqttsn.WillTopicReq:
				if will != nil && sent.Type() == mqttsn.TypeConnect {
					next = &mqttsn.WillTopic{QoS: will.QoS, Retain: will.Retain, Topic: will.Topic}
				}
			case *mqttsn.WillMsgReq:
				if sent.Type() == mqttsn.TypeWillTopic {
					next = &mqttsn.WillMsg{Data: will.Payload}
				}
			}
			return next != sent, nil
		})
	}
	return err
}

// activate starts an active period. The caller holds mu.
func (c *Client) activate() {
	if c.isClosed() {
		return
	}
	lost := make(chan struct{})
	c.state, c.lost, c.err = active, lost, nil
	if c.opt.KeepAlive > 0 {
		c.wg.Go(func() { c.keepAlive(lost) })
	}
}

// keepAlive pings until the active period that lost belongs to ends.
func (c *Client) keepAlive(lost <-chan struct{}) {
	tick := time.NewTicker(c.opt.KeepAlive)
	defer tick.Stop()
	for {
		select {
		case <-lost:
			return
		case <-tick.C:
		}
		select {
		case <-lost:
			return
		case c.turn <- struct{}{}:
		}
		select {
		case <-lost:
		default:
			if err := c.ping(context.Background()); err != nil {
				c.lose(err)
			}
		}
		c.release()
	}
}

// Ping checks that the gateway still knows the active client.
func (c *Client) Ping(ctx context.Context) error {
	return c.whileActive(ctx, func() error { return c.ping(ctx) })
}

func (c *Client) ping(ctx context.Context) error {
	return c.exchange(ctx, &mqttsn.Pingreq{}, func(p mqttsn.Packet) (bool, error) {
		return p.Type() == mqttsn.TypePingresp, nil
	})
}

// Sleep asks the gateway to buffer messages, and promises a Wake or Connect within d. A sleeping client may call
// it to change the duration.
func (c *Client) Sleep(ctx context.Context, d time.Duration) error {
	duration, err := seconds(d)
	if err != nil {
		return err
	}
	if duration == 0 {
		return fmt.Errorf("%w: a sleep without a duration", ErrInvalid)
	}
	return c.disconnect(ctx, duration, asleep)
}

// Disconnect ends the connection or the sleep, so that the will is not published.
func (c *Client) Disconnect(ctx context.Context) error { return c.disconnect(ctx, 0, disconnected) }

func (c *Client) disconnect(ctx context.Context, duration uint16, next state) error {
	if err := c.acquire(ctx); err != nil {
		return err
	}
	defer c.release()
	c.mu.Lock()
	current, why := c.state, c.err
	c.mu.Unlock()
	if current == disconnected {
		return why
	}
	return c.exchange(ctx, &mqttsn.Disconnect{Duration: duration}, func(p mqttsn.Packet) (bool, error) {
		if p.Type() != mqttsn.TypeDisconnect {
			return false, nil
		}
		c.leave(next, ErrNotConnected)
		return true, nil
	})
}

// Wake receives the buffered messages, and returns when the gateway has put the client back to sleep. After
// ErrTimeout the client can try again, also at another gateway. ErrDisconnected means that the gateway knows no
// such sleeping client, and the client must connect.
//
// Wake does not require an earlier Sleep of this Client, because a device may restart while it sleeps.
func (c *Client) Wake(ctx context.Context) error {
	if c.opt.ClientID == "" {
		return fmt.Errorf("%w: a wake without a client ID", ErrInvalid)
	}
	if err := c.acquire(ctx); err != nil {
		return err
	}
	defer c.release()
	c.mu.Lock()
	c.leave(asleep, ErrNotConnected)
	c.mu.Unlock()
	return c.await(ctx, &mqttsn.Pingreq{ClientID: c.opt.ClientID}, &request{
		progress: make(chan struct{}, 1),
		match:    func(p mqttsn.Packet) (bool, error) { return p.Type() == mqttsn.TypePingresp, nil },
	})
}

// UpdateWillTopic replaces the topic, QoS and retain flag of the will. An empty topic deletes the will. A later
// Connect sends Options.Will again, if there is one.
func (c *Client) UpdateWillTopic(ctx context.Context, topic string, qos mqttsn.QoS, retain bool) error {
	return c.whileActive(ctx, func() error {
		update := &mqttsn.WillTopicUpd{QoS: qos, Retain: retain, Topic: topic}
		return c.exchange(ctx, update, func(p mqttsn.Packet) (bool, error) {
			if resp, ok := p.(*mqttsn.WillTopicResp); ok {
				return true, outcome(mqttsn.TypeWillTopicUpd, resp.Code)
			}
			return false, nil
		})
	})
}

// UpdateWillMessage replaces the payload of the will.
func (c *Client) UpdateWillMessage(ctx context.Context, payload []byte) error {
	return c.whileActive(ctx, func() error {
		return c.exchange(ctx, &mqttsn.WillMsgUpd{Data: payload}, func(p mqttsn.Packet) (bool, error) {
			if resp, ok := p.(*mqttsn.WillMsgResp); ok {
				return true, outcome(mqttsn.TypeWillMsgUpd, resp.Code)
			}
			return false, nil
		})
	})
}
