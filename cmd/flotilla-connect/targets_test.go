package main

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/flow"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
	"github.com/flotilla-mqtt/flotilla/internal/lib/pemfile"
)

const sampleID = "019b7ca9-8c8e-7007-8000-000000000001"

// files writes an empty connect.yaml and the connector c, which reads everything.
func files(t *testing.T, to string) (mainFile, connector string) {
	dir := t.TempDir()
	mainFile, connector = dir+"/connect.yaml", dir+"/c.yaml"
	err := os.WriteFile(connector, []byte("from: '#'\nto: "+to), 0o600)
	if err := errors.Join(err, os.WriteFile(mainFile, []byte("cluster: {name: hub}"), 0o600),
		os.WriteFile(dir+"/secret", []byte("word\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	return mainFile, connector
}

func call(t *testing.T, in string, args ...string) (int, string) {
	var out strings.Builder
	code := run(t.Context(), args, strings.NewReader(in), &out, &out)
	return code, strings.ReplaceAll(out.String(), sampleID, "ID")
}

// TestWhatTargetsGet holds the forms that the programs behind a connector rely on.
func TestWhatTargetsGet(t *testing.T) {
	const object, opaque = `"payload": "{\"t\": 20, \"s\": \"a\\\"\\nb\"}"`, `"payload_base64": "/w=="`
	const at = "2026-01-02T03:04:05.006Z"
	const hook, influx = "{http: {url: 'http://h', ", "{influx: {url: 'http://h', database: d, measurement: m, "
	for _, c := range [][3]string{
		{"{postgres: {url_file: absent, table: t, row: {id: =id, t: =payload.t, x: =payload.x}}}", object,
			`{"row":{"id":"ID","t":20,"x":null},"table":"t"}`},
		{hook + "}}", opaque, `{"body_base64":"/w==","headers":{"content-type":"application/octet-stream",` +
			`"flotilla-id":"ID","flotilla-topic":"a/%C3%A4%20b"}}`},
		{hook + "body: {l: [=payload.t, 1, null]}, cloudevents: {type: x}}}", object,
			`{"body":{"l":[20,1,null]},"headers":{"ce-id":"ID","ce-source":"/flotilla/c","ce-specversion":"1.0",` +
				`"ce-subject":"a/%C3%A4%20b","ce-time":"` + at + `","ce-type":"x","content-type":"application/json"}}`},
		{hook + "cloudevents: {type: x, mode: structured}}}", opaque,
			`{"body":{"data_base64":"/w==","datacontenttype":"application/octet-stream","id":"ID",` +
				`"source":"/flotilla/c","specversion":"1.0","subject":"a/ä b","time":"` + at + `","type":"x"},` +
				`"headers":{"content-type":"application/cloudevents+json"}}`},
		{hook + "cloudevents: {type: x, mode: batched}}}", `"payload": 1`, `application/cloudevents-batch+json`},
		{hook + "headers: {x: =payload.s}}}", object, "dead letter: the header x"},
		{hook + "path: =payload}}", `"payload": "../admin"`, "dead letter: the path"},
		{influx + "tags: {o: =topic, x: =payload.x}, fields: {f: =payload.t, i: =payload.t, s: =payload.s, " +
			"b: true}, integers: [i], time: =time.UTC()}}", object,
			strconv.Quote(`m,o=a/ä\ b b=true,f=20,i=20i,s="a\"` + "\n" + `b" 1767323045006000000`)},
		{influx + "tags: {o: =payload.s}, fields: {f: 1}}}", object, "dead letter: the line protocol"},
		{influx + "fields: {f: =payload.x}}}", object, "dead letter: all fields are nil"},
		{"{kafka: {brokers: ['h:1'], topic: t}}", opaque,
			`{"headers":{"client":"sample","id":"ID","topic":"a/ä b"},"key":"a/ä b","topic":"t","value_base64":"/w=="}`},
		{"{file: {dir: d}}", `"payload": "{\n}"`,
			`{"line":{"client":"sample","id":"ID","payload":{},"time":"` + at + `","topic":"a/ä b"}}`},
		{"{file: {dir: d, path: =payload}}", `"payload": "a/../../b"`, "dead letter: the path"},
		{"{mqtt: {url: h, name: site, body: =upper(payload)}}\npayload: text", `"payload": "on"`,
			`{"payload":"ON","retain":false,"topic":"a/ä b","user":[["flotilla-via","hub"],` +
				`["flotilla-via","site"],["flotilla-id","ID"]]}`},
		{"{cluster: {topic: =payload}}", `"payload": "a/#"`, "dead letter: topic"},
		{"none\nwhere: payload.t > 20", object, "skipped: where is false"},
	} {
		mainFile, file := files(t, c[0])
		line := fmt.Sprintf(`{"topic": "a/ä b", "id": %q, %s}`, sampleID, c[1])
		code, out := call(t, line, "test", file, "-c", mainFile)
		if !strings.Contains(out, c[2]) || (code == exitFailed) != strings.HasPrefix(c[2], "dead") {
			t.Errorf("%s: exit code %d\n got %swant %s", c[0], code, out, c[2])
		}
	}
}

func TestDeadRemoveWithoutYesExitsWith8(t *testing.T) {
	mainFile, file := files(t, "cluster")
	if code, out := call(t, "", "dead", "rm", "c", file, "--config", mainFile); code != 8 || !strings.Contains(out, "--yes") {
		t.Errorf("exit code %d: %s", code, out)
	}
}

func TestUsage(t *testing.T) {
	mainFile, file := files(t, "{postgres: {url: 'postgres://u:hidden/@h:x', table: t, row: {a: 1}}}")
	for args, want := range map[string]string{
		"nosuch": "unknown command", "dead": "ls, replay or rm", "test": "needs an argument",
		"check --yes": "has no flag", "check": "connect.d", "check " + file: "the URL is not",
	} {
		code, out := call(t, "", append(strings.Fields(args), "--config", mainFile)...)
		if code != exitUsage || !strings.Contains(out, want) || strings.Contains(out, "hidden") {
			t.Errorf("%s: exit code %d: %s", args, code, out)
		}
	}
}

func TestCheckWarnsOfAForgottenEqualsSign(t *testing.T) {
	mainFile, file := files(t, "{file: {dir: d, body: {temp: payload.temp}}}")
	code, out := call(t, "", "check", file, "-c", mainFile)
	if code != 0 || !strings.Contains(out, "line 2: payload.temp is sent as that text") {
		t.Errorf("exit code %d: %s", code, out)
	}
}

// storer returns a function that stores one payload.
func storer(t *testing.T, format string, args ...any) func(payload string) error {
	mainFile, file := files(t, fmt.Sprintf(format, args...))
	all, err := (&app{loader: config.Loader{Path: mainFile}}).load([]string{file})
	if err != nil {
		t.Fatal(err)
	}
	c := all[0]
	t.Cleanup(c.sink.Close)
	return func(payload string) error {
		m := &message.Message{Topic: "a", Payload: []byte(payload), Time: time.Unix(1, 0)}
		data, err := flow.Render(c.Connector, c.sink, m)
		if err != nil {
			t.Fatal(err)
		}
		return c.sink.Store(t.Context(), []*sink.Record{{Data: data}})
	}
}

func fate(err error) string {
	switch {
	case err == nil:
		return "stored"
	case sink.IsRejection(err):
		return "dead"
	case sink.IsRefusal(err):
		return "refused"
	default:
		return "away"
	}
}

func TestHTTPAnswers(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status, answer := 200, ""
		_, _ = fmt.Fscan(r.Body, &status, &answer) // the answer may be missing
		w.Header().Set("Location", "/")
		w.WriteHeader(status)
		fmt.Fprint(w, answer)
	}))
	defer server.Close()
	fixed := storer(t, "{http: {url: '%s?key=hidden'}}", server.URL)
	routed := storer(t, "{http: {url: %q, path: =topic, accept_html: true}}", server.URL)
	for answer, want := range map[string]string{
		"200 ok": "stored stored", "200 <html>": "refused stored", "302": "refused refused", "400": "dead dead",
		"401": "refused refused", "404": "refused dead", "413": "dead dead", "429": "away away", "502": "away away",
	} {
		err := fixed(answer)
		got := fate(err) + " " + fate(routed(answer))
		if got != want || strings.Contains(fmt.Sprint(err), "hidden") {
			t.Errorf("%s: %s, want %s: %v", answer, got, want, err)
		}
	}
}

func TestInflux2WithClientCertificate(t *testing.T) {
	dir := t.TempDir()
	harness.WriteCertificate(t, dir+"/ca", dir+"/cert", dir+"/key")
	pair, err := pemfile.ReadPair(dir+"/cert", dir+"/key")
	if err != nil {
		t.Fatal(err)
	}
	got := make(chan string, 1)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer w.WriteHeader(http.StatusNoContent)
		body, _ := io.ReadAll(r.Body)
		got <- fmt.Sprintf("%s %s %s", r.URL, r.Header.Get("Authorization"), body)
	}))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAnyClientCert}
	server.StartTLS()
	defer server.Close()
	const to = "{influx: {url: %q, org: o, bucket: b, token_file: secret, measurement: m, " +
		"fields: {v: =payload}, time: =time.UTC(), tls: {%s}}}"
	if err := storer(t, to, server.URL, "")("7"); fate(err) != "refused" {
		t.Fatalf("an unknown authority: %v", err)
	}
	keys := fmt.Sprintf("ca: %s/ca, cert: %[1]s/cert, key: %[1]s/key", dir)
	if err := storer(t, to, server.URL, keys)("7"); err != nil {
		t.Fatal(err)
	}
	if request := <-got; request != "/api/v2/write?bucket=b&org=o&precision=ns Token word m v=7 1000000000\n" {
		t.Error(request)
	}
}

func TestFilesRotate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		store := storer(t, "{file: {dir: %q, path: =topic, body: =payload, max_bytes: 4}}", dir)
		step := func(wait time.Duration, payload, want string) {
			time.Sleep(wait)
			err := store(payload)
			names, _ := filepath.Glob(dir + "/a/c-*.jsonl")
			for i := range names {
				text, _ := os.ReadFile(names[i])
				names[i] = strings.ReplaceAll(string(text), "\n", ".")
			}
			if got := strings.Join(names, " "); err != nil || got != want {
				t.Errorf("files %q, want %q: %v", got, want, err)
			}
		}
		step(time.Second, "1", "1.")
		step(time.Second, "2", "1.2.")
		step(time.Second, "3", "1.2. 3.")
		step(time.Hour, "4", "1.2. 3. 4.")
		if err := os.RemoveAll(dir + "/a"); err != nil {
			t.Fatal(err)
		}
		step(time.Second, "5", "5.")
	})
}
