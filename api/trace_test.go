package api

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/apitest"
)

// tracingNode serves one trace, whose records the test sends.
type tracingNode struct {
	*apitest.Node
	records chan view.TraceRecord
	query   chan view.TraceQuery
	audits  chan view.AuditEntry
	closed  chan struct{}
	once    sync.Once
}

func newTracingNode(t *testing.T) (*tracingNode, func(key string) *client.Client) {
	n := &tracingNode{
		Node: apitest.New(), records: make(chan view.TraceRecord, 100), query: make(chan view.TraceQuery, 1),
		audits: make(chan view.AuditEntry, 10), closed: make(chan struct{}),
	}
	n.Key(t, "root", "admin")
	n.records <- view.TraceRecord{Type: view.TraceStarted}
	url := serveWith(t, Options{Node: n, NodeID: "n1"})
	return n, func(key string) *client.Client {
		c, err := client.New(client.Options{Endpoints: []string{url}, Timeout: time.Minute, Credentials: client.Credentials{Token: key}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.CloseIdle)
		return c
	}
}

func (n *tracingNode) RecordAudit(e view.AuditEntry) { n.audits <- e }

// CommitAudit gets the entries with an outcome. The announcements go to the embedded node.
func (n *tracingNode) CommitAudit(_ context.Context, e view.AuditEntry) string {
	n.audits <- e
	return e.ID
}

func (n *tracingNode) OpenTrace(_ context.Context, q view.TraceQuery, _ string) (view.TraceStream, error) {
	n.query <- q
	return n, nil
}

func (n *tracingNode) Next(ctx context.Context) []view.TraceRecord {
	select {
	case r := <-n.records:
		return []view.TraceRecord{r}
	case <-ctx.Done():
		return nil
	}
}

func (n *tracingNode) Close() { n.once.Do(func() { close(n.closed) }) }

func TestTraceIsAuditedAndEndsWithItsKey(t *testing.T) {
	n, as := newTracingNode(t)
	key := n.Key(t, "ops", "operator")
	q := view.TraceQuery{Client: "a&b", Topic: "a/#", Address: "10.0.0.0/8", PayloadBytes: 9, Duration: time.Minute, MaxBytes: 4096}
	var got []string
	err := as(key).Trace(t.Context(), q, func(r view.TraceRecord) error {
		if got = append(got, r.Type+" "+r.Reason); r.Type != view.TraceStarted {
			return nil
		}
		if len(n.audits) != 1 {
			t.Error("the running trace is not in the audit log")
		}
		err := n.DropAPIKey(t.Context(), view.KeyID(key))
		n.records <- view.TraceRecord{Type: view.TracePacketSeen}
		return err
	})
	if want := []string{"started ", "ended revoked"}; err != nil || !slices.Equal(got, want) {
		t.Fatalf("records %q, want %q (%v)", got, want, err)
	}
	if opened := <-n.query; opened != q {
		t.Errorf("the node got %+v, want %+v", opened, q)
	}
	for _, subject := range []string{"started", "ended: revoked"} {
		if e := <-n.audits; e.Subject != subject || e.Actor != "key:ops" || e.Action != "trace" || e.Result != auditOK {
			t.Errorf("audit entry %+v, want %q", e, subject)
		}
	}
}

func TestViewerMayNotTrace(t *testing.T) {
	n, as := newTracingNode(t)
	err := as(n.Key(t, "look", "viewer")).Trace(t.Context(), view.TraceQuery{Client: "c"}, func(view.TraceRecord) error {
		return errors.New("a viewer got a record")
	})
	var p *client.Problem
	if !errors.As(err, &p) || p.Status != http.StatusForbidden {
		t.Fatalf("got %v, want 403", err)
	}
	if e := <-n.audits; e.Result != auditDenied {
		t.Errorf("audit entry %+v", e)
	}
}

func TestTraceEndsAtItsSizeLimit(t *testing.T) {
	n, as := newTracingNode(t)
	n.records <- view.TraceRecord{Type: view.TraceDropped, Dropped: 7}
	for range 50 {
		n.records <- traceExample()
	}
	var got []view.TraceRecord
	err := as(n.Key(t, "ops", "operator")).Trace(t.Context(), view.TraceQuery{Client: "c", MaxBytes: 1024}, func(r view.TraceRecord) error {
		got = append(got, r)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if last := got[len(got)-1]; len(got) != 6 || last.Reason != view.TraceEndSize || last.Dropped != 7 {
		t.Errorf("%d records, the last %+v", len(got), last)
	}
}

func TestTraceEndsWithItsCaller(t *testing.T) {
	n, as := newTracingNode(t)
	enough := errors.New("enough")
	err := as(n.Key(t, "ops", "operator")).Trace(t.Context(), view.TraceQuery{Client: "c"}, func(view.TraceRecord) error { return enough })
	if !errors.Is(err, enough) {
		t.Fatal(err)
	}
	select {
	case <-n.closed:
	case <-time.After(time.Minute):
		t.Error("the trace still runs")
	}
}
