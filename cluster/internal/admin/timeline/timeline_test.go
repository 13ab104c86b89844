package timeline

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/peer"
	"github.com/flotilla-mqtt/flotilla/internal/journal"
)

// rig is three nodes with real journals, which call each other directly.
type rig struct {
	*Service // of n1
	nodes    map[string]*Service
	start    time.Time
	// intercept, if it returns a page or an error, answers in place of a node.
	intercept func(node string, q *question) (*journal.Page, error)
	memory    []view.Event
}

func newRig(t *testing.T) *rig {
	t.Helper()
	r := &rig{nodes: map[string]*Service{}}
	for _, id := range []string{"n1", "n2", "n3"} {
		j := journal.Open(journal.Config{Dir: t.TempDir(), NewNode: true})
		t.Cleanup(j.Close)
		r.nodes[id] = newService(id, j)
		r.nodes[id].led = func() []uint32 { return []uint32{1} }
	}
	r.Service, r.start = r.nodes["n1"], time.Now()
	r.now = func() time.Time { return r.start.Add(2 * time.Hour) }
	r.members = func() []member { return []member{{id: "n1"}, {id: "n2"}, {id: "n3"}} }
	r.excluded = func() []string { return []string{"quiet"} }
	r.askDrops = func(ctx context.Context, node string, body []byte) ([]byte, error) {
		return r.nodes[node].answerDrops(ctx, body)
	}
	r.recent = func(context.Context, view.EventQuery, string, int) (view.RecentEvents, error) {
		return view.RecentEvents{Events: slices.Clone(r.memory)}, nil
	}
	r.ask = func(ctx context.Context, node string, body []byte) ([]byte, error) {
		var q question
		if r.intercept != nil && json.Unmarshal(body, &q) == nil {
			if page, err := r.intercept(node, &q); err != nil {
				return nil, err
			} else if page != nil {
				return json.Marshal(page)
			}
		}
		return r.nodes[node].answer(ctx, body)
	}
	return r
}

// inRig runs a test in simulated time, in which no search runs out of time on a slow machine.
func inRig(t *testing.T, test func(*testing.T, *rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, newRig(t)) })
}

// add stores a record with a time after the start.
func (r *rig) add(node string, after time.Duration, rec journal.Record) {
	rec.At = r.start.Add(after).UnixNano()
	r.nodes[node].journal.Append(&rec)
}

func (r *rig) addEvent(t *testing.T, node string, after time.Duration, id uint64, e view.Event) {
	t.Helper()
	e.At = r.start.Add(after).UTC()
	raw, err := json.Marshal(e)
	if err != nil {
		t.Fatal(err)
	}
	r.add(node, after, journal.Record{Kind: journal.Event, Reason: e.Type, Detail: string(raw), ID: id, Flags: journal.NoTenant})
}

// eachPaging calls page for every order and page size until the cursor ends, and compares the items.
func eachPaging(t *testing.T, want []string, page func(view.HistoryFilter) (items []string, cursor string)) {
	t.Helper()
	for _, order := range []string{view.OrderOldest, view.OrderNewest} {
		for limit := 1; limit <= len(want)+1; limit++ {
			f, got := view.HistoryFilter{Order: order, Limit: limit}, []string{}
			for pages := 0; pages == 0 || f.Cursor != ""; pages++ {
				items, cursor := page(f)
				if len(items) > limit || pages > 4*len(want) {
					t.Fatalf("%s first, limit %d: page %d has %v", order, limit, pages, items)
				}
				got, f.Cursor = append(got, items...), cursor
			}
			if order == view.OrderNewest {
				slices.Reverse(got)
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s first, limit %d:\n got %v\nwant %v", order, limit, got, want)
			}
		}
	}
}

func TestPagesNeitherSkipNorRepeat(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		var want []string
		for second := range 3 { // several records of every node share each time
			for _, node := range []string{"n1", "n2", "n3"} {
				for i := range 2 {
					want = append(want, fmt.Sprint(second, node, i))
					r.add(node, time.Duration(second)*time.Second, journal.Record{Kind: journal.Subscribed, Client: "dev", Topic: want[len(want)-1]})
				}
				r.add(node, time.Duration(second)*time.Second, journal.Record{Kind: journal.Subscribed, Client: "other"})
			}
		}
		page := func(f view.HistoryFilter) (topics []string, cursor string) {
			f.Client = "dev"
			h, err := r.ClientHistory(t.Context(), f)
			if err != nil || len(h.Missing) > 0 {
				t.Fatal(err, h.Missing)
			}
			for _, rec := range h.Records {
				topics = append(topics, rec.Topic)
			}
			return topics, h.NextCursor
		}
		eachPaging(t, want, page)

		// n2 runs out of time after each record. The others must not get ahead of it.
		r.intercept = func(node string, q *question) (*journal.Page, error) {
			if node != "n2" {
				return nil, nil
			}
			q.Query.Client, q.Query.Limit = "dev", 1
			p, err := r.nodes[node].journal.Query(t.Context(), q.Query)
			return &p, err
		}
		eachPaging(t, want, page)
	})
}

func TestControlEventsComeOnce(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		for _, node := range []string{"n1", "n2", "n3"} {
			r.addEvent(t, node, time.Second, 7, view.Event{Type: "node.down", Node: "a"})
			r.addEvent(t, node, time.Second, 8, view.Event{Type: "node.down", Node: "b"})
			r.addEvent(t, node, 3*time.Second, 9, view.Event{Type: "node.up", Node: "a"})
		}
		r.addEvent(t, "n2", 2*time.Second, 0, view.Event{Type: "node.joined", Node: "n2"})
		r.add("n3", 2*time.Second, journal.Record{Kind: journal.Connected, Client: "dev"})
		eachPaging(t, []string{"node.down a", "node.down b", "node.joined n2", "node.up a"}, func(f view.HistoryFilter) (items []string, _ string) {
			f.Types = []string{"node"}
			page, err := r.PastEvents(t.Context(), f)
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range page.Events {
				items = append(items, e.Type+" "+e.Node)
			}
			return items, page.NextCursor
		})
	})
}

func TestLatestEventsJoinMemoryAndJournals(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		for _, at := range []time.Duration{0, time.Minute} {
			r.add("n2", at, journal.Record{Kind: journal.Disconnected, Client: "dev", Reason: "protocol", Detail: "wildcard"})
		}
		r.memory = []view.Event{
			{Type: "alarm.raised", At: r.start.Add(time.Hour), Message: "only in memory"},
			{Type: "client.disconnected", At: r.start.Add(time.Minute + time.Millisecond), Client: "dev", Message: "in both"},
		}
		page, err := r.PastEvents(t.Context(), view.HistoryFilter{})
		var got []string
		for _, e := range page.Events {
			got = append(got, e.Message)
		}
		if err != nil || page.More || !slices.Equal(got, []string{"only in memory", "in both", "wildcard"}) {
			t.Errorf("got %q, more %v, error %v", got, page.More, err)
		}
	})
}

func TestMissingRecordsAreNamed(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		r.members = func() []member {
			return []member{{id: "busy"}, {"down", "the node is down"}, {id: "n1"}, {id: "broken"}, {id: "slow"}, {id: "torn"}}
		}
		r.intercept = func(node string, _ *question) (*journal.Page, error) {
			switch node {
			case "busy":
				return &journal.Page{More: true, TimedOut: true}, nil
			case "broken":
				return nil, &peer.RemoteError{Message: "input/output error"}
			case "slow":
				return nil, context.DeadlineExceeded
			case "torn":
				return &journal.Page{Gaps: []journal.Gap{{To: r.start.UnixNano(), Cause: journal.GapDamaged, Kinds: journal.MessageKinds}}}, nil
			}
			return nil, nil
		}
		r.addEvent(t, "n1", time.Second, 5, view.Event{Type: "node.removed", Node: "gone"})
		h, err := r.ClientHistory(view.WithTenant(t.Context(), "quiet.1"), view.HistoryFilter{Client: "dev"})
		if err != nil || h.NextCursor != "" {
			t.Fatal(err, h.NextCursor)
		}
		got := fmt.Sprint(h.Missing)
		for _, g := range h.Gaps {
			got += fmt.Sprintf(" (%s,%s,%s)", g.Node, g.Records, g.Cause)
		}
		for _, want := range []string{
			"{busy the node was too busy", "{down the node is down}", "{gone the node has left", "{broken the node could not search",
			"{slow the node did not answer in time}", "(torn,message,damaged)", "(,message,disabled)",
		} {
			if !strings.Contains(got, want) {
				t.Errorf("%q is not in %s", want, got)
			}
		}
	})
}

func TestTenantSeesOnlyItself(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		tenants := []string{"", "acme.1", "acme.2"} // acme.1 was removed, and acme.2 has its name
		for i, tenant := range tenants {
			r.add("n2", 0, journal.Record{Kind: journal.Connected, Tenant: tenant, Client: "dev", User: "u" + tenant})
			published := message(journal.Published, "dev")
			delivered := message(journal.Delivered, fmt.Sprint("sub", i))
			published.Tenant, delivered.Tenant, published.ID, delivered.ID = tenant, tenant, r.messageID(), r.messageID()
			r.add("n2", 0, published)
			r.add("n3", 0, delivered)
		}
		r.addEvent(t, "n1", 0, 3, view.Event{Type: "node.down", Node: "n3"})
		for i, tenant := range tenants {
			ctx := view.WithTenant(t.Context(), tenant)
			h, err := r.ClientHistory(ctx, view.HistoryFilter{Client: "dev"})
			if err != nil || len(h.Records) != 2 || h.Records[0].User != "u"+tenant {
				t.Errorf("client history of %q: %+v, %v", tenant, h.Records, err)
			}
			m, err := r.MessageHistory(ctx, view.HistoryFilter{Topic: "#"})
			if err != nil || len(m.Messages) != 1 || len(m.Messages[0].Records) != 1 || m.Messages[0].Records[0].Client != fmt.Sprint("sub", i) {
				t.Errorf("message history of %q: %+v, %v", tenant, m.Messages, err)
			}
			e, err := r.PastEvents(ctx, view.HistoryFilter{Order: view.OrderOldest})
			if err != nil || len(e.Events) != 1 || e.Events[0].User != "u"+tenant {
				t.Errorf("events of %q: %+v, %v", tenant, e.Events, err)
			}
		}
	})
}

func TestTextNamesWhoChangedASubscription(t *testing.T) {
	for _, kind := range []journal.Kind{journal.Subscribed, journal.Unsubscribed} {
		if text, _ := clientText(&journal.Record{Kind: kind, Topic: "t", Detail: "requested by key:ops"}); !strings.Contains(text, "key:ops") {
			t.Errorf("got %q", text)
		}
	}
}

func TestOddClientIDs(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		ids := []string{"a/b/../#", "\x1b[2J\n", "bad\xff", "bad\ufffd", strings.Repeat("x", 60_000)}
		for i, id := range ids {
			r.add("n2", 0, journal.Record{Kind: journal.Delivered, Client: id, Topic: fmt.Sprint(i), ID: 1})
		}
		for i, id := range ids {
			h, err := r.ClientHistory(t.Context(), view.HistoryFilter{Client: id})
			if err != nil || len(h.Records) != 1 || h.Records[0].Topic != fmt.Sprint(i) || strings.ContainsAny(h.Records[0].Text, "\x1b\n") {
				t.Errorf("client %.20q: %.200q, %v", id, fmt.Sprint(h.Records), err)
			}
		}
	})
}

func TestBadQueriesAreRefused(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		for range 2 {
			r.add("n1", 0, message(journal.Published, "dev"))
		}
		first, err := r.MessageHistory(t.Context(), view.HistoryFilter{Client: "dev", Limit: 1})
		if err != nil || first.NextCursor == "" {
			t.Fatal(first, err)
		}
		refusedWith := func(ctx context.Context, f view.HistoryFilter, code string) {
			t.Helper()
			var refusal *view.Refusal
			if _, err := r.MessageHistory(ctx, f); !errors.As(err, &refusal) || refusal.Code != code {
				t.Errorf("%+v: got %v, want %s", f, err, code)
			}
		}
		for _, f := range []view.HistoryFilter{
			{}, {Topic: "a/#/b"}, {Client: "dev", Since: r.now().Add(time.Hour)}, {Client: "dev", Cursor: "nonsense"},
			{Client: "other", Cursor: first.NextCursor}, {Client: "dev", Order: view.OrderNewest, Cursor: first.NextCursor},
		} {
			refusedWith(t.Context(), f, view.CodeInvalid)
		}

		tenant := view.WithTenant(t.Context(), "acme.1")
		for range maxRequests / 2 {
			done, err := r.admit(tenant)
			if err != nil {
				t.Fatal(err)
			}
			defer done()
		}
		refusedWith(tenant, view.HistoryFilter{Client: "dev"}, view.CodeLimitExceeded)
		if _, err := r.MessageHistory(t.Context(), view.HistoryFilter{Client: "dev"}); err != nil {
			t.Errorf("a tenant's queries lock out the operator: %v", err)
		}
	})
}
