package dead

import (
	"cmp"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/flotilla-mqtt/flotilla/internal/connect/flow"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// The user properties of a letter. They let a replay see the message as the rule first saw it.
const (
	propReason = "flotilla-dead-reason"
	propTopic  = "flotilla-dead-topic"
	propID     = "flotilla-dead-id"
	propTime   = "flotilla-dead-time"
	propClient = "flotilla-dead-client"
	propRetain = "flotilla-dead-retain"
	propQoS    = "flotilla-dead-qos"
	// propUsername directly follows propClient, if the message has a user name.
	propUsername = "flotilla-dead-username"
	// propKept is when the letter was written.
	propKept = "flotilla-dead-kept"
)

// encode makes a publish that is not retained and never expires.
func encode(topic string, l flow.Letter) (*mqtt.Publish, error) {
	m := *l.Message
	m.Props.UserProperties = slices.Clone(m.Props.UserProperties)
	m.Props.PayloadIsUTF8 = m.Props.PayloadIsUTF8 && utf8.Valid(m.Payload)
	m.Add(propReason, l.Reason)
	m.Add(propTopic, m.Topic)
	m.Add(propID, m.ID)
	m.Add(propTime, m.Time.Format(time.RFC3339Nano))
	m.Add(propClient, m.Client)
	if m.Username != "" {
		m.Add(propUsername, m.Username)
	}
	m.Add(propRetain, strconv.FormatBool(m.Retain))
	m.Add(propQoS, strconv.Itoa(int(m.QoS)))
	m.Add(propKept, time.Now().UTC().Format(time.RFC3339Nano))
	props, err := m.Props.Append(nil)
	return &mqtt.Publish{QoS: 1, Topic: []byte(topic), Payload: m.Payload, Props: props}, err
}

func decode(m *message.Message) flow.Letter {
	m.Username = m.TakeAfter(propClient, propUsername)
	m.Topic, m.ID = cmp.Or(m.Take(propTopic), m.Topic), cmp.Or(m.Take(propID), message.NewID())
	m.Client, m.Retain = m.Take(propClient), m.Take(propRetain) == "true"
	if m.Take(propQoS) == "0" { // else that of the letter, which is 1
		m.QoS = 0
	}
	if at, err := time.Parse(time.RFC3339Nano, m.Take(propTime)); err == nil {
		m.Time = at
	}
	return flow.Letter{Message: m, Reason: m.Take(propReason)}
}
