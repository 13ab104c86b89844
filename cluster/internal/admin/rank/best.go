package rank

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// maxLimit is the size of the largest page.
const maxLimit = 1000

// Query selects a page. It is also the form in which nodes send it to each other.
type Query struct {
	view.Selection
	// After is the Next of the previous page.
	After string `json:"after,omitempty"`
	Limit int    `json:"limit"`
}

// Part is what one node or shard contributes to a page.
type Part[T any] struct {
	// Items has one item more than the page, if there is one, to show that the list continues.
	Items []T `json:"items"`
	// Matches counts all items that pass the filters, including those of earlier pages.
	Matches int64 `json:"matches"`
}

// key is the place of an item in the order of a list.
type key struct {
	Value value  `json:"v"`
	ID    string `json:"id"`
	Place string `json:"at,omitempty"`
}

// Best keeps the items that belong to one page.
type Best[T any] struct {
	list       *List[T]
	by         field[T]
	descending bool
	conditions []func(*T) bool
	limit      int
	after      *key // items up to this one were on earlier pages
	bound      *key // items after this one cannot be on the page any more
	items      []T
	matches    int64
}

// Select returns an empty Best. An invalid query is a *view.Refusal.
func (l *List[T]) Select(q Query) (*Best[T], error) {
	name, descending := strings.CutPrefix(cmp.Or(q.Sort, l.order), "-")
	by, err := l.field(name, "sorted")
	if err != nil {
		return nil, err
	}
	b := &Best[T]{list: l, by: by, descending: descending, limit: min(max(q.Limit, 1), maxLimit)}
	for _, filter := range q.Filters {
		holds, err := l.condition(filter)
		if err != nil {
			return nil, err
		}
		b.conditions = append(b.conditions, holds)
	}
	if q.Text != "" {
		b.conditions = append(b.conditions, l.contains(q.Text, l.search...))
	}
	if q.After != "" && json.Unmarshal([]byte(q.After), &b.after) != nil {
		return nil, view.Refuse(view.CodeInvalid, "the cursor does not belong to this list")
	}
	return b, nil
}

func (b *Best[T]) key(x *T) key {
	id, place := b.list.identify(x)
	return key{b.by.get(x), id, place}
}

func (b *Best[T]) compare(x, y key) int {
	order := x.Value.compare(y.Value)
	if b.descending {
		order = -order
	}
	if order != 0 {
		return order
	}
	return cmp.Or(strings.Compare(x.ID, y.ID), strings.Compare(x.Place, y.Place))
}

// Offer copies an item if it passes the filters and may belong to the page.
func (b *Best[T]) Offer(x *T) {
	for _, holds := range b.conditions {
		if !holds(x) {
			return
		}
	}
	b.matches++
	b.keep(x)
}

// Merge adds what another Best with the same query has found.
func (b *Best[T]) Merge(p *Part[T]) {
	b.matches += p.Matches
	for i := range p.Items {
		b.keep(&p.Items[i])
	}
}

func (b *Best[T]) keep(x *T) {
	k := b.key(x)
	if b.after != nil && b.compare(k, *b.after) <= 0 || b.bound != nil && b.compare(k, *b.bound) > 0 {
		return
	}
	if b.items = append(b.items, *x); len(b.items) > 2*(b.limit+1) {
		b.trim()
	}
}

// trim sorts the items, and drops all but those of the page and the one after it.
func (b *Best[T]) trim() {
	type keyed struct {
		key   key
		index int
	}
	order := make([]keyed, len(b.items))
	for i := range order {
		order[i] = keyed{b.key(&b.items[i]), i}
	}
	slices.SortFunc(order, func(x, y keyed) int { return b.compare(x.key, y.key) })
	if len(order) > b.limit {
		order, b.bound = order[:b.limit+1], &order[b.limit].key
	}
	kept := make([]T, len(order), len(b.items))
	for i := range order {
		kept[i] = b.items[order[i].index]
	}
	b.items = kept
}

// Part returns the result in the form that Merge takes.
func (b *Best[T]) Part() *Part[T] {
	b.trim()
	return &Part[T]{Items: b.items, Matches: b.matches}
}

// Page returns the result. Its Items are not nil.
func (b *Best[T]) Page() view.Page[T] {
	b.trim()
	page := view.Page[T]{Items: b.items, Count: b.matches}
	if len(b.items) > b.limit {
		page.Items = b.items[:b.limit]
		next, _ := json.Marshal(b.key(&b.items[b.limit-1])) // strings and a finite number cannot fail
		page.Next = string(next)
	}
	return page
}
