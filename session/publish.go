package session

import (
	"bytes"
	"errors"
	"io"
	"unicode/utf8"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session/qos"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func isProtocolError(err error) bool {
	var e *mqtt.Error
	return errors.As(err, &e)
}

// onPublish handles an inbound PUBLISH. It blocks only for backpressure: while a lane is full, the client has
// too many publishes in flight, or a rate limit applies.
func (c *Conn) onPublish(p *mqtt.Publish) bool {
	if p.QoS > 2 {
		return c.protocolError("PUBLISH with QoS 3")
	}
	c.srv.m.pubReceived[p.QoS].Inc()
	c.traffic.in.Pending++
	if p.QoS > 0 && !c.waitWindow() || !c.throttle(c.rd.Size()) {
		return false
	}
	if len(p.Topic) > 0 && router.CheckTopic(p.Topic, c.lim.MaxTopicBytes, c.lim.MaxTopicLevels) != nil {
		return c.refuseLongTopic(p)
	}
	if why := c.checkPublish(p); why.kind != 0 {
		c.end(why)
		return false
	}
	if c.confirmResent(p) {
		return true
	}
	if err := router.UnsupportedTopic(p.Topic); err != nil {
		return c.unsupportedTopic(p, err)
	}
	if !c.srv.MayPublish(&c.ident, p.Topic, p.QoS, p.Retain) {
		return c.refuseUnauthorized(p)
	}
	if !validPayloadFormat(p.Props, p.Payload, p.Content, p.ContentSize) {
		return c.refuseInvalidPayload(p)
	}
	c.srv.topics.Count(c.ident.Tenant, p.Topic, c.rd.Size())
	m := &c.msg
	m.Topic, m.Payload, m.Props = p.Topic, p.Payload, p.Props
	m.Content, m.Body.Size = p.Content, uint64(p.ContentSize)
	if m.Content != nil {
		defer func() { m.Content = nil }() // an idle connection must not keep the file of its last payload
	}
	m.QoS, m.Retain, m.HasExpiry, m.Expiry = p.QoS, p.Retain, p.HasExpiry, p.Expiry
	m.PublishedAt = c.srv.cfg.Clock().UnixMilli()
	m.Publisher, m.Username, m.Epoch = c.ident.ClientID, c.ident.Username, c.ref.Epoch
	if !c.passGate(m) {
		return false
	}
	switch p.QoS {
	case 0:
		c.srv.be.Publisher.Publish(c.ctx, c.ident.Tenant, m, c.untilRetained(m.Retain, nil))
		return true
	case 1:
		done, ok := c.reserveAck(qos.Ack{Kind: qos.Puback, PacketID: p.PacketID}, 0)
		if done != nil {
			c.srv.be.Publisher.Publish(c.ctx, c.ident.Tenant, m, c.untilRetained(m.Retain, done))
		}
		return ok
	}
	return c.onPublish2(p)
}

// checkPublish resolves the topic alias and checks the server limits that the codec does not know.
func (c *Conn) checkPublish(p *mqtt.Publish) cause {
	cfg := c.lim
	if c.aliasIn != nil && (p.TopicAlias != 0 || len(p.Topic) == 0) {
		topic, err := c.aliasIn.Resolve(p.TopicAlias, p.Topic)
		if err != nil {
			return causeOfInput(err)
		}
		p.Topic = topic
	}
	if p.QoS > cfg.MaxQoS { // v5:MQTT-3.2.2-11
		return cause{kind: closeProtocol, code: mqtt.QoSNotSupported, msg: "QoS exceeds the maximum"}
	}
	if p.Retain && !cfg.RetainAvailable { // v5:MQTT-3.2.2-14
		return cause{kind: closeProtocol, code: mqtt.RetainNotSupported, msg: "retained messages are not available"}
	}
	return cause{}
}

// maxAwaitingReleaseBytes limits the total size of the messages that wait for PUBREL. It applies once there
// are more than Config.MaxAwaitingRelease of them.
const maxAwaitingReleaseBytes = 16 << 20

// newInbound returns an empty Inbound. resumed is the number of unreleased QoS 2 messages from earlier
// connections.
func (c *Conn) newInbound(resumed int) *qos.Inbound {
	limit := c.srv.cfg.MaxAwaitingRelease
	if c.version == mqtt.V5 { // never refuse a client within its Receive Maximum, which resets on reconnect
		limit = max(limit, int(c.lim.ReceiveMaximum)+2*resumed)
	}
	return qos.NewInbound(limit, maxAwaitingReleaseBytes)
}

// reserveAck registers an inbound QoS 1 or 2 publish and reserves a slot for its acknowledgement. size is the
// number of bytes that are stored until PUBREL. done is nil if the publish must not be forwarded: either it
// is a duplicate, or ok is false because the connection is closing or has too many unreleased messages.
func (c *Conn) reserveAck(a qos.Ack, size int) (done func(Outcome), ok bool) {
	level := byte(1)
	if a.Kind == qos.Pubrec {
		level = 2
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cause.kind != 0 {
		return nil, false
	}
	dup, err := c.in.Publish(level, a.PacketID, size)
	if err != nil {
		c.endLocked(causeOfInput(err))
		return nil, false
	}
	c.accepted = true
	o := owed{Ack: a, at: c.srv.now()}
	slot := c.acks.Add(o)
	if !dup {
		return c.srv.completion(c, slot, o), true
	}
	// This is a duplicate: the original is stored or still in flight. This acknowledgement follows the
	// original's, and is sent only if the packet id is still held by then.
	if c.acks.Done(slot, o) {
		c.sendAcksLocked()
	}
	return nil, true
}

// refuseLongTopic refuses a publish whose topic exceeds the limits. If an acknowledgement can carry the
// error, the connection stays open, because the client might resend the message after every reconnect.
func (c *Conn) refuseLongTopic(p *mqtt.Publish) bool {
	c.recordRefusedPublish(p, mqtt.TopicNameInvalid, refusalLabel(mqtt.TopicNameInvalid))
	if p.QoS > 0 && c.version == mqtt.V5 {
		return c.refuse(p, mqtt.TopicNameInvalid)
	}
	c.srv.m.refused.WithLabelValues(refusalLabel(mqtt.TopicNameInvalid)).Inc()
	c.end(cause{kind: closeProtocol, code: mqtt.TopicNameInvalid, msg: "topic name is too long or has too many levels"})
	return false
}

// refuseUnauthorized handles a publish that the client has no permission for. The message is discarded.
func (c *Conn) refuseUnauthorized(p *mqtt.Publish) bool {
	c.recordRefusedPublish(p, mqtt.NotAuthorized, refusalLabel(mqtt.NotAuthorized))
	c.traffic.denied.Add(1)
	if bar := c.srv.rights.Load().bar(&c.ident); bar != NoBar { // unacknowledged, so the client keeps its message
		c.close(bar.cause())
		return false
	}
	c.spanRefused(p, mqtt.NotAuthorized)
	if p.QoS == 0 || c.version == mqtt.V31 { // other refusals are counted when they are acknowledged
		c.srv.m.refused.WithLabelValues("denied").Inc()
	}
	if p.QoS == 0 {
		return true
	}
	return c.refuse(p, mqtt.NotAuthorized)
}

// refuse acknowledges a QoS 1 or 2 publish with an error code, without forwarding it.
func (c *Conn) refuse(p *mqtt.Publish, code mqtt.ReasonCode) bool {
	kind := qos.Puback
	if p.QoS == 2 {
		kind = qos.Pubrec
	}
	if c.version == mqtt.V31 && code == mqtt.NotAuthorized {
		code = mqtt.Success // v31:3.3: the client is not informed
	}
	done, ok := c.reserveAck(qos.Ack{Kind: kind, PacketID: p.PacketID}, 0)
	if done != nil {
		done(Outcome{Code: code})
	}
	return ok
}

// validPayloadFormat returns false if the payload is declared as UTF-8 but is not valid UTF-8.
func validPayloadFormat(props, payload []byte, content io.ReaderAt, size int) bool {
	if len(props) == 0 || bytes.IndexByte(props, byte(mqtt.PropPayloadFormat)) < 0 {
		return true
	}
	text := false
	err := mqtt.ReadProps(props, func(p mqtt.Property) bool {
		text = p.ID == mqtt.PropPayloadFormat && p.Num == 1
		return !text
	})
	return err == nil && (!text || utf8.Valid(payload) && validText(content, size))
}

// refuseInvalidPayload refuses a payload that does not match its Payload Format Indicator. With QoS 0, the
// only way to report that is to disconnect. v5:MQTT 3.3.2.3.2
func (c *Conn) refuseInvalidPayload(p *mqtt.Publish) bool {
	c.recordRefusedPublish(p, mqtt.PayloadFormatInvalid, refusalLabel(mqtt.PayloadFormatInvalid))
	if p.QoS == 0 {
		c.srv.m.refused.WithLabelValues(refusalLabel(mqtt.PayloadFormatInvalid)).Inc()
		c.end(cause{kind: closeProtocol, code: mqtt.PayloadFormatInvalid, msg: "the payload is not valid UTF-8"})
		return false
	}
	return c.refuse(p, mqtt.PayloadFormatInvalid)
}

// waitWindow blocks the reader while the client has the maximum number of publishes in flight. An MQTT 5
// client that respects the Receive Maximum never waits here, unless it stops reading its acknowledgements.
func (c *Conn) waitWindow() bool {
	if c.version == mqtt.V5 {
		return c.waitBelow(int(c.lim.ReceiveMaximum))
	}
	return c.waitRoom()
}

// The labels in publish_refused_total of the topics that router.UnsupportedTopic refuses.
const (
	refusedDelayed   = "topic_delayed"
	refusedExclusive = "topic_exclusive"
	refusedQueue     = "topic_queue"
)

func unsupportedLabel(err error) string {
	switch {
	case errors.Is(err, router.ErrDelayed):
		return refusedDelayed
	case errors.Is(err, router.ErrExclusive):
		return refusedExclusive
	}
	return refusedQueue
}

// refusalText returns the reason string for a refused publish.
func refusalText(code mqtt.ReasonCode, label string) string {
	switch label {
	case refusedDelayed:
		return router.ErrDelayed.Error()
	case refusedExclusive:
		return router.ErrExclusive.Error()
	case refusedQueue:
		return router.ErrQueueTopic.Error()
	}
	return code.String()
}

// LogRefusedPublish logs why a publish was refused, subject to the rate limit of that event. client is empty
// for the HTTP API.
func (s *Server) LogRefusedPublish(tenant, client, topic string, why error) {
	s.ev.log(zap.InfoLevel, evPubRefused, "publish refused", tenantField(&Identity{Principal: Principal{Tenant: tenant}}),
		zap.String("client", client), zap.String("topic", topic), zap.String("reason", why.Error()))
}

// unsupportedTopic refuses a publish to an EMQX-specific topic. If no acknowledgement can carry the refusal,
// the connection closes.
func (c *Conn) unsupportedTopic(p *mqtt.Publish, err error) bool {
	c.srv.LogRefusedPublish(c.ident.Tenant, c.ident.ClientID, string(p.Topic), err)
	c.recordRefusedPublish(p, mqtt.TopicNameInvalid, unsupportedLabel(err))
	if p.QoS == 0 || c.version != mqtt.V5 {
		c.srv.m.refused.WithLabelValues(unsupportedLabel(err)).Inc()
		c.end(cause{kind: closeRefused, code: mqtt.TopicNameInvalid, msg: err.Error()})
		return false
	}
	kind := qos.Puback
	if p.QoS == 2 {
		kind = qos.Pubrec
	}
	done, ok := c.reserveAck(qos.Ack{Kind: kind, PacketID: p.PacketID}, 0)
	if done != nil {
		done(Outcome{Code: mqtt.TopicNameInvalid, Reason: unsupportedLabel(err)})
	}
	return ok
}

// unsupportedWill refuses a CONNECT whose will has an EMQX-specific topic.
func (c *Conn) unsupportedWill(err error) error {
	code := mqtt.TopicNameInvalid
	if c.version != mqtt.V5 {
		code = mqtt.NotAuthorized // the closest return code; without one the client would retry forever
	}
	return ErrRefused(code, "will: "+err.Error())
}
