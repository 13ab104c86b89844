package api

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/apitest"
)

func TestSessionSelectorReachesTheNodeInEveryStep(t *testing.T) {
	f := apitest.New()
	url := serve(t, f)
	c, err := client.New(client.Options{Endpoints: []string{url}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.CloseIdle()
	sel := view.SessionSelector{Client: "c*", User: "u", OfflineS: 60}
	if _, err := c.MatchSessions(t.Context(), sel, client.ListOptions{}); err != nil {
		t.Error(err)
	}
	var halfway view.RemovedSessions
	sum, err := c.RemoveSessions(t.Context(), sel, true, func(r view.RemovedSessions) { halfway = r })
	if halfway.Count != 2 || sum.Count != 4 || err != nil {
		t.Errorf("%+v, then %+v, %v", halfway, sum, err)
	}
	for _, bad := range []string{
		"user=", "user=a&user=b", "user=a;b", "user=5%", "username=u", "filter=shard=1", "dry_run", "cursor=x",
		"offline_s=0", "offline_s=7d", "offline_s=4294967296",
	} {
		if resp, raw := call(t, "DELETE", url+base+"/sessions?client=*&"+bad, ""); resp.StatusCode != 422 {
			t.Errorf("%s: %d %s", bad, resp.StatusCode, raw)
		}
	}
	const arg = `[{"client":"c*","user":"u","offline_s":60}`
	if got, want := f.TakeCalls(), []string{arg + "]", arg + `,"",true]`, arg + `,"rest",true]`}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRemovalOfSessionsRefusesABody(t *testing.T) {
	f := apitest.New()
	resp, raw := call(t, "DELETE", serve(t, f)+base+"/sessions?client=*", `{"dry_run":true}`, "Content-Type", "application/json")
	if calls := f.TakeCalls(); resp.StatusCode != http.StatusUnprocessableEntity || len(calls) != 0 {
		t.Errorf("%d %s, after the calls %q", resp.StatusCode, raw, calls)
	}
}

type admittingNode struct {
	*apitest.Node
	turns atomic.Int32
}

func (n *admittingNode) ListTurn(context.Context) (func(), error) {
	return func() { n.turns.Add(1) }, nil
}

func TestOnlyListsAreEncodedInATurn(t *testing.T) {
	n := &admittingNode{Node: apitest.New()}
	url := serveWith(t, Options{Node: n, NodeID: "n1", Version: "0.1.0"})
	for path, want := range map[string]int32{base + "/sessions": 1, base + "/status": 0, base + "/alarms": 0, "/readyz": 0} {
		call(t, "GET", url+path, "")
		if got := n.turns.Swap(0); got != want {
			t.Errorf("%s took %d turns, want %d", path, got, want)
		}
	}
}

func TestTurnEndsBeforeTheBodyIsWritten(t *testing.T) {
	rec, written := httptest.NewRecorder(), -1
	exchanging(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		exchangeOf(r.Context()).turnDone = func() { written = rec.Body.Len() }
		_, _ = w.Write([]byte("page"))
	})).ServeHTTP(rec, httptest.NewRequest("GET", "/", nil))
	if written != 0 {
		t.Errorf("the turn ended after %d bytes", written)
	}
}
