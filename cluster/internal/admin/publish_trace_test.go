package admin

import (
	"bytes"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/internal/lib/tracecontext"
	"github.com/flotilla-mqtt/flotilla/session"
)

func TestMessagesTakeTheTraceContextOfTheRequest(t *testing.T) {
	const parent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
	var h tracecontext.Headers
	h.Add("traceparent", parent)
	limits := &session.Limits{MaxTopicBytes: 10, MaxTopicLevels: 10, MaxPacketSize: 200}
	for name, c := range map[string]struct {
		property        string
		payload         int
		exports, traced bool
	}{
		"traced":            {"site", 1, true, true},
		"no export":         {"site", 1, false, false},
		"own traceparent":   {"traceparent", 1, true, false},
		"own tracestate":    {"tracestate", 1, true, false},
		"at the size limit": {"site", 170, true, false},
	} {
		ad := &Admin{Node: &local.Node{}}
		if c.exports {
			ad.Cfg.Session.Spans = struct{ session.SpanRecorder }{}
		}
		m := &view.Message{Topic: "a", Payload: strings.Repeat("x", c.payload)}
		m.Properties.User = map[string]string{c.property: "kept"}
		got, err := ad.newTracedMessage(h.Attach(t.Context()), limits, m)
		if err != nil || !bytes.Contains(got.Props, []byte("kept")) || bytes.Contains(got.Props, []byte(parent)) != c.traced {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}
