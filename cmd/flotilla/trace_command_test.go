package main

import (
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

func TestTraceLineKeepsClientTextInert(t *testing.T) {
	for _, c := range []struct {
		packet view.TracePacket
		want   string
	}{
		{
			view.TracePacket{Type: "PUBLISH", PacketID: 7, Message: &view.TraceMessage{Topic: "a qos=2", QoS: 1, PayloadBytes: 2, Payload: "x\n"}},
			`n1 "\x1b[2J" in  PUBLISH id=7 topic="a qos=2" qos=1 payload_bytes=2 payload="x\n"`,
		},
		{
			view.TracePacket{
				Type: "CONNECT", Fields: map[string]any{"session_expiry_s": float64(1<<32 - 1), "user_properties": []any{"a=\u202e"}},
				Message: &view.TraceMessage{Topic: "w", PayloadBytes: 9, PayloadBase64: "/wA=", Truncated: true},
			},
			`n1 "\x1b[2J" in  CONNECT session_expiry_s=4294967295 user_properties="a=\u202e" will_topic=w will_qos=0 ` +
				`will_payload_bytes=9 will_payload_hex=ff00 will_truncated=true peer=10.0.0.1:1`,
		},
	} {
		r := view.TraceRecord{Node: "n1", Client: "\x1b[2J", Peer: "10.0.0.1:1", Connection: 1, Direction: "in", Packet: &c.packet}
		if _, got, _ := strings.Cut(traceLine(&r, false), " "); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}
