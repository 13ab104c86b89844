package api

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/apitest"
)

// batch is a body of n messages, of which every other one is refused.
func batch(n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, `,{"topic":%q}`, []string{"a", "full"}[i%2])
	}
	return "[" + b.String()[1:] + "]"
}

// TestIdempotencyKeyOfALongAnswer: however long the answer is, the request is not carried out again.
func TestIdempotencyKeyOfALongAnswer(t *testing.T) {
	f := apitest.New()
	url := serve(t, f)
	post := func() (*http.Response, []byte) {
		return call(t, "POST", url+"/api/v1/messages", batch(maxMessages), "Content-Type", "application/json", headerIdempotency, "k")
	}
	_, first := post()
	resp, again := post()
	if len(f.Published) != maxMessages || string(first) != string(again) {
		t.Errorf("an answer of %d bytes, then %d with %d: published %d messages, want %d", len(first), resp.StatusCode, len(again), len(f.Published), maxMessages)
	}
}

// TestIdempotencyKeyAfterARefusal: what was refused, with the advice to try again, is tried again.
func TestIdempotencyKeyAfterARefusal(t *testing.T) {
	f := apitest.New()
	url := serve(t, f)
	f.Err = view.ErrLimitExceeded
	for _, want := range []int{429, 200} {
		if resp, raw := call(t, "POST", url+"/api/v1/messages", `{"topic":"a"}`, "Content-Type", "application/json", headerIdempotency, "k"); resp.StatusCode != want {
			t.Errorf("%d, want %d: %s", resp.StatusCode, want, raw)
		}
		f.Err = nil
	}
}

// slowNode publishes when it is let, or gives up with its caller.
type slowNode struct {
	*apitest.Node
	asked, release chan struct{}
}

func (n slowNode) BeginPublish(ctx context.Context, m *view.Message) func() (view.Published, error) {
	n.asked <- struct{}{}
	select {
	case <-n.release:
	case <-ctx.Done():
		return func() (view.Published, error) { return view.Published{}, ctx.Err() }
	}
	return n.Node.BeginPublish(ctx, m)
}

// TestIdempotencyKeyOfACallerWhoLeft: his request ends without him, and its answer waits for him.
func TestIdempotencyKeyOfACallerWhoLeft(t *testing.T) {
	n := slowNode{apitest.New(), make(chan struct{}, 2), make(chan struct{})}
	s, err := newServer(Options{Node: n, NodeID: "n1"})
	if err != nil {
		t.Fatal(err)
	}
	gone := make(chan struct{}) // the server knows that the first caller left
	noticed := sync.OnceFunc(func() { close(gone) })
	h := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		context.AfterFunc(r.Context(), noticed)
		s.Handler().ServeHTTP(w, r)
	}))
	defer h.Close()
	url := h.URL + "/api/v1/messages"
	ctx, leave := context.WithCancel(t.Context())
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(`{"topic":"a"}`))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set(headerIdempotency, "k")
	go func() { <-n.asked; leave() }()
	if resp, err := http.DefaultClient.Do(req); err == nil {
		resp.Body.Close()
		t.Fatal("there was an answer")
	}
	<-gone
	close(n.release)
	for {
		resp, raw := call(t, "POST", url, `{"topic":"a"}`, "Content-Type", "application/json", headerIdempotency, "k")
		if resp.StatusCode == http.StatusConflict { // still under way
			continue
		}
		if resp.Header.Get(headerReplayed) != "true" || len(n.Published) != 1 {
			t.Errorf("%d %s, published %d times", resp.StatusCode, raw, len(n.Published))
		}
		return
	}
}

// TestKeptAnswersAreSmall: as many long answers as are kept fit into memory.
func TestKeptAnswersAreSmall(t *testing.T) {
	f := apitest.New()
	s, err := newServer(Options{Node: f, NodeID: "n1"})
	if err != nil {
		t.Fatal(err)
	}
	h := httptest.NewServer(s.Handler())
	defer h.Close()
	url := h.URL
	call(t, "POST", url+"/api/v1/messages", strings.ReplaceAll(batch(maxMessages), "full", "a"), "Content-Type", "application/json", headerIdempotency, "k")
	kept := 0
	for _, e := range s.answers.byID {
		kept += cap(e.body)
	}
	if kept*idempotencyMost > 64<<20 || kept == 0 {
		t.Errorf("an answer takes %d bytes, %d answers %d MiB", kept, idempotencyMost, kept*idempotencyMost>>20)
	}
}

func TestPublishLimitsHoldAtTheirBoundary(t *testing.T) {
	t.Parallel()
	padded := func(size int) string { return batch(1) + strings.Repeat(" ", size-len(batch(1))) }
	for _, c := range []struct {
		what, body        string
		status, published int
	}{
		{"1,000 messages", batch(1000), http.StatusOK, 1000},
		{"1,001 messages", batch(1001), http.StatusUnprocessableEntity, 0},
		{"24 MiB", padded(24 << 20), http.StatusOK, 1},
		{"24 MiB and a byte", padded(24<<20 + 1), http.StatusRequestEntityTooLarge, 0},
	} {
		f := apitest.New()
		resp, _ := call(t, "POST", serve(t, f)+"/api/v1/messages", c.body, "Content-Type", "application/json")
		if resp.StatusCode != c.status || len(f.Published) != c.published {
			t.Errorf("%s: status %d and %d published, want %d and %d",
				c.what, resp.StatusCode, len(f.Published), c.status, c.published)
		}
	}
}
