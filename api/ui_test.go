package api

import (
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/apitest"
)

func TestDashboardQueries(t *testing.T) {
	url := serveWith(t, Options{Node: apitest.New(), NodeID: "n1"})
	for target, want := range map[string]string{
		"/whoami":                `{"actor":"anonymous","role":"admin","node":"n1"}`,
		"/history":               `"step_s":30,`,
		"/history?span=24h":      `"step_s":600,`,
		"/history?span=2d":       "query.span",
		"/events/recent?limit=0": "query.limit",
		"/search/clients?text=_": `"items":[]`,
		"/retained?text=A/":      `"topic":"a/b"`,
		"/retained?text=rgb":     `"items":[]`,
		"/topics?after=a/a":      `"path":"a/"`,
		"/topics?after=a/b":      `"items":[]`,
		"/topics?prefix=a":       "a prefix must end with /",
	} {
		if _, raw := call(t, "GET", url+base+target, ""); !strings.Contains(string(raw), want) {
			t.Errorf("%s: %s, want %s", target, raw, want)
		}
	}
}

func dashboardMembers() []view.Node {
	return []view.Node{
		{AdminAddr: "127.0.0.1:8081"},
		{AdminAddr: "[::]:8082", ClusterAddr: "192.0.2.2:7400", MQTTAddr: "192.0.2.2:1883"},
		{AdminAddr: "none"},
	}
}

// The dashboard is served to everybody, is light, and tells strangers no address.
func TestDashboardFiles(t *testing.T) {
	f := apitest.New()
	f.Key(t, "root", "admin") // from now on the API is closed to strangers
	f.Members = dashboardMembers()
	s, err := newServer(Options{Node: f, NodeID: "n1"})
	if err != nil {
		t.Fatal(err)
	}
	get := func(path string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		r := httptest.NewRequest(http.MethodGet, path, nil)
		r.Header.Set("Accept-Encoding", "gzip")
		s.Handler().ServeHTTP(w, r)
		return w
	}
	files, err := os.ReadDir("internal/ui/page")
	if err != nil {
		t.Fatal(err)
	}
	index, weight := get("/ui"), get("/ui/all.js").Body.Len()
	for _, file := range files {
		w := get("/ui/" + file.Name())
		if !strings.HasSuffix(file.Name(), ".js") { // a browser loads the modules as one compressed file
			weight += w.Body.Len()
		}
		if w.Code != 200 || regexp.MustCompile(`innerHTML|insertAdjacentHTML`).Match(w.Body.Bytes()) {
			t.Errorf("%s: %d, or it parses HTML", file.Name(), w.Code)
		}
	}
	if !strings.Contains(index.Body.String(), `"ui/all.js"`) || get("/ui/all.js").Code != 200 {
		t.Error("the page does not get its modules in one request")
	}
	if weight > 200<<10 {
		t.Errorf("the page weighs %d bytes", weight)
	}
	policy := index.Header().Get("Content-Security-Policy")
	for _, want := range []string{
		"default-src 'none'; script-src 'self';", "require-trusted-types-for 'script'",
		"connect-src 'self' *:8081 *:8082 ws://*:1883 ws://example.com:* wss://example.com:*;",
	} {
		if !strings.Contains(policy, want) {
			t.Errorf("the policy lacks %q: %s", want, policy)
		}
	}
	for path, want := range map[string]int{"/": 302, "/ui/": 302, "/ui/nothing": 404, "/ui/..%2Fdoc.go": 404} {
		relative := map[string]string{"/": "ui", "/ui/": "../ui"}[path]
		if w := get(path); w.Code != want || w.Header().Get("Location") != relative {
			t.Errorf("%s: %d to %q", path, w.Code, w.Header().Get("Location"))
		}
	}
}

// A page of another origin is served only if it shows a key. It never gains a right by that.
func TestDashboardOfAnotherNode(t *testing.T) {
	unlocked, f := apitest.New(), apitest.New()
	unlocked.Members, f.Members = dashboardMembers(), dashboardMembers()
	open := serve(t, unlocked)
	key := "Bearer " + f.Key(t, "root", "admin")
	closed := serveWith(t, Options{Node: f, NodeID: "n1"})
	const change, foreign = base + "/rebalance", "http://other.example:8081"
	for _, c := range []struct {
		method, url, origin, key string
		status                   int
		readable                 bool
	}{
		{"POST", open + change, "http://127.0.0.1:8081", "", 403, false},
		{"POST", open + change, "http://localhost:8081", "", 403, false},
		{"OPTIONS", open + change, "http://localhost:8081", "", 405, false},
		{"POST", open + change, "http://localhost:5173", "", 403, false},
		{"POST", open + change, "https://localhost:8081", "", 403, false},
		{"POST", open + change, "http://192.0.2.2:8082", "", 403, false},
		{"POST", open + change, "null", "", 403, false},
		{"POST", open + change, foreign, "", 403, false},
		{"POST", open + change, foreign, "Basic eDp5", 403, false},
		{"POST", open + change, foreign, "Bearer guessed", 401, true},
		{"GET", open + base + "/status", foreign, "", 200, false},
		{"GET", open + base + "/status", "http://localhost:8081", "", 200, false},
		{"GET", open + "/livez", foreign, "Bearer guessed", 200, false},
		{"POST", closed + change, "http://127.0.0.1:8081", "", 403, false},
		{"POST", closed + change, foreign, key, 202, true},
	} {
		resp, _ := call(t, c.method, c.url, "",
			"Origin", c.origin, "Sec-Fetch-Site", "cross-site", "Authorization", c.key)
		readable := resp.Header.Get("Access-Control-Allow-Origin") != ""
		if resp.StatusCode != c.status || readable != c.readable {
			t.Errorf("%+v: %d, readable %v", c, resp.StatusCode, readable)
		}
	}
}
