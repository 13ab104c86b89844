package api

import (
	"context"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/apitest"
	"github.com/flotilla-mqtt/flotilla/internal/lib/tracecontext"
)

type injectingNode struct{ *apitest.Node }

func (n injectingNode) BeginPublish(ctx context.Context, m *view.Message) func() (view.Published, error) {
	m.Properties.User, _ = tracecontext.Inject(ctx, nil)
	return n.Node.BeginPublish(ctx, m)
}

func TestTraceHeadersReachEveryMessage(t *testing.T) {
	const parent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
	n := injectingNode{apitest.New()}
	url := serveWith(t, Options{Node: n, NodeID: "n1"}) + "/api/v1/messages"
	for _, body := range []string{`{"topic":"a"}`, `[{"topic":"b"},{"topic":"c"}]`} {
		resp, _ := call(t, "POST", url, body, "Content-Type", "application/json", headerIdempotency, body[:1],
			"traceparent", parent, "tracestate", "a=1")
		_ = resp.Body.Close()
	}
	if len(n.Published) != 3 {
		t.Fatalf("published %+v", n.Published)
	}
	for _, m := range n.Published {
		if user := m.Properties.User; user["traceparent"] != parent || user["tracestate"] != "a=1" {
			t.Errorf("%s has the properties %v", m.Topic, user)
		}
	}
}
