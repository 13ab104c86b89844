package api

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/apitest"
	"github.com/flotilla-mqtt/flotilla/internal/manifest/effect"
)

func TestEveryChangingRouteReportsItsEffectsOrIsHarmless(t *testing.T) {
	s, err := newServer(Options{Node: apitest.New(), NodeID: "n1", Gatherer: prometheus.NewRegistry()})
	if err != nil {
		t.Fatal(err)
	}
	for _, pattern := range s.mux.patterns {
		method, path, _ := strings.Cut(pattern, " ")
		if known, _ := effect.Classify(view.Change{Method: method, Path: path}); known != s.rows[pattern].changes(method) {
			t.Errorf("%s: internal/manifest/effect/routes.go must list exactly the routes that change something", pattern)
		}
	}
}

func TestPredictionNeedsOnlyAViewerAndChangesNothing(t *testing.T) {
	f := apitest.New()
	f.Key(t, "root", "admin")
	api, err := client.New(client.Options{Endpoints: []string{serve(t, f)}, HTTP: &http.Client{Transport: bearer(f.Key(t, "look", "viewer"))}})
	if err != nil {
		t.Fatal(err)
	}
	got, err := api.Effects(t.Context(), []view.Change{{Method: http.MethodDelete, Path: base + "/shares/-?id=g"}})
	if err != nil || !strings.Contains(fmt.Sprint(got), "$share/g/") {
		t.Errorf("got %v, %v", got, err)
	}
	if log, _ := f.AuditLog(t.Context(), view.Query{Limit: 10}); len(log.Items) > 0 {
		t.Errorf("the audit log has %v", log.Items)
	}
	for path, want := range map[string]string{
		base + "/apikeys/root": view.CodeForbidden, base + "/status": view.CodeInvalid, "shares/g": view.CodeInvalid, base + "/shares/none": view.CodeNotFound,
	} {
		_, err := api.Effects(t.Context(), []view.Change{{Method: http.MethodDelete, Path: path}})
		if p, ok := errors.AsType[*view.Problem](err); !ok || p.Code != want {
			t.Errorf("%s: got %v, want %s", path, err, want)
		}
	}
}

// bearer sends an API key with each request.
type bearer string

func (key bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+string(key))
	r.Close = true
	return http.DefaultTransport.RoundTrip(r)
}
