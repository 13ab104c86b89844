package view

import (
	"encoding/json"
	"time"
)

// Message is the body of POST /messages. Payload and PayloadBase64 exclude each other. A message without a QoS is
// sent with QoS 1, so that the response means that it is stored.
type Message struct {
	Topic         string     `json:"topic" minLength:"1" doc:"Topic name, no wildcards."`
	Payload       string     `json:"payload,omitempty" doc:"The payload as text."`
	PayloadBase64 string     `json:"payload_base64,omitempty" doc:"The payload as base64, instead of payload."`
	QoS           byte       `json:"qos,omitempty" minimum:"0" maximum:"2" default:"1" doc:"1 if omitted. With 0, queues and offline sessions do not store the message."`
	Retain        bool       `json:"retain,omitempty"`
	Properties    Properties `json:"properties,omitzero"`
	// AtMostOnce requests QoS 0 if QoS is not set. Go cannot tell a QoS of 0 from an omitted field.
	AtMostOnce bool `json:"-"`
	// IdempotencyKey is set by the server. It names the caller, the header's value and the place of the message in its request.
	IdempotencyKey string `json:"-"`
}

// messageFields is Message without its methods.
type messageFields Message

// MarshalJSON always states the QoS, so the result does not depend on the version of the node.
func (m Message) MarshalJSON() ([]byte, error) {
	if m.QoS == 0 && !m.AtMostOnce {
		m.QoS = 1
	}
	return json.Marshal(struct {
		messageFields
		QoS byte `json:"qos"`
	}{messageFields(m), m.QoS})
}

// UnmarshalJSON gives a message without qos QoS 1.
func (m *Message) UnmarshalJSON(raw []byte) error {
	*m = Message{QoS: 1}
	err := json.Unmarshal(raw, (*messageFields)(m))
	m.AtMostOnce = m.QoS == 0
	return err
}

// Properties are the MQTT 5 properties that travel with a message.
type Properties struct {
	ContentType       string            `json:"content_type,omitempty"`
	ResponseTopic     string            `json:"response_topic,omitempty"`
	CorrelationBase64 string            `json:"correlation_data_base64,omitempty"`
	PayloadIsUTF8     bool              `json:"payload_is_utf8,omitempty"`
	ExpiryS           *uint32           `json:"expiry_s,omitempty" doc:"Message expiry interval in seconds."`
	User              map[string]string `json:"user,omitempty" doc:"User properties."`
}

// Published is the answer to POST /messages.
type Published struct {
	ReasonCode byte   `json:"reason_code" doc:"As in a PUBACK: 0 committed, 16 no matching subscribers."`
	Reason     string `json:"reason"`
	ID         string `json:"id,omitempty" doc:"The message ID that queues and streams show: the user property flotilla-id, or else a new UUID."`
	// Replayed means that an earlier request with the same Idempotency-Key has published the message.
	Replayed bool `json:"-"`
}

// PublishResult is what became of one message of a list: with reason_code 128 or above it failed.
type PublishResult struct {
	Published
	Problem *Problem `json:"problem,omitempty" doc:"Why the publish failed."`
}

// Retained is one retained message, without its payload.
type Retained struct {
	Topic        string     `json:"topic"`
	QoS          byte       `json:"qos"`
	PayloadBytes int        `json:"payload_bytes"`
	StoredAt     *time.Time `json:"stored_at" nullable:"true"`
	ExpiresAt    *time.Time `json:"expires_at" nullable:"true"`
}

// RetainedMessage is one retained message, with its payload.
type RetainedMessage struct {
	Retained
	PayloadBase64 string     `json:"payload_base64"`
	Properties    Properties `json:"properties,omitzero"`
}

// Deleted says what was deleted, or with dry_run would be.
type Deleted struct {
	DryRun bool     `json:"dry_run"`
	Count  int      `json:"count"`
	Topics []string `json:"topics" nullable:"false" doc:"The first 1000 topics."`
	More   bool     `json:"more,omitempty" doc:"Time ran out before all messages were deleted: repeat the request. Only with partial=true."`
}
