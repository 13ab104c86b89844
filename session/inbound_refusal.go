package session

import (
	"bytes"
	"errors"
	"io"
	"unicode/utf8"

	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session/qos"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// checkPublish resolves the topic alias and checks the server limits that the codec does not know.
func (in *inbound) checkPublish(p *mqtt.Publish) cause {
	cfg := in.params.lim
	if in.aliases != nil && (p.TopicAlias != 0 || len(p.Topic) == 0) {
		topic, err := in.aliases.Resolve(p.TopicAlias, p.Topic)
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

// refuseLongTopic refuses a publish whose topic exceeds the limits. If an acknowledgement can carry the
// error, the connection stays open, because the client might resend the message after every reconnect.
func (in *inbound) refuseLongTopic(p *mqtt.Publish) bool {
	in.report.recordRefusedPublish(p, mqtt.TopicNameInvalid, refusalLabel(mqtt.TopicNameInvalid))
	if p.QoS > 0 && in.params.version == mqtt.V5 {
		return in.refuse(p, mqtt.TopicNameInvalid)
	}
	in.m.refused.WithLabelValues(refusalLabel(mqtt.TopicNameInvalid)).Inc()
	in.end(cause{kind: closeProtocol, code: mqtt.TopicNameInvalid, msg: "topic name is too long or has too many levels"})
	return false
}

// refuseUnauthorized handles a publish that the client has no permission for. The message is discarded.
func (in *inbound) refuseUnauthorized(p *mqtt.Publish) bool {
	in.report.recordRefusedPublish(p, mqtt.NotAuthorized, refusalLabel(mqtt.NotAuthorized))
	in.report.denied.Add(1)
	if bar := in.rights.Load().bar(&in.params.ident); bar != NoBar { // unacknowledged, so the client keeps its message
		in.life.close(bar.cause())
		return false
	}
	in.report.spanRefused(p, mqtt.NotAuthorized)
	if p.QoS == 0 || in.params.version == mqtt.V31 { // other refusals are counted when they are acknowledged
		in.m.refused.WithLabelValues("denied").Inc()
	}
	if p.QoS == 0 {
		return true
	}
	return in.refuse(p, mqtt.NotAuthorized)
}

// refuse acknowledges a QoS 1 or 2 publish with an error code, without forwarding it.
func (in *inbound) refuse(p *mqtt.Publish, code mqtt.ReasonCode) bool {
	kind := qos.Puback
	if p.QoS == 2 {
		kind = qos.Pubrec
	}
	if in.params.version == mqtt.V31 && code == mqtt.NotAuthorized {
		code = mqtt.Success // v31:3.3: the client is not informed
	}
	done, ok := in.reserveAck(qos.Ack{Kind: kind, PacketID: p.PacketID}, 0)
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
func (in *inbound) refuseInvalidPayload(p *mqtt.Publish) bool {
	in.report.recordRefusedPublish(p, mqtt.PayloadFormatInvalid, refusalLabel(mqtt.PayloadFormatInvalid))
	if p.QoS == 0 {
		in.m.refused.WithLabelValues(refusalLabel(mqtt.PayloadFormatInvalid)).Inc()
		in.end(cause{kind: closeProtocol, code: mqtt.PayloadFormatInvalid, msg: "the payload is not valid UTF-8"})
		return false
	}
	return in.refuse(p, mqtt.PayloadFormatInvalid)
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

// unsupportedTopic refuses a publish to an EMQX-specific topic. If no acknowledgement can carry the refusal,
// the connection closes.
func (in *inbound) unsupportedTopic(p *mqtt.Publish, err error) bool {
	in.logRefusedPublish(in.params.ident.Tenant, in.params.ident.ClientID, string(p.Topic), err.Error())
	in.report.recordRefusedPublish(p, mqtt.TopicNameInvalid, unsupportedLabel(err))
	if p.QoS == 0 || in.params.version != mqtt.V5 {
		in.m.refused.WithLabelValues(unsupportedLabel(err)).Inc()
		in.end(cause{kind: closeRefused, code: mqtt.TopicNameInvalid, msg: err.Error()})
		return false
	}
	kind := qos.Puback
	if p.QoS == 2 {
		kind = qos.Pubrec
	}
	done, ok := in.reserveAck(qos.Ack{Kind: kind, PacketID: p.PacketID}, 0)
	if done != nil {
		done(Outcome{Code: mqtt.TopicNameInvalid, Reason: unsupportedLabel(err)})
	}
	return ok
}

// unsupportedWill refuses a CONNECT whose will has an EMQX-specific topic.
func (cp *connParams) unsupportedWill(err error) error {
	code := mqtt.TopicNameInvalid
	if cp.version != mqtt.V5 {
		code = mqtt.NotAuthorized // the closest return code; without one the client would retry forever
	}
	return ErrRefused(code, "will: "+err.Error())
}
