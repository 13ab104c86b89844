package admin

import (
	"encoding/base64"
	"errors"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/session"
)

// TestPublishIsHeldToTheLimits: what a client could not publish, nobody can through the API, and is told why.
func TestPublishIsHeldToTheLimits(t *testing.T) {
	users := make(map[string]string)
	for i := range 65 {
		users[strings.Repeat("k", i+1)] = ""
	}
	notText := base64.StdEncoding.EncodeToString([]byte{0xff})
	for _, c := range []struct {
		m   view.Message
		why string // part of the error, "" for none
	}{
		{view.Message{QoS: 1, Payload: "ü", Properties: view.Properties{PayloadIsUTF8: true}}, ""},
		{view.Message{PayloadBase64: notText}, ""},
		{view.Message{PayloadBase64: notText, Properties: view.Properties{PayloadIsUTF8: true}}, "payload_is_utf8"},
		{view.Message{QoS: 2}, "mqtt.max_qos allows at most 1"},
		{view.Message{Retain: true}, "mqtt.retain_available"},
		{view.Message{Payload: strings.Repeat("x", 5000-7)}, ""},
		{view.Message{Payload: strings.Repeat("x", 5000-6)}, "5001 bytes"},
		{view.Message{Payload: strings.Repeat("x", 4000), Properties: view.Properties{ContentType: strings.Repeat("x", 1000)}}, "mqtt.max_packet_size"},
		{view.Message{Properties: view.Properties{User: users}}, ""},
		{view.Message{Properties: view.Properties{ResponseTopic: "a/+"}}, "properties"},
		{view.Message{Topic: "$SYS/x"}, "reserved for the broker"},
		{view.Message{Topic: "a/+"}, "wildcard"},
	} {
		if c.m.Topic == "" {
			c.m.Topic = "t"
		}
		l := session.Limits{MaxPacketSize: 5000, MaxQoS: 1, MaxTopicBytes: 100, MaxTopicLevels: 9}
		_, err := newMessage(&l, &c.m)
		if c.why == "" && err == nil {
			continue
		}
		var refused *view.Refusal
		if c.why == "" || !errors.As(err, &refused) || refused.Code != view.CodeInvalid || !strings.Contains(refused.Detail, c.why) {
			t.Errorf("want %q, got %v", c.why, err)
		}
	}
}
