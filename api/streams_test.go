package api

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
)

// called records the arguments of a call as JSON.
func (f *fakeNode) called(args ...any) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	raw, err := json.Marshal(args)
	f.found = append(f.found, string(raw))
	return err
}

func (f *fakeNode) takeCalls() (calls []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	calls, f.found = f.found, nil
	return calls
}

func (f *fakeNode) CreateStream(context.Context, view.NewStream) (s view.Stream, _ error) {
	return s, f.err
}

func (f *fakeNode) StreamList(context.Context, view.Query) (p view.Page[view.Stream], _ error) {
	return p, f.err
}

// StreamOf returns other counters each time.
func (f *fakeNode) StreamOf(_ context.Context, name string) (view.Stream, error) {
	now := time.Now()
	n := uint64(now.UnixNano())
	return view.Stream{Name: name, Messages: n, Bytes: n, ReaderCount: int(n), Readers: []view.StreamReader{{Lag: &n}},
		Duplicates: n, LastAt: &now, PartitionList: []view.StreamPartition{{Bytes: n}}}, f.err
}

func (f *fakeNode) ChangeStream(context.Context, string, view.StreamChange) (s view.Stream, _ error) {
	return s, f.err
}

func (f *fakeNode) DeleteStream(context.Context, string) error { return f.err }

func (f *fakeNode) StreamMessages(context.Context, string, view.TimeRange, view.Query) (view.Page[view.StreamMessage], error) {
	return view.Page[view.StreamMessage]{Next: "1"}, f.err
}

func (f *fakeNode) DelayedMessages(context.Context, view.Query) (p view.Page[view.DelayedMessage], _ error) {
	return p, f.err
}

func (f *fakeNode) CancelDelayed(context.Context, string) error { return f.err }

func (f *fakeNode) StartBackfill(context.Context, string, view.BackfillRequest) (b view.Backfill, _ error) {
	return b, f.err
}

func (f *fakeNode) Backfills(context.Context) ([]view.Backfill, error) { return nil, f.err }

func (f *fakeNode) Backfill(context.Context, string) (b view.Backfill, _ error) { return b, f.err }

func (f *fakeNode) CancelBackfill(context.Context, string) (b view.Backfill, _ error) {
	return b, f.err
}

func (f *fakeNode) DeclareQueue(context.Context, view.NewQueue) (s view.Share, _ error) {
	return s, f.err
}

func (f *fakeNode) ChangeQueue(context.Context, string, string, view.QueueChange) (s view.Share, _ error) {
	return s, f.err
}

func (f *fakeNode) RewindGroup(context.Context, string, string, string) (s view.Share, _ error) {
	return s, f.err
}

func (f *fakeNode) QueueMessages(context.Context, view.QueueRef, view.Query) (view.Page[view.QueueMessage], error) {
	return view.Page[view.QueueMessage]{Next: "1"}, f.err
}

func (f *fakeNode) RemoveQueueMessage(_ context.Context, ref view.QueueRef, id string) error {
	return f.called(ref, id)
}

// PurgeQueue needs two requests for each purge.
func (f *fakeNode) PurgeQueue(_ context.Context, ref view.QueueRef) (view.QueueResult, error) {
	err := f.called(ref)
	f.mu.Lock()
	defer f.mu.Unlock()
	return view.QueueResult{Messages: 5, More: len(f.found)%2 == 1}, err
}

// RetryDeadLetters finds the queue full.
func (f *fakeNode) RetryDeadLetters(_ context.Context, name, filter, id string) (view.QueueResult, error) {
	return view.QueueResult{More: true}, f.called(name, filter, id)
}

func TestQueueRequestsAffectOnlyWhatTheyName(t *testing.T) {
	f, ctx := newFake(), t.Context()
	c, err := client.New(client.Options{Endpoints: []string{serve(t, f)}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.CloseIdle()
	ref := view.QueueRef{Name: "g", Dead: true}
	_, ambiguous := c.PurgeQueue(ctx, view.QueueRef{Name: "two"})
	_, noID := c.RetryDeadLetter(ctx, "g", "", "")
	if ambiguous == nil || noID == nil || c.RemoveQueueMessage(ctx, ref, "") == nil || len(f.takeCalls()) > 0 {
		t.Error("an ambiguous name or an empty ID was accepted")
	}
	err = c.RemoveQueueMessage(ctx, ref, "1/2")
	if calls := f.takeCalls(); err != nil || len(calls) != 1 || calls[0] != `[{"Name":"g","Filter":"a/#","Dead":true},"1/2"]` {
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
	url := serve(t, newFake()) + base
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
	url := serve(t, newFake()) + base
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
	f := newFake()
	url, viewer, operator := serve(t, f), f.key(t, "v", "viewer"), f.key(t, "o", "operator")
	for _, path := range []string{base + "/streams/a/messages", base + "/shares/g/messages", base + "/delayed"} {
		refused, _ := call(t, "GET", url+path, "", "Authorization", "Bearer "+viewer)
		read, _ := call(t, "GET", url+path, "", "Authorization", "Bearer "+operator)
		f.mu.Lock()
		audited := slices.ContainsFunc(f.audited, func(e view.AuditEntry) bool { return e.Target == path && e.Role == "operator" })
		f.mu.Unlock()
		if refused.StatusCode != 403 || read.StatusCode != 200 || !audited {
			t.Errorf("%s: viewer %d, operator %d, audited %v", path, refused.StatusCode, read.StatusCode, audited)
		}
	}
}
