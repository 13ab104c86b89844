package api

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/apitest"
	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
)

func repeated(item string, n int) string { return "[" + strings.Repeat(item+",", n-1) + item + "]" }

func largeMessage(size int) string {
	return `{"topic":"a","payload":"` + strings.Repeat("x", size) + `"}`
}

// It is not parallel, because it counts the allocations of the process.
func TestRefusalsAreShortAndCheap(t *testing.T) {
	url := serve(t, apitest.New()) + base
	long := strings.Repeat("x", 1<<20)
	for _, c := range []struct {
		path, body string
		status     int
		want       string
	}{
		{"/messages", repeated(`{"topic":"a","qos":"1"}`, 100_000), 422, "body[19].qos"},
		{"/messages", repeated(`{"topic":"a"}`, 100_000), 422, "expected array length"},
		{"/messages", repeated(largeMessage(1000), 1001), 422, "expected array length"},
		{"/messages", `{"topic":"a","qos":"` + long + `"}`, 422, "expected integer"},
		{"/messages", `{"topic":"a","` + long + `":1}`, 422, "unexpected property"},
		{"/messages", `{"topic":"` + long, 400, "unexpected end"},
		{"/messages", `{"topic":"a","payload":"` + long + `","properties":{"expiry_s":4294967296}}`, 422, "expiry_s"},
		{"/effects", `{"changes":"` + long + `"}`, 422, "expected array"},
		{"/sessions/import", `{"source":"s","entries":` + repeated(`{"number":1}`, 100_000) + `}`, 422, "body.entries"},
		{"/effects", `{"changes":[{"method":"PUT","path":"/","body":` + repeated(`{}`, 400_000) + `}]}`, 413, "64 MiB"},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		resp, raw := call(t, "POST", url+c.path, c.body, "Content-Type", jsonType)
		runtime.ReadMemStats(&after)
		if resp.StatusCode != c.status || len(raw) > 4<<10 || !strings.Contains(string(raw), c.want) {
			t.Errorf("%.60s: %d with %d bytes, want %d with %q: %.300s", c.body, resp.StatusCode, len(raw), c.status, c.want, raw)
		}
		if taken := after.TotalAlloc - before.TotalAlloc; taken > 16*uint64(len(c.body)) { // the race detector adds a few copies
			t.Errorf("%.60s: the refusal of %d bytes allocated %d", c.body, len(c.body), taken)
		}
	}
}

// variants returns a value with each of its parts in turn replaced, removed or renamed.
func variants(v any) []any {
	out := []any{nil, true, -1.5, 1e12, "", `"\`, strings.Repeat("é", 300), []any{}, []any{nil}, map[string]any{}, map[string]any{"a.b": []any{1}}}
	switch v := v.(type) {
	case []any:
		for _, item := range v {
			for _, changed := range variants(item) {
				out = append(out, []any{item, changed})
			}
		}
	case map[string]any:
		for name, member := range v {
			with := func(newName string, value any) map[string]any {
				m := map[string]any{}
				for k := range v {
					m[k] = v[k]
				}
				if delete(m, name); newName != "" {
					m[newName] = value
				}
				return m
			}
			out = append(out, with("", nil), with(strings.ToUpper(name), member), with(name+"\n", member))
			for _, changed := range variants(member) {
				out = append(out, with(name, changed))
			}
		}
	}
	return out
}

func TestBodyCheckAgreesWithHuma(t *testing.T) {
	t.Parallel()
	s, err := newServer(Options{Node: apitest.New()})
	if err != nil {
		t.Fatal(err)
	}
	o, compared := s.huma.OpenAPI(), 0
	types := o.Components.Schemas
	for path, item := range o.Paths {
		for _, op := range []*huma.Operation{item.Put, item.Post, item.Patch, item.Delete} {
			if op == nil || s.bodies[op.Method+" "+path].schema == nil {
				continue
			}
			media := op.RequestBody.Content[jsonType]
			checkKeywords(t, types, media.Schema, op.OperationID)
			var example any
			if raw, err := json.Marshal(media.Example); err != nil || json.Unmarshal(raw, &example) != nil {
				t.Fatalf("the example of %s: %v", op.OperationID, err)
			}
			for _, v := range append(variants(example), example, []any{example}) {
				raw, _ := json.MarshalIndent(v, "", "\t")
				var want huma.ValidateResult
				huma.Validate(types, media.Schema, huma.NewPathBuffer(nil, 0), huma.ModeWriteToServer, v, &want)
				if _, got := checkBody(types, media.Schema, raw); (len(got) == 0) != (len(want.Errors) == 0) {
					t.Errorf("%s with %s: got %v, want %v", op.OperationID, raw, got, want.Errors)
				}
				compared++
			}
		}
	}
	if compared < 1000 {
		t.Errorf("only %d bodies were compared", compared)
	}
}

// checkKeywords fails if a request's schema has a rule that bodyCheck does not apply.
func checkKeywords(t *testing.T, types huma.Registry, s *huma.Schema, where string) {
	t.Helper()
	if s.Ref != "" {
		s = types.SchemaFromRef(s.Ref)
	}
	if s.AnyOf != nil || s.AllOf != nil || s.Not != nil || s.Const != nil || s.UniqueItems || s.MinProperties != nil ||
		s.MaxProperties != nil || len(s.DependentRequired) > 0 || s.ReadOnly || s.Type == "" && len(s.Enum) > 0 ||
		s.OneOf != nil && (len(s.OneOf) != 2 || s.OneOf[1].Type != huma.TypeArray) {
		t.Errorf("the schema of %s has a keyword that bodyCheck does not know", where)
	}
	other, _ := s.AdditionalProperties.(*huma.Schema)
	for _, part := range append(slices.Clone(s.OneOf), s.Items, other) {
		if part != nil {
			checkKeywords(t, types, part, where)
		}
	}
	for name, member := range s.Properties {
		checkKeywords(t, types, member, where+"."+name)
	}
}

// serveSmall serves a node whose input memory is full with any one reservation.
func serveSmall(t *testing.T, n Node) (url string, input *resource.Input) {
	t.Helper()
	input = &resource.NewLedger(1, 0, 0).Input
	t.Cleanup(func() { // after the shutdown
		if input.Used() != 0 {
			t.Errorf("%d bytes are still reserved", input.Used())
		}
	})
	return serveWith(t, Options{Node: n, NodeID: "n1", InputMemory: input}), input
}

func waitUntil(t *testing.T, what string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !done(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("timed out waiting until", what)
		}
	}
}

// beginPublish sends a request as far as sent, and returns a function that sends the rest and reads the response.
func beginPublish(t *testing.T, url, header, sent string) (finish func(rest string) (int, string)) {
	t.Helper()
	c, err := net.Dial("tcp", strings.TrimPrefix(url, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(2 * time.Minute))
	write := func(text string) {
		if _, err := io.WriteString(c, text); err != nil {
			t.Fatal(err)
		}
	}
	write("POST " + base + "/messages HTTP/1.1\r\nHost: localhost\r\n" + header + "\r\n\r\n" + sent)
	return func(rest string) (int, string) {
		if rest != "" {
			write(rest)
		}
		resp, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = resp.Body.Close() }()
		raw, _ := io.ReadAll(resp.Body) // a failure shows in the text
		return resp.StatusCode, string(raw)
	}
}

func lengthOf(body string) string { return fmt.Sprint("Content-Length: ", len(body)) }

func TestLargeRequestsWaitAndSmallOnesPass(t *testing.T) {
	t.Parallel()
	url, input := serveSmall(t, apitest.New())
	body := largeMessage(20 << 10)
	dense := repeated(`{"topic":"a","properties":{"user":{}}}`, 1000) // takes more than it reserves
	input.For(len(body)).Add(1)
	input.For(maxBody).Add(1) // for the body without a length
	waiting := []func(string) (int, string){
		beginPublish(t, url, lengthOf(body), body),
		beginPublish(t, url, lengthOf(body)+"\r\nIdempotency-Key: k", body),
		beginPublish(t, url, "Transfer-Encoding: chunked", fmt.Sprintf("%x\r\n%s\r\n0\r\n\r\n", len(body), body)),
		beginPublish(t, url, lengthOf(dense), dense),
		beginPublish(t, url, lengthOf(dense), dense),
	}
	waitUntil(t, "all large requests wait", func() bool { return input.Waiting() == int64(len(waiting)) })
	for header, small := range map[string]string{"Content-Length: 13": `{"topic":"a"}`, "Transfer-Encoding: chunked": "d\r\n{\"topic\":\"a\"}\r\n0\r\n\r\n"} {
		if status, raw := beginPublish(t, url, header, small)(""); status != 200 {
			t.Errorf("a small request with %s: %d %s", header, status, raw)
		}
	}
	input.For(len(body)).Release(1)
	input.For(maxBody).Release(1)
	for i, finish := range waiting {
		if status, raw := finish(""); status != 200 {
			t.Errorf("large request %d: %d %.300s", i, status, raw)
		}
	}
}

func TestFullInputMemoryRefusesWithItsLimit(t *testing.T) {
	t.Parallel()
	f := apitest.New()
	key := f.Key(t, "root", "admin")
	url, input := serveSmall(t, f)
	input.For(maxBody).Add(1)
	defer input.For(maxBody).Release(1)
	body := largeMessage(20 << 10)
	if status, raw := beginPublish(t, url, lengthOf(body)+"\r\nAuthorization: Bearer wrong", body)(""); status != 401 {
		t.Errorf("with a wrong key: %d %s", status, raw)
	}
	resp, raw := call(t, "POST", url+base+"/messages", largeMessage(4<<20), "Authorization", "Bearer "+key)
	if resp.StatusCode != 429 || resp.Header.Get("Retry-After") == "" || !strings.Contains(string(raw), "input memory, whose limit is") {
		t.Errorf("%d %s", resp.StatusCode, raw)
	}
	if len(f.Published) != 0 {
		t.Errorf("%d messages were published", len(f.Published))
	}
}

func TestStalledSenderGivesWay(t *testing.T) {
	t.Parallel()
	url, input := serveSmall(t, apitest.New())
	body := largeMessage(40 << 10)
	stalled, pool := beginPublish(t, url, lengthOf(body), body[:20<<10]), input.For(len(body))
	waitUntil(t, "the sender has its reservation", pool.Full)
	if err := pool.Acquire(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	pool.Release(1)
	if status, raw := stalled(""); status != 408 || !strings.Contains(raw, "input memory") {
		t.Errorf("%d %s", status, raw)
	}
}

func TestCallerMustStillBeAllowedWhenTheBodyEnds(t *testing.T) {
	t.Parallel()
	f := apitest.New()
	url, input := serveSmall(t, f)
	body := largeMessage(40 << 10)
	finish := beginPublish(t, url, lengthOf(body), body[:20<<10])
	waitUntil(t, "the sender has its reservation", input.For(len(body)).Full)
	f.Key(t, "root", "admin")
	if status, raw := finish(body[20<<10:]); status != 401 {
		t.Errorf("%d %s", status, raw)
	}
}

func TestSubrequestsDoNotWaitForTheirOuterRequest(t *testing.T) {
	t.Parallel()
	f, input := apitest.New(), &resource.NewLedger(1, 0, 0).Input
	s, err := newServer(Options{Node: f, Access: Access{AllowAnonymous: true}, InputMemory: input})
	if err != nil {
		t.Fatal(err)
	}
	input.For(20 << 10).Add(1) // for the outer request
	outer := context.WithValue(t.Context(), exchangeKey{}, &exchange{request: httptest.NewRequest("POST", base+"/apply", nil)})
	err = s.withSubrequests(outer, func(ctx context.Context, api *client.Client) error {
		_, err := api.Publish(ctx, view.Message{Topic: "a", Payload: strings.Repeat("x", 20<<10)})
		return err
	})
	if err != nil || len(f.Published) != 1 {
		t.Errorf("%d messages were published: %v", len(f.Published), err)
	}
}
