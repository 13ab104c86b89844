package effect

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
)

// oldNode responds to these routes, does not know POST /effects, and fails all others.
func oldNode(t *testing.T, bodies map[string]string) *client.Client {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, ok := bodies[strings.TrimPrefix(r.URL.Path, "/api/v1/")]
		switch {
		case r.URL.Path == client.PathEffects:
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusNotFound)
			body = `{"status":404,"code":"not-found","detail":"unknown path"}`
		case !ok || r.Method != http.MethodGet:
			w.WriteHeader(http.StatusInternalServerError)
		}
		_, _ = io.WriteString(w, body)
	}))
	t.Cleanup(server.Close)
	api, err := client.New(client.Options{Endpoints: []string{server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	return api
}

func wantDeletion(t *testing.T, api *client.Client, path string, texts ...string) {
	t.Helper()
	got, err := Ask(t.Context(), api, view.Change{Method: http.MethodDelete, Path: base + path})
	for _, text := range texts {
		if err != nil || !strings.Contains(fmt.Sprint(got), text) {
			t.Errorf("%q is missing from %v, %v", text, got, err)
		}
	}
}

func TestFormerMemberDoesNotKeepShare(t *testing.T) {
	api := oldNode(t, map[string]string{
		"sessions/a":    `{"client_id":"a","durable":true,"subscriptions":1,"inbox_depth":5}`,
		"shares":        `{"items":[{"name":"g","filter":"t","queue":7,"members":[{"client_id":"a","assigned":2},{"client_id":"left"}]}]}`,
		"subscriptions": `{"items":[]}`,
	})
	wantDeletion(t, api, "/sessions/a", "queued messages deleted: 3", "last member: 1 ($share/g/t)", "deleted with them: up to 7")
}

func TestPredictionFailsWithoutAllShards(t *testing.T) {
	api := oldNode(t, map[string]string{"tenants/acme": `{"usage":{"sessions":0}}`, "users": `{"items":[{}]}`})
	if got, err := Ask(t.Context(), api, view.Change{Method: http.MethodDelete, Path: base + "/tenants/acme"}); err == nil {
		t.Errorf("got %v, want an error", got)
	}
}

func TestPartialSumIsLowerBound(t *testing.T) {
	items := strings.Join(slices.Repeat([]string{`{"durable":true,"inbox_depth":2}`}, pageSize), ",")
	api := oldNode(t, map[string]string{
		"tenants/acme": `{"usage":{"sessions":1500}}`, "sessions": `{"items":[` + items + `],"meta":{"next_cursor":"c"}}`,
		"shares": `{}`, "streams": `{}`, "users": `{}`,
	})
	wantDeletion(t, api, "/tenants/acme", "sessions deleted: about 1500", "queues: at least 2000")
}

// A pause has effects to show, but must not make a script with --require-yes fail.
func TestPauseHasEffectsAndStaysHarmless(t *testing.T) {
	api := oldNode(t, map[string]string{
		"shares/g": `{"queue":7,"assigned":2,"declared":{},"members":[{"client_id":"a","online":true},{"client_id":"away"}]}`,
	})
	pause := view.Change{Method: http.MethodPost, Path: base + "/shares/g/pause"}
	got, err := Ask(t.Context(), api, pause)
	if text := fmt.Sprint(got); err != nil || !strings.Contains(text, "false connected workers that get no more messages: 1 (a)") ||
		!strings.Contains(text, "false messages that wait until you resume the queue: 5") {
		t.Errorf("got %v, %v", got, err)
	}
	if _, harmless := Classify(pause); !harmless {
		t.Error("a pause is not harmless")
	}
}
