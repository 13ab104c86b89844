package impact

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/client"
)

// serve responds to these routes, and fails all others.
func serve(t *testing.T, bodies map[string]string) *client.Client {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, ok := bodies[strings.TrimPrefix(r.URL.Path, "/api/v1/")]
		if !ok {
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

func wantFigures(t *testing.T, got Lines, figures ...string) {
	t.Helper()
	for _, f := range figures {
		if !slices.Contains(got, "  "+f) {
			t.Errorf("%q is missing from %q", f, got)
		}
	}
}

func TestFormerMemberDoesNotKeepShare(t *testing.T) {
	api := serve(t, map[string]string{
		"shares":        `{"items":[{"name":"g","filter":"t","queue":7,"members":[{"client_id":"a"},{"client_id":"left"}]}]}`,
		"subscriptions": `{"items":[]}`,
	})
	wantFigures(t, Unsubscribe(t.Context(), api, "a", "$share/g/t"), "Shared subscriptions deleted: 1", "Messages in their queues: 7")
}

func TestTenantUsageIsUnknownWithoutAllShards(t *testing.T) {
	api := serve(t, map[string]string{"tenants/acme": `{"usage":{"sessions":0}}`, "users": `{"items":[{}]}`})
	wantFigures(t, Tenant(t.Context(), api, "acme"), "Users: 1", "Sessions: unknown", "Retained messages: unknown")
}

func TestPartialSumIsLowerBound(t *testing.T) {
	items := strings.Join(slices.Repeat([]string{`{"durable":true,"inbox_depth":2}`}, maxSessions), ",")
	api := serve(t, map[string]string{
		"sessions": `{"items":[` + items + `],"meta":{"next_cursor":"c","count_hint":1500}}`, "shares": `{"items":[]}`,
	})
	wantFigures(t, User(t.Context(), api, "ann"),
		"Sessions: 1500", "Queued messages: at least 2000", "Shared subscriptions deleted: unknown")
}
