package web

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/connecttest"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// endpoint is a web server that records the URL and the body of each request.
type endpoint struct {
	*httptest.Server
	mu       sync.Mutex
	requests []string
}

func serve(t *testing.T, reply func(w http.ResponseWriter, body string)) *endpoint {
	e := &endpoint{}
	e.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		e.mu.Lock()
		e.requests = append(e.requests, r.RequestURI+" "+string(body))
		e.mu.Unlock()
		reply(w, string(body))
	}))
	t.Cleanup(e.Close)
	return e
}

func (e *endpoint) received() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return strings.Join(e.requests, "|")
}

// statusOfBody replies with the status that the body names, and drops the connection for any other body.
func statusOfBody(w http.ResponseWriter, body string) {
	status, err := strconv.Atoi(body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	w.WriteHeader(status)
}

func accept(w http.ResponseWriter, _ string) { w.WriteHeader(http.StatusNoContent) }

func hook(t *testing.T, url, keys string) *Hook {
	c := connecttest.Load(t, "", "{from: a, to: {http: {url: %q, %s}}}", url, keys)
	h := NewHook(c.To.HTTP, c.Name)
	t.Cleanup(h.Close)
	return h
}

func influx(t *testing.T, url, keys string) *Influx {
	c := connecttest.Load(t, "", "{from: a, to: {influx: {url: %q, measurement: m, %s}}}", url, keys)
	x := NewInflux(c.To.Influx)
	t.Cleanup(x.Close)
	return x
}

func TestStatusClasses(t *testing.T) {
	url := serve(t, statusOfBody).URL
	fixed, routed := hook(t, url, "path: in"), hook(t, url, "path: =topic")
	for want, statuses := range map[string]string{
		"stored stored":   "200 201 202 204",
		"retry retry":     "408 425 429 500 502 503 504 dropped",
		"dead dead":       "400 409 413 414 415 422 431",
		"refused refused": "301 302 307 401 405 407",
		"refused dead":    "403 404 410",
	} {
		for status := range strings.FieldsSeq(statuses) {
			first, err := connecttest.Store(t, fixed, status)
			if second, _ := connecttest.Store(t, routed, status); first+" "+second != want {
				t.Errorf("%s: %s %s, want %s: %v", status, first, second, want, err)
			}
		}
	}
}

func TestOnlyAFailedConnectIsUnreachable(t *testing.T) {
	plain := serve(t, statusOfBody).URL
	if _, err := connecttest.Store(t, hook(t, plain, ""), "dropped"); err == nil || sink.IsUnreachable(err) {
		t.Errorf("a connection that closes after the request: %#v", err)
	}
	noTLS := strings.Replace(plain, "http:", "https:", 1)
	if _, err := connecttest.Store(t, hook(t, noTLS, ""), "200"); !sink.IsUnreachable(err) {
		t.Errorf("a failed handshake: %#v", err)
	}
	for status, want := range map[string]bool{"500": false, "502": true, "503": true} {
		_, err := connecttest.Store(t, hook(t, plain, ""), status)
		if errors.As(err, new(*sink.BusyError)) != want {
			t.Errorf("%s: %#v", status, err)
		}
	}
}

func TestRequestsStopAtTheFirstFailure(t *testing.T) {
	server := serve(t, statusOfBody)
	got, _ := connecttest.Store(t, hook(t, server.URL, ""), "200", "503", "201")
	if got != "stored retry retry" || server.received() != "/ 200|/ 503" {
		t.Errorf("%s after %s", got, server.received())
	}
}

func TestBatchedRequestIsOneArray(t *testing.T) {
	server := serve(t, accept)
	got, err := connecttest.Store(t, hook(t, server.URL, "batched: true, body: {v: =payload}"), "1", "2")
	if got != "stored stored" || server.received() != `/ [{"v":1},{"v":2}]` {
		t.Errorf("%s after %s: %v", got, server.received(), err)
	}
}

func TestRetryAfter(t *testing.T) {
	server := serve(t, func(w http.ResponseWriter, body string) {
		w.Header().Set("Date", "Wed, 01 Jul 2026 12:00:00 GMT")
		w.Header().Set("Retry-After", body)
		w.WriteHeader(http.StatusTooManyRequests)
	})
	for header, want := range map[string]time.Duration{
		"7": 7 * time.Second, "soon": 0, "-1": 0, "Wed, 01 Jul 2026 12:00:20 GMT": 20 * time.Second,
		"Wed, 01 Jul 2026 11:00:00 GMT": 0,
	} {
		_, err := connecttest.Store(t, hook(t, server.URL, ""), header)
		if busy, ok := errors.AsType[*sink.BusyError](err); !ok || busy.After != want {
			t.Errorf("Retry-After: %s gives %#v, want %s", header, err, want)
		}
	}
}

func TestErrorsHideTheQuery(t *testing.T) {
	h := hook(t, serve(t, statusOfBody).URL+"/in?key=hidden", "")
	for _, body := range []string{"500", "dropped"} {
		_, err := connecttest.Store(t, h, body)
		if text := fmt.Sprint(err); !strings.Contains(text, "/in") || strings.Contains(text, "hidden") {
			t.Errorf("%s: %v", body, err)
		}
	}
}

func TestInfluxWritesOneLineForEachMessage(t *testing.T) {
	server := serve(t, accept)
	x := influx(t, server.URL, "database: d, tags: {k: 'a b'}, fields: {v: =payload}, time: =time.UTC()")
	const want = "/write?db=d m,k=a\\ b v=20 1000000000\nm,k=a\\ b v=\"x\" 1000000000\n"
	if got, err := connecttest.Store(t, x, "20", `"x"`); got != "stored stored" || server.received() != want {
		t.Errorf("%s after %q: %v", got, server.received(), err)
	}
}

func TestStatus200AloneIsNoWriteToInflux(t *testing.T) {
	for _, c := range []struct {
		text           string
		parses, stored bool
	}{
		{"", false, false}, {"maintenance", false, false}, {"partial write", true, false}, {"", true, true},
		{"ok", true, true}, {`{"written":1,"failed":0}`, true, true}, {`{"written":0,"failed":1}`, true, false},
	} {
		server := serve(t, func(w http.ResponseWriter, body string) {
			if c.parses && !strings.Contains(body, "=") {
				w.WriteHeader(http.StatusBadRequest)
			}
			_, _ = io.WriteString(w, c.text)
		})
		x := influx(t, server.URL, "database: d, fields: {v: =payload}")
		if err := x.Store(t.Context(), connecttest.Records(t, x, "1")); (err == nil) != c.stored || sink.IsRejection(err) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestInfluxKeepsValuesOrRejectsThem(t *testing.T) {
	for _, c := range [][3]string{
		{"tags: {hall: 010, eui: =payload.v}, fields: {v: 1}", "12118257989336576001",
			"m,eui=12118257989336576001,hall=010 v=1 "},
		{"fields: {v: =payload.v}", "21.100000000000001", "m v=21.100000000000001 "},
		{"fields: {v: =payload.v}", "9007199254740992", "m v=9007199254740992 "},
		{"fields: {v: =payload.v}", "9007199254740993", "would be rounded"},
		{"fields: {v: =payload.v}", "12118257989336576001", "would be rounded"},
		{"fields: {v: =payload.v}, integers: [v]", "9007199254740993", "m v=9007199254740993i "},
		{"fields: {v: =payload.v}, floats: [v]", `"21.5"`, "m v=21.5 "},
		{"fields: {v: =payload.v, w: 1}, floats: [v]", `"nan"`, "m w=1 "},
		{"fields: {v: =payload.v}, floats: [v]", `"n/a"`, "the field v is not a number"},
		{"fields: {v: 1}, time: =payload.v", `"1970-01-01 02:00:01.5+0200"`, "m v=1 1500000000"},
		{"fields: {v: 1}, time: =payload.v", `"1970-01-01T02:00:01"`, "use date("},
		{`fields: {v: 1}, time: '=date(payload.v, "2006-01-02T15:04:05", "UTC")'`, `"1970-01-01T00:00:02"`,
			"m v=1 2000000000"},
	} {
		x := influx(t, "http://influx.invalid", "database: d, "+c[0])
		line, err := x.Render(rule.NewInput(connecttest.Message(`{"v":`+c[1]+`}`), rule.FormatJSON))
		if err != nil {
			line = err
		}
		if !strings.Contains(fmt.Sprint(line), c[2]) {
			t.Errorf("%s with %s gives %s, want %s", c[0], c[1], line, c[2])
		}
	}
}

func TestInfluxWithoutItsOrganizationIsRefused(t *testing.T) {
	for keys, want := range map[string]string{
		"bucket: b": "refused refused", "bucket: b, org: o": "stored dead",
	} {
		server := serve(t, func(w http.ResponseWriter, body string) {
			switch {
			case !strings.Contains(keys, "org"):
				http.Error(w, "give an org", http.StatusBadRequest)
			case body == "":
				http.Error(w, "no points", http.StatusBadRequest)
			default:
				http.Error(w, "field type conflict", http.StatusBadRequest)
			}
		})
		x := influx(t, server.URL, keys+", fields: {v: 1}")
		stored, err := connecttest.Store(t, x, "1")
		if got := connecttest.Class(x.Probe(t.Context())) + " " + stored; got != want {
			t.Errorf("%s: probe and store are %s, want %s: %v", keys, got, want, err)
		}
	}
}

func TestSeeOtherIsStoredUnlessItLeadsToALogin(t *testing.T) {
	server := serve(t, func(w http.ResponseWriter, body string) {
		status, location, _ := strings.Cut(body, " ")
		w.Header().Set("Location", location)
		statusOfBody(w, status)
	})
	for _, c := range [][3]string{
		{"", "303 /result/7", "stored"}, {"", "303 /oauth2/sign_in", "refused"}, {"", "302 /result/7", "refused"},
		{"", "303 http://portal.invalid/", "refused"},
		{"accept_status: [302]", "302 http://other.invalid/", "stored"},
	} {
		if got, err := connecttest.Store(t, hook(t, server.URL, c[0]), c[1]); got != c[2] {
			t.Errorf("{%s} %s: %s, want %s: %v", c[0], c[1], got, c[2], err)
		}
	}
}

func TestURLStaysAsWritten(t *testing.T) {
	server := serve(t, accept)
	h := hook(t, server.URL+"/api/%2F?key=a%20b", "path: =payload, query: {pin: 0123, topic: =topic}")
	const want = "/api/%2F/x%3Fy%25?key=a%20b&pin=0123&topic=a%2Fb x?y%"
	if _, err := connecttest.Store(t, h, "x?y%"); err != nil || server.received() != want {
		t.Errorf("got %s, want %s: %v", server.received(), want, err)
	}
}

func TestCloudEventsFollowTheBinding(t *testing.T) {
	for _, c := range [][3]string{
		{"mode: binary", "application/cloudevents+json", `"content-type":"application/json"`},
		{"mode: structured, source: '/hall 1/%41/5%/ä'", "", `"source":"/hall%201/%41/5%25/%C3%A4"`},
		{"mode: structured", "application/json", `"data":{"a":1}`},
		{"mode: structured", "text/plain", `"data":"{\"a\":1}"`},
	} {
		m := connecttest.Message(`{"a":1}`)
		m.Props.ContentType = c[1]
		h := hook(t, "http://hook.invalid", "cloudevents: {type: t, "+c[0]+"}")
		data, err := h.Render(rule.NewInput(m, rule.FormatText))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := rule.JSON(data); !strings.Contains(string(got), c[2]) {
			t.Errorf("%s with %s: %s, want %s: %v", c[0], c[1], got, c[2], err)
		}
	}
}

func TestServerErrorOfInfluxIsTemporary(t *testing.T) {
	server := serve(t, func(w http.ResponseWriter, _ string) { w.WriteHeader(http.StatusInternalServerError) })
	_, err := connecttest.Store(t, influx(t, server.URL, "database: d, fields: {v: 1}"), "1")
	if !errors.As(err, new(*sink.BusyError)) {
		t.Errorf("got %#v", err)
	}
}

func TestUnauthorizedPathOfOneDevice(t *testing.T) {
	url := serve(t, statusOfBody).URL
	for keys, want := range map[string]string{
		"path: =payload":                      "stored dead false",
		"path: =payload, headers: {x-key: k}": "stored refused true", // the key may have expired
		"query: {token: =payload}":            "stored refused true",
		"path: in":                            "stored refused false",
	} {
		got, err := connecttest.Store(t, hook(t, url, keys), "200", "401")
		if got = fmt.Sprint(got, " ", sink.IsAmbiguous(err)); got != want {
			t.Errorf("%s: %s, want %s", keys, got, want)
		}
	}
}

func TestExplicitTimeKeepsABurstApart(t *testing.T) {
	const keys = "database: d, fields: {v: 1}"
	explicit := connecttest.Records(t, influx(t, "http://influx.invalid", keys+", time: =time"), "1", "2")
	absent := connecttest.Records(t, influx(t, "http://influx.invalid", keys), "1")
	if explicit[0].Data == explicit[1].Data || explicit[0].Data != absent[0].Data {
		t.Errorf("%s and %s; by default %s", explicit[0].Data, explicit[1].Data, absent[0].Data)
	}
}
