package api

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/apitest"
)

func commandClient(t *testing.T, url string) *client.Client {
	t.Helper()
	c, err := client.New(client.Options{Endpoints: []string{url}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.CloseIdle)
	return c
}

func problemStatus(err error) int {
	if p, ok := errors.AsType[*view.Problem](err); ok {
		return p.Status
	}
	return 0
}

func TestACommandIsSentRepeatedAndCancelledUnderAnyName(t *testing.T) {
	f := apitest.New()
	url := serve(t, f)
	c, ctx := commandClient(t, url), t.Context()
	for _, name := range []string{"dev/1", "..", "-", "a b?#%"} {
		for _, want := range []bool{true, false} {
			r, created, err := c.SendCommand(ctx, name, name, view.Command{Topic: "a"})
			if err != nil || created != want || r.Client != name || r.ID != name {
				t.Errorf("send %q: %+v, created %v, want %v: %v", name, r, created, want, err)
			}
		}
		if _, _, err := c.SendCommand(ctx, name, name, view.Command{Topic: "b"}); problemStatus(err) != http.StatusConflict {
			t.Errorf("another topic for %q: %v", name, err)
		}
		if _, err := c.CancelCommand(ctx, name, name); err != nil {
			t.Errorf("cancel %q: %v", name, err)
		}
		if r, err := c.Receipt(ctx, name, name, 0); err != nil || r.State != view.CommandUndelivered {
			t.Errorf("the receipt of %q: %+v, %v", name, r, err)
		}
	}
	if resp, raw := call(t, "GET", url+base+"/sessions/-/commands/dev%2F1?id=dev%2F1&wait=1s", ""); resp.StatusCode != http.StatusOK {
		t.Errorf("the client ID in the query: %d %s", resp.StatusCode, raw)
	}
}

// countingNode fails a command whose wait is called before all commands have begun.
type countingNode struct {
	*apitest.Node
	want int
}

func (n countingNode) BeginCommand(ctx context.Context, c *view.AddressedCommand) func() (view.Receipt, bool, error) {
	wait := n.Node.BeginCommand(ctx, c)
	return func() (view.Receipt, bool, error) {
		if len(n.Commands) != n.want {
			return view.Receipt{}, false, errors.New("waited too early")
		}
		return wait()
	}
}

func TestAListOfCommandsHasAResultForEach(t *testing.T) {
	c := commandClient(t, serveWith(t, Options{Node: countingNode{apitest.New(), 5}}))
	one := func(id, topic, base64 string) view.AddressedCommand {
		return view.AddressedCommand{Client: "c", ID: id, Command: view.Command{Topic: topic, PayloadBase64: base64}}
	}
	results, err := c.SendCommands(t.Context(), []view.AddressedCommand{
		one("1", "a", ""), one("1", "a", ""), one("1", "b", ""), one("2", "full", ""), one("3", "a", "?"), one("4", "a", "eA=="),
	})
	var got []int
	for _, r := range results {
		if got = append(got, r.Status); (r.Receipt != nil) != (r.Status < 300) || (r.Problem != nil) != (r.Status >= 300) {
			t.Errorf("the result %+v", r)
		}
	}
	if want := []int{201, 200, 409, 429, 422, 201}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, want %v: %v", got, want, err)
	}
	page, err := c.Receipts(t.Context(), "c", client.ListOptions{Limit: 1})
	rest, err2 := c.Receipts(t.Context(), "c", client.ListOptions{Cursor: page.Meta.NextCursor})
	if err != nil || err2 != nil || len(page.Items) != 1 || len(rest.Items) != 1 || rest.Items[0].ID != "4" {
		t.Errorf("the pages %+v and %+v: %v, %v", page, rest, err, err2)
	}
}

func TestCommandRoutesCheckTheirInput(t *testing.T) {
	f := apitest.New()
	url := serve(t, f) + base
	many := func(n int) string { return repeated(`{"client":"c","id":"1","topic":"a"}`, n) }
	const one = "/sessions/c/commands/1"
	for _, c := range []struct {
		method, path, body, ifMatch string
		want                        int
	}{
		{"POST", "/commands", many(1000), "", 200}, {"POST", "/commands", many(1001), "", 422}, {"POST", "/commands", "[]", "", 200},
		{"POST", "/commands", "null", "", 422}, {"POST", "/commands", `[{"client":"c","topic":"a"}]`, "", 422},
		{"PUT", one, `{"topic":"a","retain":true}`, "", 422}, {"PUT", one, `{"topic":"a","payload":"x","payload_base64":"eA=="}`, "", 422},
		{"GET", one + "?wait=60s", "", "", 200}, {"GET", one + "?wait=61s", "", "", 422}, {"GET", one + "?wait=-1s", "", "", 422},
		{"GET", one + "?wait=30", "", "", 422}, {"GET", one + "0", "", "", 404},
		{"PUT", one, `{"topic":"a"}`, "*", 422}, {"DELETE", one, "", "*", 422},
	} {
		if resp, raw := call(t, c.method, url+c.path, c.body, headerIfMatch, c.ifMatch); resp.StatusCode != c.want {
			t.Errorf("%s %s %.60s: %d, want %d: %.200s", c.method, c.path, c.body, resp.StatusCode, c.want, raw)
		}
	}
	f.Err = view.Refuse(view.CodeTooLarge, "the payload is too large")
	if resp, raw := call(t, "PUT", url+one, `{"topic":"a"}`); resp.StatusCode != http.StatusRequestEntityTooLarge {
		t.Errorf("a large payload: %d %s", resp.StatusCode, raw)
	}
}

func TestAPublishKeyManagesCommands(t *testing.T) {
	n := committingNode{apitest.New(), make(chan string, 10)}
	url, key := serveWith(t, Options{Node: n})+base, n.Key(t, "backend", "operator", view.ScopePublish)
	for _, c := range [][3]string{
		{"PUT", "/sessions/c/commands/1", `{"topic":"a"}`}, {"POST", "/commands", "[]"}, {"DELETE", "/sessions/c/commands/1", ""},
		{"GET", "/sessions/c/commands/1", ""}, {"GET", "/sessions/c/commands", ""},
	} {
		if resp, raw := call(t, c[0], url+c[1], c[2], "Authorization", "Bearer "+key); resp.StatusCode >= 300 {
			t.Errorf("%v: %d %s", c, resp.StatusCode, raw)
		}
	}
	n.Mu.Lock()
	defer n.Mu.Unlock()
	other := func(e view.AuditEntry) bool { return e.Class != view.AuditPublish }
	if len(n.commits) > 0 || len(n.Audited) != 3 || slices.ContainsFunc(n.Audited, other) {
		t.Errorf("%d entries waited for the audit log, which has %+v", len(n.commits), n.Audited)
	}
}

// waitingNode holds every request that waits until release is closed.
type waitingNode struct {
	*apitest.Node
	waiting *atomic.Int32
	release chan struct{}
}

func (n waitingNode) Receipt(ctx context.Context, client, id string, wait time.Duration) (view.Receipt, error) {
	if end, _ := ctx.Deadline(); time.Until(end) < wait {
		return view.Receipt{}, context.DeadlineExceeded
	}
	if wait > 0 {
		n.waiting.Add(1)
		<-n.release
	}
	return n.Node.Receipt(ctx, client, id, wait)
}

func TestWaitingRequestsAreBounded(t *testing.T) {
	n := waitingNode{apitest.New(), new(atomic.Int32), make(chan struct{})}
	n.ReceiptItems = []view.Receipt{{Client: "c", ID: "1", State: view.CommandPending}, {Client: "c", ID: "2", State: view.CommandDelivered}}
	c := commandClient(t, serveWith(t, Options{Node: n, MaxConnections: 8}))
	read := func(id string, wait time.Duration) error {
		_, err := c.Receipt(t.Context(), "c", id, wait)
		return err
	}
	done := make(chan error)
	for range 2 {
		go func() { done <- read("1", time.Minute) }()
	}
	waitUntil(t, "both requests wait", func() bool { return n.waiting.Load() == 2 })
	if err := read("1", time.Minute); problemStatus(err) != http.StatusTooManyRequests {
		t.Errorf("a third request: %v", err)
	}
	if err := errors.Join(read("1", 0), read("2", time.Minute)); err != nil {
		t.Errorf("requests that need not wait: %v", err)
	}
	close(n.release)
	if err := errors.Join(<-done, <-done, read("1", time.Minute)); err != nil {
		t.Errorf("after the wait: %v", err)
	}
}

func TestATenantLeavesPlacesToWait(t *testing.T) {
	w := newWaiters(32)
	for _, c := range []struct {
		tenant string
		want   int
	}{{"a", 4}, {"b", 2}, {"", 2}} {
		got := 0
		for w.enter(c.tenant) {
			got++
		}
		if got != c.want {
			t.Errorf("%q got %d of 8 places, want %d", c.tenant, got, c.want)
		}
	}
}

func TestTheClusterStoresTheKeysOfPublishes(t *testing.T) {
	f := apitest.New()
	f.StoresKeys = true
	url, other := serve(t, f), serve(t, f)
	a, b := f.Key(t, "a", "operator"), f.Key(t, "b", "operator")
	many := func(n int) string { return repeated(`{"topic":"a"}`, n) }
	for i, c := range []struct {
		url, caller, key, body string
		replayed               bool
	}{
		{url, a, "k", `{"topic":"a"}`, false}, {other, a, "k", `{"topic":"a"}`, true}, {url, b, "k", `{"topic":"a"}`, false},
		{url, a, "k", many(11), false}, {other, a, "k", many(11), true}, {url, a, "k", "[]", false},
		{url, a, "k1", many(1), false}, // "k1" and 0 are not "k" and 10
		{url, a, "", many(1), false}, {url, a, "", many(1), false},
	} {
		resp, raw := call(t, "POST", c.url+base+"/messages", c.body, "Authorization", "Bearer "+c.caller, headerIdempotency, c.key)
		if got := resp.Header.Get(headerReplayed); resp.StatusCode != http.StatusOK || (got == "true") != c.replayed {
			t.Errorf("request %d: %d, replayed %q: %s", i, resp.StatusCode, got, raw)
		}
	}
	resp, _ := call(t, "POST", url+base+"/messages", many(1), "Authorization", "Bearer "+a, headerIdempotency, strings.Repeat("k", 256))
	if resp.StatusCode != http.StatusUnprocessableEntity {
		t.Errorf("a long key: %d", resp.StatusCode)
	}
}

func TestAKeyFromBeforeAFinalizationStillHolds(t *testing.T) {
	f := apitest.New()
	url := serve(t, f)
	call(t, "POST", url+base+"/messages", `{"topic":"a"}`, headerIdempotency, "k")
	f.StoresKeys = true
	if resp, raw := call(t, "POST", url+base+"/messages", `{"topic":"a"}`, headerIdempotency, "k"); resp.Header.Get(headerReplayed) != "true" {
		t.Errorf("the repeat was published again: %d %s", resp.StatusCode, raw)
	}
}

func TestARepeatedListOfCommandsIsNotAStoredResponse(t *testing.T) {
	f := apitest.New()
	url := serve(t, f)
	for _, f.Err = range []error{view.ErrNoLeader, nil} {
		_, raw := call(t, "POST", url+base+"/commands", `[{"client":"c","id":"1","topic":"a"}]`, headerIdempotency, "k")
		if strings.Contains(string(raw), `"status":201`) != (f.Err == nil) {
			t.Errorf("with %v: %s", f.Err, raw)
		}
	}
}
