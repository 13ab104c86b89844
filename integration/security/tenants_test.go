package security

import (
	"bufio"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// estate is a cluster whose tenants all have things called "same". Each also has things with a name of its own.
type estate struct {
	*testing.T
	c    *harness.Cluster
	root string // the operators' key
}

func (e *estate) open(key, method, path, body string) *http.Response {
	e.Helper()
	url := "http://" + e.c.Nodes[0].AdminAddr() + path
	req, err := http.NewRequestWithContext(e.Context(), method, url, strings.NewReader(body))
	if err != nil {
		e.Fatal(err)
	}
	if req.Header.Set("Content-Type", "application/json"); key != "" {
		req.Header.Set("Authorization", "Bearer "+key)
	}
	resp, err := (&http.Client{Timeout: harness.Patience}).Do(req)
	if err != nil {
		e.Fatal(err)
	}
	return resp
}

// call reads the whole answer, unless that is a stream.
func (e *estate) call(key, method, path, body string) (int, string) {
	e.Helper()
	var resp *http.Response
	harness.Wait(e, harness.Patience, path, func(context.Context) error { // a young cluster moves its leaders
		if resp = e.open(key, method, path, body); resp.StatusCode == http.StatusServiceUnavailable {
			return errors.Join(errors.New(resp.Status), resp.Body.Close())
		}
		return nil
	})
	defer resp.Body.Close()
	if resp.Header.Get("Content-Type") == "text/event-stream" {
		return resp.StatusCode, ""
	}
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		e.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

// must calls a route as the operators, and returns the answer.
func (e *estate) must(method, path, body string) string {
	e.Helper()
	status, text := e.call(e.root, method, "/api/v1"+path, body)
	if status >= 300 {
		e.Fatalf("%s %s: %d %s", method, path, status, text)
	}
	return text
}

func (e *estate) key(path, name string) string {
	var k struct{ Key string }
	if err := json.Unmarshal([]byte(e.must("POST", path, `{"role":"admin","name":"`+name+`"}`)), &k); err != nil {
		e.Fatal(err)
	}
	return k.Key
}

// furnish gives a tenant one of each thing under each name. Payloads are the first name.
func (e *estate) furnish(tenant string, names ...string) (clients []*device.Device) {
	q, front := "?tenant="+tenant, strings.TrimPrefix(tenant+":", "default:")
	for i, name := range names {
		e.must("POST", "/users"+q, `{"password":"pw","name":"`+name+`"}`)
		e.must("POST", "/acls"+q, `{"default":"deny","rule":{"allow":"all","topics":["`+name+`"]}}`)
		e.must("POST", "/bans"+q, `{"subject":"tokens:`+name+`"}`)
		d := device.Connect(e, e.c.Nodes[1+i], name, device.ManualAck, func(o *mqttc.Options) {
			o.Username, o.Password = front+name, []byte("pw")
		})
		_, err := d.SubscribePacket(e.Context(), &mqtt.Subscribe{
			Filters:   []mqtt.SubscribeFilter{{Filter: name, QoS: 1}, {Filter: "$share/" + name + "/" + name, QoS: 1}},
			UserProps: []mqtt.UserProperty{{Key: "flotilla-keep", Value: "600"}},
		})
		if err != nil {
			e.Fatal(err)
		}
		e.must("POST", "/messages"+q, `{"qos":1,"retain":true,"topic":"`+name+`","payload":"`+names[0]+`"}`)
		d.Wait(e, 2)
		if clients = append(clients, d); front != "" {
			e.key("/apikeys"+q, name)
		}
	}
	return clients
}

// inventory is all that the API shows of a tenant.
func (e *estate) inventory(tenant string) (text string) {
	const lists = "users acls bans clients sessions subscriptions retained retained/same shares/same " +
		"streams streams/1/messages backfills delayed shares/1 shares/1/messages"
	for list := range strings.FieldsSeq(lists) {
		text += e.must("GET", "/"+list+"?tenant="+tenant, "")
	}
	return changesWithTime.ReplaceAllString(text, "") + e.must("GET", "/apikeys?fields=name&tenant="+tenant, "")
}

// changesWithTime matches the fields of an idle client or a delayed message that change although nobody touches it.
var changesWithTime = regexp.MustCompile(`,"(\w+_rate|bytes_in|bytes_out|oldest_unacked_s|due_at)":[^,}]*|"state":"(ok|slow)"`)

// secret stands in all that belongs to the neighbours.
const secret = "secret"

func leaks(text string) bool {
	return strings.Contains(text, secret) || strings.Contains(text, base64.StdEncoding.EncodeToString([]byte(secret)))
}

// TestATenantsKeyOnEveryRoute takes the routes from the OpenAPI document, so it also walks those that come later.
func TestATenantsKeyOnEveryRoute(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	flags := []string{"--set", "auth.chain=[{type: builtin}]"}
	e := &estate{T: t, c: harness.Start(t, harness.Options{Nodes: 3, Flags: flags})}
	e.root = e.key("/apikeys", "root")
	e.key("/apikeys", secret)
	e.must("PATCH", "/settings", `{"mqtt.slow_after":"1h"}`) // the neighbours acknowledge nothing during the walk
	e.must("POST", "/tenants", `{"name":"acme"}`)
	e.must("POST", "/tenants", `{"name":"`+secret+`"}`)
	key := e.key("/apikeys?tenant=acme", "walker")
	events := e.open(key, "GET", "/api/v1/events", "")
	defer events.Body.Close()
	// In the order of ids, one neighbour comes before acme and one behind it.
	neighbours := slices.Concat(e.furnish("default", secret, "same"), e.furnish(secret, secret, "same"))
	e.furnish("acme", "own", "same")
	_, metrics := e.call(e.root, "GET", "/metrics", "")
	for _, tenant := range []string{"default", "acme", secret} {
		if line := `flotilla_tenant_messages_total{tenant="` + tenant + `"} 2` + "\n"; !strings.Contains(metrics, line) {
			t.Errorf("the metrics lack %s", line)
		}
	}
	e.furnishStreams("default", secret)
	e.furnishStreams(secret, secret)
	e.furnishStreams("acme", "own")
	for _, receipt := range []string{"same/commands/" + secret, "same/commands/" + secret + "?tenant=" + secret, "own/commands/own?tenant=acme"} {
		e.must("DELETE", "/sessions/"+receipt, "") // leaves a receipt, and sends nothing
	}
	before := e.inventory("default") + e.inventory(secret)
	e.walk(key)
	if after := e.inventory("default") + e.inventory(secret); after != before {
		t.Errorf("the neighbours had\n%s\nand have\n%s", before, after)
	}
	for _, d := range neighbours {
		if got := d.Payloads(); d.Err() != nil || !slices.Equal(got, []string{secret, secret}) {
			t.Errorf("a neighbour got %q, and its connection: %v", got, d.Err())
		}
	}
	for lines, kicked := bufio.NewScanner(events.Body), 0; kicked < 2; { // one on each node with clients
		if !lines.Scan() {
			t.Fatalf("the events end: %v", lines.Err())
		}
		if data, ok := strings.CutPrefix(lines.Text(), "data:"); ok && !strings.Contains(data, `"tenant":"acme"`) {
			t.Errorf("an event of somebody else: %s", data)
		} else if lines.Text() == "event: client.kicked" {
			kicked++
		}
	}
	e.must("DELETE", "/tenants/acme", "")
	e.must("POST", "/tenants", `{"name":"acme"}`)
	if status, _ := e.call(key, "GET", "/api/v1/users", ""); status != http.StatusUnauthorized {
		t.Errorf("the key at the next tenant with its name: %d", status)
	}
}

func (e *estate) walk(key string) {
	var document struct {
		Paths map[string]map[string]struct {
			Open        bool `json:"x-flotilla-tenant-keys"`
			RequestBody struct {
				Content map[string]struct{ Example json.RawMessage }
			}
		}
	}
	_, text := e.call(e.root, "GET", "/openapi.json", "")
	if err := json.Unmarshal([]byte(text), &document); err != nil || len(document.Paths) < 40 {
		e.Fatalf("%d paths, %v", len(document.Paths), err)
	}
	forbidden := func(method, path, body string) {
		if status, text := e.call(key, method, path, body); status != http.StatusForbidden {
			e.Errorf("%s %s %s: %d %s", method, path, body, status, text)
		}
	}
	// The parts of a session or a queue come first, while it exists, and one message comes before all of them.
	patterns := slices.Sorted(maps.Keys(document.Paths))
	isPart := func(pattern string) bool {
		return strings.Contains(pattern, "/sessions/{id}/") || strings.Contains(pattern, "/shares/{id}/")
	}
	parts := slices.DeleteFunc(slices.Clone(patterns), func(pattern string) bool { return !isPart(pattern) })
	slices.SortStableFunc(parts, func(a, b string) int { return strings.Count(b, "/") - strings.Count(a, "/") })
	patterns = append(parts, slices.DeleteFunc(patterns, isPart)...)
	for _, method := range []string{"GET", "POST", "PATCH", "DELETE", "PUT"} {
		for _, pattern := range patterns {
			op, ok := document.Paths[pattern][strings.ToLower(method)]
			switch path := pathParameter.ReplaceAllString(pattern, "1"); {
			case op.Open:
				forbidden(method, path+"?tenant="+secret, "")
				forbidden(method, path+"?tenant=acme&tenant=default", "")
				e.try(key, method, pattern, string(op.RequestBody.Content["application/json"].Example))
			case ok && pattern != "/api/v1/login": // which is open to everybody
				forbidden(method, path, "")
			}
		}
	}
	forbidden("GET", "/metrics", "")
	forbidden("GET", "/debug/pprof/", "")
	for _, scope := range []string{"metrics", "tenant:" + secret, "tenant:", "tenant:default"} {
		forbidden("POST", "/api/v1/apikeys", `{"name":"k","role":"admin","scopes":["`+scope+`"]}`)
	}
}

var pathParameter = regexp.MustCompile(`\{\w+\}`)

// try calls a route for things of the key's tenant, and for things that only its neighbours have.
func (e *estate) try(key, method, pattern, body string) {
	pattern += map[string]string{
		"GET /api/v1/acls/test": "?action=publish&topic=same", "DELETE /api/v1/retained": "?filter=%23",
		"DELETE /api/v1/sessions/{id}/subscriptions": "?filter=$share/added/same",
		"GET /api/v1/history/client":                 "?client=same", "GET /api/v1/history/messages": "?topic=same",
		"DELETE /api/v1/delayed":  "?message_id=same", // the route for one ID needs the message
		"DELETE /api/v1/sessions": "?client=*&dry_run=true",
	}[method+" "+pattern]
	if pattern == "/api/v1/messages" {
		body = `{"topic":"same","payload":"own","qos":1,"retain":true}`
	}
	if method == "POST" && strings.HasSuffix(pattern, "/subscriptions") {
		body = `{"filter":"$share/added/same","qos":0}` // the ACL denies the example
	}
	if method == "PATCH" && strings.Contains(pattern, "/users/") {
		body = `{"groups":["g"]}` // the example would disconnect the clients
	}
	if strings.HasSuffix(pattern, "/trace") {
		pattern += "?address=127.0.0.1&duration_s=1"
	}
	if strings.HasSuffix(pattern, "/topics/activity") || strings.HasSuffix(pattern, "/topics/values") {
		pattern += "?duration_s=1"
	}
	if strings.HasSuffix(pattern, "/backfill") {
		body = `{"share":"1"}`
	}
	pattern = e.withListedID(key, method, pattern)
	works := false
	for _, id := range []string{"same", "own", "acme", "1", "meter-7", "tokens:same", secret, secret + ":same"} {
		path := pathParameter.ReplaceAllString(strings.Replace(pattern, "{seq}", "1", 1), id)
		status, text := e.call(key, method, path, body)
		if status == http.StatusConflict && strings.HasSuffix(pattern, "{seq}") { // the shared copy was queued first
			status, text = e.call(key, method, strings.TrimSuffix(path, "1")+"2", body)
		}
		works = works || status < 300
		switch foreign := leaks(path); {
		case !foreign && leaks(text), status >= 500,
			foreign && status < 300 && !strings.Contains(path, "/explain/") && !strings.Contains(path, "/commands"), // any client ID works
			foreign && strings.Contains(text, `":"`+secret+`"`) && strings.Contains(text, `"epoch"`):
			e.Errorf("%s %s: %d %s", method, path, status, text)
		}
		if path == pattern {
			break
		}
	}
	if !works {
		e.Errorf("%s %s does not work for the key's own tenant", method, pattern)
	}
}
