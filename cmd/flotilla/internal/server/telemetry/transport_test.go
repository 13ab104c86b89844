package telemetry

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// scriptedReceiver fails its first request with firstErr, if that is set, and gives the others one response.
type scriptedReceiver struct {
	firstErr          error
	status            int
	contentType, body string
}

func (s *scriptedReceiver) RoundTrip(req *http.Request) (*http.Response, error) {
	_ = req.Body.Close()
	if err := s.firstErr; err != nil {
		s.firstErr = nil
		return nil, err
	}
	return &http.Response{
		StatusCode: s.status, Header: http.Header{"Content-Type": {s.contentType}},
		Body: io.NopCloser(strings.NewReader(s.body)),
	}, nil
}

func TestResponsesOfReceivers(t *testing.T) {
	refused := &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	alert := &net.OpError{Op: "remote error", Err: io.ErrClosedPipe}
	for name, c := range map[string]struct {
		scriptedReceiver
		warning string // "" if the span counts as exported
	}{
		"restart":           {scriptedReceiver{firstErr: refused, status: 200}, ""},
		"closed connection": {scriptedReceiver{firstErr: io.EOF, status: 200}, ""},
		"TLS alert":         {scriptedReceiver{firstErr: alert, status: 200}, "remote error"},
		"invalid body":      {scriptedReceiver{status: 200, contentType: "application/json", body: `"OK"`}, ""},
		"OK labeled HTML":   {scriptedReceiver{status: 202, contentType: "text/html", body: "OK"}, ""},
		"web page":          {scriptedReceiver{status: 200, contentType: "text/html", body: "<!doctype html>"}, "web page"},
		"quoted header":     {scriptedReceiver{status: 401, body: "wrong: Bearer SECRET-1"}, "wrong: (hidden)"},
		"quoted token":      {scriptedReceiver{status: 401, body: "unknown: SECRET-1"}, "unknown: (hidden)"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, err := New(Config{
					Endpoint: "http://127.0.0.1:1", Headers: "Authorization=Bearer SECRET-1,X-Scope=n", SampleRatio: 1, MaxSpans: 40,
				})
				if err != nil {
					t.Fatal(err)
				}
				core, logs := observer.New(zap.WarnLevel)
				metrics := prometheus.NewRegistry()
				start(t, r, Node{ID: "n1", ClusterID: func() string { return "c" }, Log: zap.New(core), Metrics: metrics})
				r.running.Load().exporter.transport.next = &c.scriptedReceiver
				r.publish(message("a", "x"))
				time.Sleep(2 * exportTimeout)
				synctest.Wait()
				exported, logged := metric(t, metrics, "exported_total", "") == 1, fmt.Sprint(logs.All())
				if exported != (c.warning == "") || !strings.Contains(logged, c.warning) || strings.Contains(logged, "SECRET") {
					t.Errorf("exported: %v; the log has %s", exported, logged)
				}
			})
		})
	}
}

func TestSpanNamesTheTenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, 1, 2000)
		f.StartPublish("acme.f7e63915", message("a", "x")).End(nil)
		if got := attr(f.take()[0], attrTenant); got != "acme" {
			t.Errorf("flotilla.tenant is %q, want the name acme", got)
		}
	})
}
