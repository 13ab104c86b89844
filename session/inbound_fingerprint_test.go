package session

import (
	"bytes"
	"testing"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestFingerprint_I19(t *testing.T) {
	const stored = 0xe067f91bb0f3c77e // shards keep fingerprints across upgrades
	const user, correlation = "\x26\x00\x01k\x00\x01v", "\x09\x00\x01"
	payload := bytes.Repeat([]byte("payload"), 100_000)
	for name, tc := range map[string]struct {
		same   bool
		change func(*mqtt.Publish)
	}{
		"resent": {true, func(p *mqtt.Publish) { p.Dup, p.TopicAlias, p.HasExpiry, p.Expiry = true, 1, true, 5 }},
		"spooled": {true, func(p *mqtt.Publish) {
			p.Payload, p.Content, p.ContentSize = nil, bytes.NewReader(payload), len(payload)
		}},
		"reordered":   {true, func(p *mqtt.Publish) { p.Props = []byte(correlation + "1" + user) }},
		"correlation": {false, func(p *mqtt.Publish) { p.Props = []byte(user + correlation + "2") }},
		"topic":       {false, func(p *mqtt.Publish) { p.Topic = []byte("u") }},
		"boundary":    {false, func(p *mqtt.Publish) { p.Topic, p.Payload = []byte("tp"), payload[1:] }},
		"payload":     {false, func(p *mqtt.Publish) { p.Payload = payload[:len(payload)-1] }},
		"retain":      {false, func(p *mqtt.Publish) { p.Retain = true }},
	} {
		p := &mqtt.Publish{Topic: []byte("t"), Payload: payload, Props: []byte(user + correlation + "1")}
		tc.change(p)
		if sum, ok := fingerprint(p); !ok || (sum == stored) != tc.same {
			t.Errorf("%s: got %#x, %v", name, sum, ok)
		}
	}
	if _, ok := fingerprint(&mqtt.Publish{Content: bytes.NewReader(nil), ContentSize: 1}); ok {
		t.Error("an unreadable payload has a fingerprint")
	}
}
