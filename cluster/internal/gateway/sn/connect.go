package sn

import (
	"bytes"
	"context"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// maxHandshakeString limits the client ID and the will topic, which the gateway stores for a peer that has
	// not logged in. The server applies its own limits afterwards.
	maxHandshakeString = 8 << 10
	// strippedBytes is room for the topic and the properties of a delivery, which MQTT-SN does not carry. The
	// server itself drops a message that exceeds sn.max_datagram by more.
	strippedBytes = 64 << 10
)

// handshake is what the device asked for when it connected, and what the server allows.
type handshake struct {
	hello    mqttsn.Connect
	clientID string // as in hello, or the one that the server has assigned
	will     *will  // nil before WILLTOPIC, and once the handshake is over
	// over says that the device has sent another packet, so a CONNECT is no longer a retransmission.
	over bool

	maxQoS    byte
	noRetain  bool
	maxPacket uint32
}

type will struct {
	topic   mqttsn.WillTopic
	message []byte
}

func (c *conn) handshakeOver() { c.over, c.will = true, nil }

// connect begins a connection.
func (d *device) connect(p *mqttsn.Connect) {
	if p.ProtocolID != mqttsn.ProtocolID || len(p.ClientID) > maxHandshakeString || p.ClientID == "" && !p.CleanSession {
		d.drop(dropRefused)
		d.send(&mqttsn.Connack{Code: mqttsn.NotSupported})
		return
	}
	c := d.open(p)
	if c == nil {
		return
	}
	d.forgetSleeper()
	if p.Will {
		c.send(&mqttsn.WillTopicReq{})
	} else {
		c.start(session.DeviceOptions{})
	}
}

// onConnect handles a CONNECT from a peer that has a connection.
func (c *conn) onConnect(p *mqttsn.Connect) {
	switch {
	case p.ClientID == c.clientID && c.postpone(p):
	case c.wake || c.over || c.hello != *p:
		c.connect(p)
	case p.Will && c.phase != connecting:
		c.send(&mqttsn.WillTopicReq{}) // the device starts over, and expects each step again
	default:
		c.repeatConnack()
	}
}

// repeatConnack answers a retransmission of the last packet of the handshake.
func (c *conn) repeatConnack() {
	if c.phase != connected {
		c.drop(dropDuplicate)
		return
	}
	c.send(&mqttsn.Connack{})
	c.retryEarly()
}

func (c *conn) onWillTopic(p *mqttsn.WillTopic) {
	switch {
	case !c.hello.Will || c.over:
		c.drop(dropUnexpected)
	case c.phase == askingWill:
		c.setWillTopic(p)
	case c.will.topic != *p: // the device has restarted with another will
		if next := c.open(&c.hello); next != nil {
			next.setWillTopic(p)
		}
	case p.Topic != "" && c.phase == connected:
		c.send(&mqttsn.WillMsgReq{})
	default:
		c.repeatConnack()
	}
}

func (c *conn) setWillTopic(p *mqttsn.WillTopic) {
	c.will = &will{topic: *p}
	switch {
	case p.Topic == "":
		c.start(session.DeviceOptions{})
	case p.QoS == mqttsn.QoSMinusOne || len(p.Topic) > maxHandshakeString:
		c.drop(dropRefused)
		c.refuse()
	default:
		c.send(&mqttsn.WillMsgReq{})
	}
}

func (c *conn) onWillMsg(p *mqttsn.WillMsg) {
	switch {
	case c.will == nil || c.will.topic.Topic == "":
		c.drop(dropUnexpected)
	case c.phase == askingWill:
		c.will.message = p.Data
		c.start(session.DeviceOptions{})
	case !bytes.Equal(c.will.message, p.Data):
		if next := c.open(&c.hello); next != nil {
			next.will = &will{topic: c.will.topic, message: p.Data}
			next.start(session.DeviceOptions{})
		}
	default:
		c.repeatConnack()
	}
}

// start hands the connection to the server.
func (c *conn) start(opt session.DeviceOptions) {
	p := &mqtt.Connect{
		Version: mqtt.V5, ClientID: c.hello.ClientID, CleanStart: c.hello.CleanSession, KeepAlive: c.hello.Duration,
		ReceiveMaximum: 1, MaximumPacketSize: uint32(c.g.cfg.MaxDatagram + strippedBytes),
	}
	if w := c.will; w != nil && w.topic.Topic != "" {
		p.Will = &mqtt.Will{Topic: w.topic.Topic, Payload: w.message, QoS: byte(w.topic.QoS), Retain: w.topic.Retain}
	}
	data, err := mqtt.Append(nil, mqtt.V5, p)
	if err != nil { // the client ID or the will topic is not valid
		c.drop(dropRefused)
		c.refuse()
		return
	}
	c.ticket.Accepted(c.link.Transport())
	c.phase, c.pipe = connecting, &pipe{link: c.link, ticket: c.ticket, changed: c.device.poke, in: data}
	opt.ReportsSends, opt.TopicIDsFromOne = true, c.g.cfg.LegacyTopicIDs
	opt.MaxPayload, opt.MaxTopic = c.room(publishHeader, c.g.cfg.MaxDatagram), c.room(registerHeader, c.g.cfg.MaxDatagram)
	c.session = c.g.srv.ServeDevice(c.pipe, c.g.meta(c.link), opt)
}

// refuse tells the device that its CONNECT or its wake has failed for good.
func (c *conn) refuse() {
	c.end(nil)
	if c.wake {
		c.refuseWake()
	} else {
		c.send(&mqttsn.Connack{Code: mqttsn.NotSupported})
	}
}

// turnedAway handles a temporary refusal. The device gets no answer and retransmits its last packet. If that
// belongs to the will dialogue, the dialogue must still be there.
func (c *conn) turnedAway() {
	c.end(nil)
	if c.resume() || c.will == nil {
		return
	}
	if next := c.open(&c.hello); next != nil {
		next.will = &will{topic: c.will.topic}
	}
}

func (c *conn) onServerConnack(p *mqtt.Connack) {
	if p.Code.Failed() {
		c.refuse()
		return
	}
	c.pipe.Established()
	if p.AssignedClientID != "" {
		c.clientID = p.AssignedClientID
	}
	c.maxQoS, c.noRetain, c.maxPacket = 2, p.RetainUnavailable, p.MaximumPacketSize
	if p.HasMaximumQoS {
		c.maxQoS = p.MaximumQoS
	}
	if c.will == nil || c.will.topic.Topic != "" || c.hello.CleanSession {
		c.accept()
		return
	}
	// An empty WILLTOPIC deletes the will that the session has kept.
	c.await(func(ctx context.Context) error { return c.session.SetWillTopic(ctx, "", 0, false) }, func(err error) {
		if err == nil {
			c.accept()
			return
		}
		c.forward(&mqtt.Disconnect{}) // the old will must not be published
		c.turnedAway()
	})
}

// accept completes the handshake.
func (c *conn) accept() {
	c.phase, c.deadline = connected, c.g.now()+c.g.patience
	if !c.wake {
		c.send(&mqttsn.Connack{})
	}
	if c.goodbye != nil {
		c.leave(c.goodbye.Duration, &mqttsn.Disconnect{})
	}
}
