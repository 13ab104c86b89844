package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/flotilla-mqtt/flotilla/internal/connect/flow"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/router"
)

// sample is a line of flotilla sub -o json, of dead ls -o json, or of the target file.
type sample struct {
	Topic string `json:"topic"`
	// Payload is a string with the payload's text, or any other JSON value as it stands.
	Payload    json.RawMessage `json:"payload,omitempty"`
	Base64     []byte          `json:"payload_base64,omitempty"`
	QoS        byte            `json:"qos"`
	Retain     bool            `json:"retain,omitempty"`
	Properties struct {
		ContentType   string      `json:"content_type,omitempty"`
		ResponseTopic string      `json:"response_topic,omitempty"`
		Correlation   []byte      `json:"correlation_data_base64,omitempty"`
		IsUTF8        bool        `json:"payload_is_utf8,omitempty"`
		User          [][2]string `json:"user,omitempty"`
	} `json:"properties,omitzero"`
	ReceivedAt time.Time `json:"received_at"`
	ID         string    `json:"id"`
	Client     string    `json:"client"`
	Username   string    `json:"username,omitempty"`
	Reason     string    `json:"reason"`
}

// parseSample makes up the id and the client where the nth line has none.
func parseSample(line []byte, n int) (*message.Message, error) {
	s := sample{ReceivedAt: time.Now(), QoS: 1}
	err := json.Unmarshal(line, &s)
	if err = cmp.Or(err, router.CheckTopic([]byte(s.Topic), 0, 0)); err != nil {
		return nil, fmt.Errorf(`%w: a sample looks like {"topic": "a/b", "payload": "text"}`, err)
	}
	m := &message.Message{Topic: s.Topic, Payload: s.Payload, Retain: s.Retain, Time: s.ReceivedAt.UTC()}
	var text *string
	if s.Base64 != nil {
		m.Payload = s.Base64
	} else if json.Unmarshal(s.Payload, &text) == nil && text != nil {
		m.Payload = []byte(*text)
	}
	m.QoS = min(s.QoS, 1)
	m.Props.ContentType, m.Props.PayloadIsUTF8 = s.Properties.ContentType, s.Properties.IsUTF8
	m.Props.ResponseTopic, m.Props.Correlation = s.Properties.ResponseTopic, s.Properties.Correlation
	for _, pair := range s.Properties.User {
		m.Add(pair[0], pair[1])
	}
	m.Username = cmp.Or(s.Username, m.TakeAfter(message.PropClient, message.PropUsername))
	m.SetID(cmp.Or(s.ID, m.Take(message.PropID), message.FixedID(m.Time, "sample", int64(n))))
	m.Client = cmp.Or(s.Client, m.Take(message.PropClient), "sample")
	return m, nil
}

func sampleOf(l flow.Letter) sample {
	s := sample{
		Topic: l.Topic, Retain: l.Retain, ReceivedAt: l.Time, ID: l.ID, Client: l.Client, Reason: l.Reason,
		QoS: l.QoS, Username: l.Username,
	}
	if utf8.Valid(l.Payload) {
		s.Payload, _ = rule.JSON(string(l.Payload)) // every string can be written
	} else {
		s.Base64 = l.Payload
	}
	s.Properties.ContentType, s.Properties.IsUTF8 = l.Props.ContentType, l.Props.PayloadIsUTF8
	s.Properties.ResponseTopic, s.Properties.Correlation = l.Props.ResponseTopic, l.Props.Correlation
	for _, p := range l.Props.UserProperties {
		s.Properties.User = append(s.Properties.User, [2]string{p.Key, p.Value})
	}
	return s
}
