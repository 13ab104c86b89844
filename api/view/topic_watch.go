package view

import "time"

// TopicWatch describes a topic watch: a trace of the retained messages, and of the messages that the cluster
// accepts from then on.
type TopicWatch struct {
	// Filter is a topic filter. Empty selects all topics, except the retained ones that start with $.
	Filter string
	// Payloads includes the first TraceMaxPayloadBytes of each payload.
	Payloads bool
	// Duration is the time after which the watch ends. 0 means TraceMaxDuration.
	Duration time.Duration
}

// The types of a TraceRecord that only a topic watch has.
const (
	TraceMessages    = "messages"     // messages that a node has accepted
	TraceRetained    = "retained"     // retained messages, in the order of their topics
	TraceRetainedEnd = "retained_end" // the listing of retained messages has ended, or has failed and will go on
)

// The reasons of a record of type TraceRetainedEnd.
const (
	RetainedComplete = "complete"
	RetainedLimit    = "limit"
	RetainedFailed   = "failed"
)

// TopicValue is a message in a topic watch.
type TopicValue struct {
	Topic         string    `json:"topic"`
	At            time.Time `json:"at" doc:"When the node received the message, or when the retained message was stored."`
	Client        string    `json:"client,omitempty" doc:"Client ID of the publisher, if it is known."`
	QoS           byte      `json:"qos"`
	Retain        bool      `json:"retain,omitempty"`
	PayloadBytes  int       `json:"payload_bytes" doc:"Size of the whole payload."`
	Payload       string    `json:"payload,omitempty" doc:"The beginning of the payload, if it was requested and is UTF-8."`
	PayloadBase64 string    `json:"payload_base64,omitempty" doc:"The beginning of the payload, if it was requested and is not UTF-8."`
	Truncated     bool      `json:"truncated,omitempty" doc:"The payload was requested, and only a part of it, or nothing, is shown."`
	Skipped       uint64    `json:"skipped,omitempty" doc:"The number of earlier messages of the topic that this one has replaced."`
}
