package sn

import (
	"context"
	"reflect"
	"slices"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// maxRequests limits the requests of a device that wait for their answers. Further ones are dropped.
const maxRequests = 16

// requests are the REGISTER, SUBSCRIBE, UNSUBSCRIBE and will updates of a device. They are served one at a time.
// Each is idempotent, so a retransmission after a lost answer is simply served again.
type requests struct {
	queue   []mqttsn.Packet
	serving bool // the first one is in progress

	// If the first one is a SUBSCRIBE, these are its filter and the topic ID for its SUBACK. taught says that the
	// session counts the ID as known to the device only because of that SUBACK.
	filter  string
	topicID uint16
	taught  bool
}

func (c *conn) onRequest(p mqttsn.Packet) {
	if s, ok := p.(*mqttsn.Subscribe); ok {
		s.Dup = false
	}
	switch r := &c.requests; {
	case slices.ContainsFunc(r.queue, func(q mqttsn.Packet) bool { return reflect.DeepEqual(p, q) }):
		c.drop(dropDuplicate)
	case len(r.queue) >= maxRequests:
		c.drop(dropQueueFull)
	default:
		r.queue = append(r.queue, p)
	}
}

func (c *conn) serveRequests() {
	for r := &c.requests; c.phase == connected && len(r.queue) > 0 && !r.serving; {
		r.serving = true
		switch p := r.queue[0].(type) {
		case *mqttsn.Register:
			c.register(p)
		case *mqttsn.Subscribe:
			c.subscribe(p)
		case *mqttsn.Unsubscribe:
			c.unsubscribe(p)
		case *mqttsn.WillTopicUpd:
			c.updateWillTopic(p)
		case *mqttsn.WillMsgUpd:
			c.commitRequest(func(ctx context.Context) error { return c.session.SetWillMessage(ctx, p.Data) },
				func(code mqttsn.ReturnCode) { c.reply(&mqttsn.WillMsgResp{Code: code}) })
		default:
			c.drop(dropUnexpected)
			c.reply(nil)
		}
	}
}

// reply completes the first request. With a nil answer the device retransmits it.
func (c *conn) reply(answer mqttsn.Packet) {
	c.requests = requests{queue: shift(c.requests.queue)}
	if answer != nil {
		c.send(answer)
	}
}

// commitRequest calls next after call has committed a change, or has refused it for good.
func (c *conn) commitRequest(call func(context.Context) error, next func(mqttsn.ReturnCode)) {
	c.await(call, func(err error) {
		switch {
		case err == nil:
			next(mqttsn.Accepted)
		case refused(err):
			next(mqttsn.NotSupported)
		default:
			c.reply(nil)
		}
	})
}

// registerTopic commits an ID for a topic that the device has named. The ID is 0 after a refusal.
func (c *conn) registerTopic(name string, next func(uint16, mqttsn.ReturnCode)) {
	var id uint16
	c.commitRequest(func(ctx context.Context) (err error) {
		id, err = c.session.Register(ctx, name)
		return err
	}, func(code mqttsn.ReturnCode) { next(id, code) })
}

func (c *conn) register(p *mqttsn.Register) {
	c.registerTopic(p.TopicName, func(id uint16, code mqttsn.ReturnCode) {
		if code == mqttsn.Accepted {
			c.learnt(p.TopicName)
		}
		c.reply(&mqttsn.Regack{TopicID: id, MsgID: p.MsgID, Code: code})
	})
}

func (c *conn) updateWillTopic(p *mqttsn.WillTopicUpd) {
	if p.QoS == mqttsn.QoSMinusOne {
		c.reply(&mqttsn.WillTopicResp{Code: mqttsn.NotSupported})
		return
	}
	c.commitRequest(func(ctx context.Context) error { return c.session.SetWillTopic(ctx, p.Topic, byte(p.QoS), p.Retain) },
		func(code mqttsn.ReturnCode) { c.reply(&mqttsn.WillTopicResp{Code: code}) })
}

// filterOf returns the topic filter of a SUBSCRIBE or UNSUBSCRIBE, or the code that refuses it.
func (c *conn) filterOf(t mqttsn.TopicType, name string, id uint16) (string, mqttsn.ReturnCode) {
	if t == mqttsn.TopicShort {
		name = mqttsn.ShortName(id)
	}
	if t == mqttsn.TopicPredefined {
		var ok bool
		if name, ok = c.session.Predefined(id); !ok {
			return "", mqttsn.InvalidTopicID
		}
	}
	if _, _, _, err := router.SplitShare(name); err != nil || router.CheckFilter(name, 0, 0) != nil {
		return "", mqttsn.NotSupported
	}
	return name, mqttsn.Accepted
}

// namesOneTopic reports whether a SUBACK tells the topic ID for a filter.
func namesOneTopic(filter string) bool {
	_, _, shared, _ := router.SplitShare(router.CanonicalFilter(filter))
	return !shared && !router.IsStream(filter) && !router.HasWildcard(filter)
}

// subscribe commits the topic ID before the subscription, so that a refusal of either leaves no subscription.
func (c *conn) subscribe(p *mqttsn.Subscribe) {
	r := &c.requests
	forward := func(id uint16, code mqttsn.ReturnCode) {
		r.topicID = id
		request := &mqtt.Subscribe{
			PacketID: packetID(p.MsgID), SubscriptionID: subscriptionID(p.TopicType, p.TopicID),
			Filters: []mqtt.SubscribeFilter{{Filter: r.filter, QoS: byte(max(p.QoS, 0))}},
		}
		if code != mqttsn.Accepted {
			c.reply(&mqttsn.Suback{MsgID: p.MsgID, Code: code})
		} else if !c.forward(request) {
			c.onServerSuback(mqtt.TopicFilterInvalid)
		}
	}
	filter, code := c.filterOf(p.TopicType, p.TopicName, p.TopicID)
	r.filter = filter
	switch {
	case p.TopicType == mqttsn.TopicPredefined:
		forward(p.TopicID, code)
	case p.TopicType == mqttsn.TopicShort || code != mqttsn.Accepted || !namesOneTopic(filter):
		forward(0, code)
	default:
		_, known := c.session.TopicID(filter)
		r.taught = !known
		c.registerTopic(filter, forward)
	}
}

func (c *conn) onServerSuback(code mqtt.ReasonCode) {
	if c.phase != connected {
		return
	}
	p := c.requests.queue[0].(*mqttsn.Subscribe)
	msgID, id := p.MsgID, c.requests.topicID
	refuse := func(mqttsn.ReturnCode) { c.reply(&mqttsn.Suback{MsgID: msgID, Code: mqttsn.NotSupported}) }
	switch {
	case !code.Failed():
		c.subscribed(p)
		c.reply(&mqttsn.Suback{QoS: mqttsn.QoS(code), TopicID: id, MsgID: msgID})
	case c.requests.taught:
		c.commitRequest(func(ctx context.Context) error { return c.session.MarkKnown(ctx, id, false) }, refuse)
	default:
		refuse(mqttsn.NotSupported)
	}
}

// unsubscribe confirms a filter that is not valid at once, because it has no subscription.
func (c *conn) unsubscribe(p *mqttsn.Unsubscribe) {
	filter, code := c.filterOf(p.TopicType, p.TopicName, p.TopicID)
	if code != mqttsn.Accepted || !c.forward(&mqtt.Unsubscribe{PacketID: packetID(p.MsgID), Filters: []string{filter}}) {
		c.reply(&mqttsn.Unsuback{MsgID: p.MsgID})
	}
}

func (c *conn) onServerUnsuback(code mqtt.ReasonCode) {
	switch {
	case c.phase != connected:
	case code.Failed() && code != mqtt.TopicFilterInvalid:
		c.reply(nil) // UNSUBACK has no return code
	default:
		p := c.requests.queue[0].(*mqttsn.Unsubscribe)
		filter, _ := c.filterOf(p.TopicType, p.TopicName, p.TopicID)
		c.forgetFixedID(filter)
		c.reply(&mqttsn.Unsuback{MsgID: p.MsgID})
	}
}
