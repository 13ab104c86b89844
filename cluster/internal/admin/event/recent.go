package event

import (
	"cmp"
	"context"
	"slices"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// RecentQuery asks a node for the newest events that it remembers.
type RecentQuery struct {
	Filter Filter `json:"filter"`
	Node   string `json:"node,omitempty"`
	Limit  int    `json:"limit"`
}

// NewRecentQuery checks what a user asks for, and confines it to the tenant of ctx. Errors: *view.Refusal.
func NewRecentQuery(ctx context.Context, q view.EventQuery, node string, limit int) (RecentQuery, error) {
	f, err := newFilter(q.Types, q.Client)
	if view.NamesTenant(ctx) || q.Client != "" { // a client id names a client only within a tenant
		f.Tenant = new(view.TenantOf(ctx))
	}
	return RecentQuery{Filter: f, Node: node, Limit: limit}, err
}

// Past is an event that a node remembers.
type Past struct {
	Event view.Event `json:"event"`
	// Control is the position of an event of the control group, which all nodes tell alike. Else it is 0.
	Control uint64 `json:"control,omitempty"`
}

func newestFirst(a, b Past) int {
	return cmp.Or(b.Event.At.Compare(a.Event.At), cmp.Compare(b.Control, a.Control))
}

// Recent answers a RecentQuery, newest first.
func (ev *Log) Recent(q *RecentQuery) []Past {
	all := slices.Concat(ev.Control.recent(q), ev.local.recent(q), ev.Clients.recent(q))
	slices.SortStableFunc(all, newestFirst)
	return all[:min(q.Limit, len(all))]
}

func (r *Ring) recent(q *RecentQuery) (out []Past) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := r.n - 1; i >= 0 && len(out) < q.Limit; i-- {
		e := r.atLocked(i)
		if q.Node != "" && e.Node != q.Node || !q.Filter.selects(&e.Event) {
			continue
		}
		p := Past{Event: e.readable()}
		if r.kind == ringControl {
			p.Control = e.pos
		}
		out = append(out, p)
	}
	return out
}

// Merge joins the answers of several nodes, newest first. An event of the control group comes once.
func Merge(answers [][]Past) []view.Event {
	all := slices.Concat(answers...)
	slices.SortStableFunc(all, newestFirst)
	out, seen := make([]view.Event, 0, len(all)), map[uint64]bool{}
	for i := range all {
		if p := &all[i]; p.Control == 0 || !seen[p.Control] {
			seen[p.Control] = true
			out = append(out, p.Event)
		}
	}
	return out
}
