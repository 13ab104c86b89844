package api

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
)

// WatchTopics serves three records of messages, which have a payload if that was requested.
func (n *tracingNode) WatchTopics(_ context.Context, w view.TopicWatch, _ string) (view.TraceStream, error) {
	v := view.TopicValue{Topic: w.Filter}
	if w.Payloads {
		v.Payload = "secret"
	}
	for range 3 {
		n.records <- view.TraceRecord{Type: view.TraceMessages, Values: []view.TopicValue{v}}
	}
	n.records <- view.TraceRecord{Type: view.TraceEnded, Reason: view.TraceEndDuration}
	return n, nil
}

func watchAs(t *testing.T, role string, payloads bool) (n *tracingNode, got string, err error) {
	n, as := newTracingNode(t)
	w := view.TopicWatch{Filter: "a", Payloads: payloads, Duration: time.Minute}
	err = as(n.Key(t, "caller", role)).WatchTopics(t.Context(), w, func(r view.TraceRecord) error {
		for _, v := range r.Values {
			got = v.Topic + "=" + v.Payload
		}
		return nil
	})
	return n, got, err
}

func TestViewerWatchesTopicsWithoutPayloads(t *testing.T) {
	if n, got, err := watchAs(t, "viewer", false); err != nil || got != "a=" || len(n.audits) != 0 {
		t.Errorf("got %q and %d audit entries (%v)", got, len(n.audits), err)
	}
	var p *client.Problem
	if _, got, err := watchAs(t, "viewer", true); !errors.As(err, &p) || p.Status != http.StatusForbidden {
		t.Errorf("got %q and %v, want 403", got, err)
	}
}

func TestWatchingValuesIsAuditedAtItsStartAndEnd(t *testing.T) {
	n, got, err := watchAs(t, "operator", true)
	if err != nil || got != "a=secret" {
		t.Fatalf("got %q (%v)", got, err)
	}
	for _, subject := range []string{"started", "ended: duration"} {
		select {
		case e := <-n.audits:
			if e.Subject != subject || e.Action != "watch-topic-values" || e.Class != view.AuditRead {
				t.Errorf("audit entry %+v, want %q", e, subject)
			}
		case <-time.After(10 * time.Second):
			t.Fatalf("no audit entry %q", subject)
		}
	}
}
