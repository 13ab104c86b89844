package retained

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// expiryTolerance allows for rounding, and for the time that a message spends in queues on its way.
const expiryTolerance = time.Minute

type message struct {
	payload, props []byte
	qos            byte
	expires        time.Time // zero means never
}

func newMessage(p *mqtt.Publish) *message {
	m := &message{payload: bytes.Clone(p.Payload), props: bytes.Clone(p.Props), qos: p.QoS}
	if p.HasExpiry {
		m.expires = time.Now().Add(time.Duration(p.Expiry) * time.Second)
	}
	return m
}

// expired includes the last second, because brokers count whole seconds.
func (m *message) expired() bool { return !m.expires.IsZero() && time.Until(m.expires) < time.Second }

func (m *message) publish(topic string) *mqtt.Publish {
	p := &mqtt.Publish{Topic: []byte(topic), Payload: m.payload, Props: m.props, QoS: m.qos, Retain: true}
	if !m.expires.IsZero() {
		p.HasExpiry, p.Expiry = true, uint32(max((time.Until(m.expires)+time.Second-1)/time.Second, 1))
	}
	return p
}

// difference names the first part in which two messages differ, or returns "". The version is the one with
// which m was read.
func (m *message) difference(other *message, v mqtt.Version) string {
	switch {
	case !bytes.Equal(m.payload, other.payload):
		return "payload"
	case m.qos != other.qos:
		return "qos"
	case v != mqtt.V5:
		return ""
	case !bytes.Equal(canonical(m.props), canonical(other.props)):
		return "properties"
	case m.expires.Sub(other.expires).Abs() > expiryTolerance:
		return "expiry"
	}
	return ""
}

// canonical encodes properties in a fixed order, because a broker may reorder all but the user properties.
func canonical(props []byte) []byte {
	parsed, err := mqtt.ParseMessageProps(props)
	if err != nil {
		return props
	}
	out, err := parsed.Append(nil)
	if err != nil {
		return props
	}
	return out
}

// Finding says what is wrong with one topic.
type Finding struct {
	Topic  string `json:"topic"`
	Reason string `json:"reason"`
}

// Compare returns the differences between two brokers, sorted by topic. Their absence means nothing unless both
// snapshots are complete.
func Compare(source, target *Snapshot, payloadOnly bool) []Finding {
	topics := slices.AppendSeq(slices.Collect(maps.Keys(source.messages)), maps.Keys(target.messages))
	slices.Sort(topics)
	found := []Finding{}
	for _, topic := range slices.Compact(topics) {
		from, to := source.messages[topic], target.messages[topic]
		switch {
		case from != nil && to != nil:
			if part := from.difference(to, source.version); part == "payload" || part != "" && !payloadOnly {
				found = append(found, Finding{topic, part})
			}
		case from != nil && !from.expired():
			found = append(found, Finding{topic, "missing"})
		case to != nil && !to.expired():
			found = append(found, Finding{topic, "extra"})
		}
	}
	return found
}
