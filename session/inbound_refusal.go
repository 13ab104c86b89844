package session

import (
	"bytes"
	"errors"
	"io"
	"unicode/utf8"

	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session/terms"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// refusal is why a publish is not passed to the cluster.
type refusal struct {
	code  mqtt.ReasonCode
	label string // as for Outcome.Reason
	// closes and msg describe the close that follows if no acknowledgement can carry the code. closes is 0 for a
	// denial, which has its own rules.
	closes closeKind
	msg    string
}

// checkPublish returns why a publish is refused, or nil. Its topic must be resolved and well-formed.
func (n *node) checkPublish(from *connParams, p *mqtt.Publish) *refusal {
	target, unsupported := router.PublishTarget(p.Topic)
	switch lim := from.lim; {
	case len(p.Topic) >= min(lim.MaxTopicBytes, lim.MaxTopicLevels) && // a shorter topic exceeds neither limit
		// The length includes $delayed/SECONDS/, because a topic alias truncates a topic that is too long.
		(lim.MaxTopicBytes > 0 && len(p.Topic) > lim.MaxTopicBytes || router.CheckTopic(target, 0, lim.MaxTopicLevels) != nil):
		return &refusal{code: mqtt.TopicNameInvalid, closes: closeProtocol, msg: "topic name is too long or has too many levels"}
	case p.QoS > lim.MaxQoS: // v5:MQTT-3.2.2-11
		return &refusal{code: mqtt.QoSNotSupported, closes: closeProtocol, msg: "QoS exceeds the maximum"}
	case p.Retain && !lim.RetainAvailable: // v5:MQTT-3.2.2-14
		return &refusal{code: mqtt.RetainNotSupported, closes: closeProtocol, msg: "retained messages are not available"}
	case unsupported != nil:
		return &refusal{code: mqtt.TopicNameInvalid, label: unsupportedLabel(unsupported), closes: closeRefused, msg: unsupported.Error()}
	case router.IsDelayed(p.Topic) && n.rights.Load().deniesPrefixed(&from.ident, true, p.Topic):
		n.notAllowed(askPublish, &from.ident, string(p.Topic))
		return &refusal{code: mqtt.NotAuthorized}
	}
	if r := n.authorizePublish(&from.ident, target, p.QoS, p.Retain); r != nil {
		return r
	}
	if !validPayloadFormat(p.Props, p.Payload, p.Content, p.ContentSize) { // v5:MQTT 3.3.2.3.2
		return &refusal{code: mqtt.PayloadFormatInvalid, closes: closeProtocol, msg: "the payload is not valid UTF-8"}
	}
	return nil
}

// refuse reports a refusal and answers it. The connection stays open if an acknowledgement can carry the code,
// because the client might resend the message after every reconnect. It returns false if the reader must stop.
func (in *inbound) refuse(p *mqtt.Publish, r *refusal) bool {
	in.report.publishRefused(&in.msg, r)
	switch bar := in.rights.Load().Bar(&in.params.ident); {
	case bar != NoBar: // without an acknowledgement, the client keeps its message
		in.life.close(bar.cause())
		return false
	case r.closes != 0 && (p.QoS == 0 || in.params.version != mqtt.V5 || !r.code.ValidIn(mqtt.TypePuback)):
		in.end(cause{kind: r.closes, code: r.code, msg: r.msg})
		return false
	case p.QoS == 0:
		return true
	case r.label == authorizerUnavailable: // any acknowledgement would make the client discard its message
		in.end(causeOf(closeBackend, "the authorizer could not decide a publish"))
		return false
	case in.params.version == mqtt.V31, in.params.version == mqtt.V311 && in.cfg.DropDenied && r.code == mqtt.NotAuthorized:
		r.code = mqtt.Success // v31:3.3, v311:MQTT-3.3.5-2: the client is not informed
	}
	_, ok := in.reserveAck(p, publishWork{}, r)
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

// The labels in publish_refused_total of an unknown outcome, and of what router.PublishTarget and
// Publisher.CheckDelay refuse.
const (
	refusedNoLeader  = "no_leader"
	refusedDelayed   = "topic_delayed"
	refusedExclusive = "topic_exclusive"
	refusedQueue     = "topic_queue"
	refusedStream    = "topic_stream"
	refusedForeign   = "topic_foreign"
	refusedLongDelay = "delay_too_long"
)

func unsupportedLabel(err error) string {
	switch {
	case errors.Is(err, router.ErrDelay):
		return refusedDelayed
	case errors.Is(err, router.ErrExclusive):
		return refusedExclusive
	case errors.Is(err, router.ErrStreamTopic):
		return refusedStream
	case errors.Is(err, router.ErrForeignPrefix):
		return refusedForeign
	}
	return refusedQueue
}

// refusalText returns the reason string for a refused publish.
func refusalText(code mqtt.ReasonCode, label string) string {
	switch label {
	case refusedAnswer:
		return terms.ErrAnswer.Error()
	case refusedDelayed:
		return router.ErrDelay.Error()
	case refusedStream:
		return router.ErrStreamTopic.Error()
	case refusedForeign:
		return router.ErrForeignPrefix.Error()
	case "state_full":
		return "the cluster has no memory for new retained topics and deduplication IDs"
	case refusedLongDelay:
		return "the delay exceeds the setting delayed.max_delay; its unit is seconds"
	case refusedExclusive:
		return router.ErrExclusive.Error()
	case refusedQueue:
		return router.ErrQueueTopic.Error()
	}
	return code.String()
}
