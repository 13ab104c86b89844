package timeline

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/admin/event"
	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// latestBudget is the search time for the newest events. It is short because dashboards poll for them.
	latestBudget = 500 * time.Millisecond
	// sameEventWithin is how far the times of an event in memory and of its record in the journal may differ.
	sameEventWithin = 2 * time.Second
)

// eventFilter selects the records that stand for events.
type eventFilter struct {
	// Types are names of events, or prefixes that end with a dot. Without any, all events are selected.
	Types []string `json:"types,omitempty"`
	Node  string   `json:"node,omitempty"`
}

func (f *eventFilter) wants(name string) bool {
	return len(f.Types) == 0 || slices.ContainsFunc(f.Types, func(t string) bool {
		return name == t || strings.HasSuffix(t, ".") && strings.HasPrefix(name, t)
	})
}

func (f *eventFilter) selects(r *journal.Record, node string) bool {
	if r.Kind == journal.Subscribed && r.Reason != "" { // the subscription failed
		return false
	}
	return f.wants(eventType(r)) && (f.Node == "" || eventOf(r, node).Node == f.Node)
}

// kinds returns the kinds of records that can stand for the selected events.
func (f *eventFilter) kinds() journal.Kinds {
	kinds := journal.KindsOf(journal.Event)
	for k := journal.Connected; k <= journal.Disconnected; k++ {
		if f.wants(eventType(&journal.Record{Kind: k})) {
			kinds |= journal.KindsOf(k)
		}
	}
	return kinds
}

// eventType is the name of the event that a client record or an event record stands for.
func eventType(r *journal.Record) string {
	if r.Kind == journal.Event {
		return r.Reason
	}
	return "client." + r.Kind.String()
}

// eventOf rebuilds the event that a record in the journal of a node stands for.
func eventOf(r *journal.Record, node string) view.Event {
	var stored view.Event
	if r.Kind == journal.Event && json.Unmarshal([]byte(r.Detail), &stored) == nil {
		return stored
	}
	e := view.Event{Type: eventType(r), At: r.Time(), Node: node, Client: r.Client}
	if r.Tenant != "" {
		e.Tenant = command.TenantName(r.Tenant)
	}
	if r.Kind == journal.Event { // the journal has shortened its JSON
		return e
	}
	e.Epoch, e.Incarnation = r.ID, r.Sequence
	e.User, e.Peer, e.Listener = r.User, r.Address, r.Listener
	e.Filter, e.Reason, e.Message = r.Topic, r.Reason, r.Detail
	return e
}

// PastEvents returns a page of the events in the journals. If f has no time range, order or cursor, it returns
// the newest events from the nodes' memory and journals instead. Errors: *view.Refusal.
func (s *Service) PastEvents(ctx context.Context, f view.HistoryFilter) (view.RecentEvents, error) {
	checked, err := event.NewRecentQuery(ctx, view.EventQuery{Types: f.Types, Client: f.Client}, f.Node, f.Limit)
	if err != nil {
		return view.RecentEvents{}, err
	}
	latest := f.Since.IsZero() && f.Until.IsZero() && f.Order == "" && f.Cursor == ""
	f.Order = cmp.Or(f.Order, view.OrderNewest)
	c, err := openCursor("events", view.TenantOf(ctx), &f, s.now())
	if err != nil {
		return view.RecentEvents{}, err
	}
	q := newQuestion(&f, c, checked.Filter.Tenant)
	q.Events = &eventFilter{Types: checked.Filter.Types, Node: f.Node}
	q.Query.Kinds = q.Events.kinds()
	if latest {
		return s.latestEvents(ctx, &f, q)
	}
	done, err := s.admit(ctx)
	if err != nil {
		return view.RecentEvents{}, err
	}
	defer done()
	r := s.newRequest()
	page := r.search(ctx, q, c.After)
	covered := r.coverage(ctx, c, &page)
	out := view.RecentEvents{
		Events: []view.Event{}, More: page.next != nil, Missing: []string{},
		NextCursor: covered.NextCursor, Gaps: covered.Gaps,
	}
	for i := range page.entries {
		out.Events = append(out.Events, eventOf(&page.entries[i].Record, page.entries[i].node))
	}
	for _, m := range covered.Missing {
		out.Missing = append(out.Missing, m.Node)
	}
	return out, nil
}

// latestEvents returns the newest events in memory, and fills the rest of the page from the journals. Memory
// comes first because it works when a journal is off or its disk is full.
func (s *Service) latestEvents(ctx context.Context, f *view.HistoryFilter, q question) (view.RecentEvents, error) {
	limit := q.Query.Limit
	out, err := s.recent(ctx, view.EventQuery{Types: f.Types, Client: f.Client}, f.Node, limit)
	if err != nil || out.More {
		return out, err
	}
	done, busy := s.admit(ctx)
	if busy != nil {
		out.More = true
		return out, nil
	}
	defer done()
	r := s.newRequest()
	r.nodes = slices.DeleteFunc(r.nodes, func(node string) bool { return slices.Contains(out.Missing, node) })
	q.Query.Since, q.Query.Until, q.Budget = time.Time{}, time.Time{}, latestBudget
	page := r.search(ctx, q, position{})
	out.Events = union(out.Events, page.entries)
	out.More = page.next != nil || len(out.Events) > limit
	out.Events = out.Events[:min(limit, len(out.Events))]
	return out, nil
}

// union adds the stored events that are not in memory, and sorts the result from the newest to the oldest.
func union(memory []view.Event, stored []entry) []view.Event {
	type identity struct {
		name, tenant, client, about string
	}
	identify := func(e *view.Event) identity {
		if e.Client != "" { // the record of a lost connection is on another node than its event names
			return identity{e.Type, e.Tenant, e.Client, ""}
		}
		return identity{e.Type, e.Tenant, "", e.Node}
	}
	unmatched := map[identity][]time.Time{}
	for i := range memory {
		id := identify(&memory[i])
		unmatched[id] = append(unmatched[id], memory[i].At)
	}
	for i := range stored {
		e := eventOf(&stored[i].Record, stored[i].node)
		id := identify(&e)
		twin := slices.IndexFunc(unmatched[id], func(t time.Time) bool { return t.Sub(e.At).Abs() <= sameEventWithin })
		if twin >= 0 {
			unmatched[id] = slices.Delete(unmatched[id], twin, twin+1)
		} else {
			memory = append(memory, e)
		}
	}
	slices.SortStableFunc(memory, func(a, b view.Event) int { return b.At.Compare(a.At) })
	return memory
}
