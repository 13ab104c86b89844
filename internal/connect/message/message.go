package message

import (
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// User properties that brokers and connectors give a meaning.
const (
	PropID     = "flotilla-id"
	PropClient = "flotilla-client"
	// PropUsername is the broker's only if it directly follows PropClient.
	PropUsername = "flotilla-username"
	// PropVia names a broker or a connector that the message has passed. It may be repeated.
	PropVia = "flotilla-via"
	// propAttempt describes the delivery to the connector, so it is not passed on.
	propAttempt = "flotilla-attempt"
)

// Message is one message in the hands of a connector. It owns its memory.
type Message struct {
	Topic   string
	Payload []byte
	Retain  bool
	// QoS is that of the delivery to the connector, which subscribes with QoS 1.
	QoS byte
	// Props lacks PropID and PropClient.
	Props mqtt.MessageProps
	// Expires is zero for a message without an expiry.
	Expires time.Time

	ID string
	// Time is that in the id. It is the time of arrival if the id has none.
	Time time.Time
	// Client is the publisher's client id, if the source vouches for it.
	Client string
	// Username is the publisher's user name, if the source vouches for it.
	Username string

	// Damage says why the source could not read all of the message, which then becomes a dead letter. A replay
	// delivers what is left.
	Damage error

	// Receipt is what the source needs to acknowledge the message. It is nil for QoS 0.
	Receipt any
}

// FromPublish copies a publish that came at a time. The id stays empty if the publish has none.
func FromPublish(p *mqtt.Publish, now time.Time) *Message {
	m := &Message{Topic: string(p.Topic), Payload: slices.Clone(p.Payload), Retain: p.Retain, Time: now.UTC()}
	m.Props, _ = mqtt.ParseMessageProps(p.Props) // the codec has checked them
	if m.QoS = p.QoS; p.QoS > 0 {
		m.Receipt = p.PacketID
	}
	if p.HasExpiry {
		m.Expires = now.Add(time.Duration(p.Expiry) * time.Second)
	}
	m.Username = m.TakeAfter(PropClient, PropUsername)
	m.SetID(m.Take(PropID))
	m.Client = m.Take(PropClient)
	m.Take(propAttempt)
	return m
}

// SetID gives the message an id, and the time in that id.
func (m *Message) SetID(id string) {
	m.ID = id
	if at, ok := TimeOf(id); ok {
		m.Time = at
	}
}

// Take removes all user properties of a name and returns the value of the last one.
func (m *Message) Take(name string) (value string) {
	m.Props.UserProperties = slices.DeleteFunc(m.Props.UserProperties, func(p mqtt.UserProperty) bool {
		if p.Key == name {
			value = p.Value
		}
		return p.Key == name
	})
	return value
}

// TakeAfter removes the user property of a name that directly follows the last one named anchor, and returns
// its value. A broker or a connector appends the anchor behind the publisher's properties. So a publisher
// cannot supply the value, even through a version that does not know the name.
func (m *Message) TakeAfter(anchor, name string) string {
	all := m.Props.UserProperties
	for i, p := range slices.Backward(all) {
		if p.Key != anchor {
			continue
		}
		if i+1 == len(all) || all[i+1].Key != name {
			break
		}
		value := all[i+1].Value
		m.Props.UserProperties = slices.Delete(all, i+1, i+2)
		return value
	}
	return ""
}

// Add appends a user property.
func (m *Message) Add(name, value string) {
	m.Props.UserProperties = append(m.Props.UserProperties, mqtt.UserProperty{Key: name, Value: value})
}

// User returns the user properties by name. The last one of a name counts.
func (m *Message) User() map[string]any {
	all := make(map[string]any, len(m.Props.UserProperties))
	for _, p := range m.Props.UserProperties {
		all[p.Key] = p.Value
	}
	return all
}

// Size estimates the bytes of memory that the message takes.
func (m *Message) Size() int {
	const fixed, perProperty = 320, 32
	n := fixed + len(m.Topic) + len(m.Payload) + len(m.ID) + len(m.Username)
	n += len(m.Props.Correlation) + len(m.Props.ResponseTopic) + len(m.Props.ContentType)
	for _, p := range m.Props.UserProperties {
		n += perProperty + len(p.Key) + len(p.Value)
	}
	return n
}

// Line makes one short line of a text from outside, fit for a log, a terminal and a user property.
func Line(text string) string {
	const most = 400
	if len(text) > most {
		text = text[:most] + "..."
	}
	words := strings.FieldsFunc(strings.ToValidUTF8(text, "?"), func(r rune) bool {
		return r == ' ' || !unicode.IsPrint(r)
	})
	return strings.Join(words, " ")
}
