package api

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/apitest"
)

// electingNode has no leader for its first two requests.
type electingNode struct {
	*apitest.Node
	requests atomic.Int32
}

func (n *electingNode) result() error {
	if n.requests.Add(1) <= 2 {
		return view.ErrNoLeader
	}
	return nil
}

func (n *electingNode) RetainedList(context.Context, view.Query) (view.Page[view.Retained], error) {
	return view.Page[view.Retained]{}, n.result()
}

func (n *electingNode) BeginPublish(context.Context, *view.Message) func() (view.Published, error) {
	return func() (view.Published, error) { return view.Published{}, n.result() }
}

func TestOnlyAReadOutlastsAnElection(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		method, path, body string
		status             int
		requests           int32
	}{
		{http.MethodGet, "/retained", "", http.StatusOK, 3},
		{http.MethodPost, "/messages", `{"topic":"t"}`, http.StatusServiceUnavailable, 1},
	} {
		n := &electingNode{Node: apitest.New()}
		resp, body := call(t, c.method, serveWith(t, Options{Node: n})+base+c.path, c.body)
		if resp.StatusCode != c.status || n.requests.Load() != c.requests {
			t.Errorf("%s %s: status %d after %d attempts: %s", c.method, c.path, resp.StatusCode, n.requests.Load(), body)
		}
	}
}
