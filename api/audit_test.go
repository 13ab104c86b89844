package api

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/apitest"
)

type committingNode struct {
	*apitest.Node
	commits chan string
}

func (n committingNode) CommitAudit(_ context.Context, e view.AuditEntry) string {
	n.commits <- e.ID + ":" + e.Result
	return "id"
}

func (n committingNode) AuditLog(ctx context.Context, q view.Query) (view.Page[view.AuditEntry], error) {
	page, err := n.Node.AuditLog(ctx, q)
	page.Items = slices.DeleteFunc(page.Items, func(e view.AuditEntry) bool { return !q.Audit.Matches(&e) })
	page.Expired = []view.AuditExpiry{{Class: view.AuditRead}}
	return page, err
}

func TestChangesAndPayloadReadsAreCommittedBeforeAndAfterTheyRun(t *testing.T) {
	n := committingNode{apitest.New(), make(chan string, 10)}
	core, logs := observer.New(zap.InfoLevel)
	url := serveWith(t, Options{Node: n, AuditLogger: zap.New(core)}) + base
	call(t, "POST", url+"/messages", `{"topic":"a"}`, "Content-Type", "application/json")
	call(t, "GET", url+"/retained", "")
	if len(n.commits) != 0 || logs.Len() != 0 {
		t.Fatal("a publish or a list was treated as a change")
	}
	for _, request := range []string{"POST /nodes/n3/drain", "GET /retained/a", "GET /sessions/a/inbox", "GET /sessions/a/inflight"} {
		method, path, _ := strings.Cut(request, " ")
		call(t, method, url+path, "")
		if len(n.commits) != 2 || <-n.commits != ":unknown" || !strings.HasPrefix(<-n.commits, "id:") {
			t.Fatalf("%s was not announced and then completed", request)
		}
	}
	if logs.FilterField(zap.String("action", "drain-node")).Len() != 1 {
		t.Errorf("the audit logger got %v", logs.All())
	}
}

func TestAuditFilters(t *testing.T) {
	n := committingNode{Node: apitest.New()}
	e := view.LocalAuditEntry("n1", view.AuditChange, "reload", "", nil)
	e.Target = "/a%2Fb"
	n.RecordAudit(e)
	url := serveWith(t, Options{Node: n}) + base + "/audit?fields=action&"
	const none = `"items":[]`
	for query, want := range map[string]string{
		"since=1h&actor=local&action=reload&class=change&result=ok&search=a/b": `"reload"`,

		"since=2199-01-01T00:00:00Z": none, "until=1h": none, "actor=x": none, "action=x": none, "class=read": none,
		"result=failed": none, "search=x": none, "since=soon": "is not a time", "limit=1": `"expired"`,
	} {
		if _, raw := call(t, "GET", url+query, ""); !strings.Contains(string(raw), want) {
			t.Errorf("%s: %s, want %s", query, raw, want)
		}
	}
}

// unauditedNode cannot store audit entries.
type unauditedNode struct{ committingNode }

func (unauditedNode) RequireAudit(context.Context, view.AuditEntry) (string, error) {
	return "id", context.DeadlineExceeded
}

func (n committingNode) RequireAudit(ctx context.Context, e view.AuditEntry) (string, error) {
	return n.CommitAudit(ctx, e), nil
}

func TestOnlyRepairsRunWithoutAnAuditEntry(t *testing.T) {
	n := unauditedNode{committingNode{apitest.New(), make(chan string, 10)}}
	url := serveWith(t, Options{Node: n}) + base
	for request, refused := range map[string]bool{
		"POST /apikeys": true, "GET /retained/a": true, "DELETE /users/a": true,
		"POST /nodes/n3/drain": false, "DELETE /sessions/a": false, "POST /messages": false,
	} {
		method, path, _ := strings.Cut(request, " ")
		_, raw := call(t, method, url+path, "")
		last := ""
		for len(n.commits) > 0 {
			last = <-n.commits
		}
		if strings.Contains(string(raw), "audit log") != refused || refused && last != "id:refused" {
			t.Errorf("%s: %s, audited as %q", request, raw, last)
		}
	}
}

// fullUsers stops an import after it has added some users.
type fullUsers struct{ UserAdmin }

func (fullUsers) ImportUsers(context.Context, view.UserImport) (view.ImportedUsers, error) {
	return view.ImportedUsers{}, &view.ImportError{
		Progress: view.ImportProgress{Added: 500}, Err: view.Refuse(view.CodeLimitExceeded, "too many users"),
	}
}

func TestTheClassSaysWhetherARequestHadAnEffect(t *testing.T) {
	core, logs := observer.New(zap.InfoLevel)
	s, err := newServer(Options{
		Node: apitest.New(), Users: fullUsers{apitest.New()}, AuditLogger: zap.New(core),
	})
	if err != nil {
		t.Fatal(err)
	}
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, base+"/users/import", strings.NewReader(`{"users":[]}`))
	r.Header.Set("Content-Type", "application/json")
	w := httptest.NewRecorder()
	s.change(w, r, accessRow{}, &caller{}, nil)
	if len(logs.TakeAll()) != 1 || w.Code != http.StatusTooManyRequests {
		t.Errorf("a partial import with the status %d is not a change", w.Code)
	}
	if s.auditDenied(r, accessRow{}, &caller{}, http.StatusServiceUnavailable); logs.Len() != 0 {
		t.Error("a request with an unconfirmed key is a change")
	}
}
