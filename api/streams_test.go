package api

import (
	"encoding/json"
	"net/http"
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/apitest"
)

func TestQueueRequestsAffectOnlyWhatTheyName(t *testing.T) {
	f, ctx := apitest.New(), t.Context()
	c, err := client.New(client.Options{Endpoints: []string{serve(t, f)}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.CloseIdle()
	ref := view.QueueRef{Name: "g", Dead: true}
	_, ambiguous := c.PurgeQueue(ctx, view.QueueRef{Name: "two"})
	_, noID := c.RetryDeadLetter(ctx, "g", "", "")
	if ambiguous == nil || noID == nil || c.RemoveQueueMessage(ctx, ref, "") == nil || len(f.TakeCalls()) > 0 {
		t.Error("an ambiguous name or an empty ID was accepted")
	}
	err = c.RemoveQueueMessage(ctx, ref, "1/2")
	if calls := f.TakeCalls(); err != nil || len(calls) != 1 || calls[0] != `[{"Name":"g","Filter":"a/#","Dead":true},"1/2"]` {
		t.Errorf("remove: %v, %v", calls, err)
	}
	if out, err := c.PurgeQueue(ctx, ref); err != nil || out != (view.QueueResult{Messages: 10}) {
		t.Errorf("purge: %+v, %v", out, err)
	}
	if out, err := c.RetryDeadLetters(ctx, "two", "y"); err != nil || !out.More {
		t.Errorf("retry into a full queue: %+v, %v", out, err)
	}
}

func TestAMessageCursorFitsOnlyItsList(t *testing.T) {
	url := serve(t, apitest.New()) + base
	lists := []string{
		"/streams/a/messages?", "/streams/b/messages?",
		"/shares/two/messages?filter=x&", "/shares/two/messages?filter=y&", "/shares/two/messages?filter=y&dead=true&",
	}
	for _, from := range lists {
		var page view.List[any]
		if _, raw := call(t, "GET", url+from, ""); json.Unmarshal(raw, &page) != nil {
			t.Fatalf("%s: %s", from, raw)
		}
		for _, to := range lists {
			if resp, raw := call(t, "GET", url+to+"cursor="+page.Meta.NextCursor, ""); (resp.StatusCode == http.StatusOK) != (from == to) {
				t.Errorf("the cursor of %s at %s: %s", from, to, raw)
			}
		}
	}
}

func TestIfMatchOnStreamsAndQueues(t *testing.T) {
	url := serve(t, apitest.New()) + base
	for _, path := range []string{"/streams/a", "/shares/two?filter=y"} {
		read, _ := call(t, "GET", url+path, "")
		for tag, want := range map[string]int{read.Header.Get(headerETag): 200, `"old"`: 412} {
			if resp, raw := call(t, "PATCH", url+path, `{"dedup_window_s":1}`, headerIfMatch, tag); resp.StatusCode != want {
				t.Errorf("%s with %s: %d %s", path, tag, resp.StatusCode, raw)
			}
		}
	}
}

func TestStoredPayloadsNeedAnOperatorAndAreAudited(t *testing.T) {
	f := apitest.New()
	url, viewer, operator := serve(t, f), f.Key(t, "v", "viewer"), f.Key(t, "o", "operator")
	for _, path := range []string{base + "/streams/a/messages", base + "/shares/g/messages", base + "/delayed"} {
		refused, _ := call(t, "GET", url+path, "", "Authorization", "Bearer "+viewer)
		read, _ := call(t, "GET", url+path, "", "Authorization", "Bearer "+operator)
		f.Mu.Lock()
		audited := slices.ContainsFunc(f.Audited, func(e view.AuditEntry) bool { return e.Target == path && e.Role == "operator" })
		f.Mu.Unlock()
		if refused.StatusCode != 403 || read.StatusCode != 200 || !audited {
			t.Errorf("%s: viewer %d, operator %d, audited %v", path, refused.StatusCode, read.StatusCode, audited)
		}
	}
}
