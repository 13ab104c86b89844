package timeline

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"math"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/journal"
)

// defaultSpan is the length of a time range without a start.
const defaultSpan = 24 * time.Hour

// position is a place in the order of the records of all nodes. The zero value is the start, in either
// direction.
type position struct {
	At   int64  `json:"t"`
	Node string `json:"n"`
	Seq  uint64 `json:"s"`
	// Low and High are the range of the control group's events at time At that were already returned. Every
	// node stores a copy of these events, and a page can end between two copies.
	Low  uint64 `json:"l,omitempty"`
	High uint64 `json:"h,omitempty"`
}

func (p position) isStart() bool { return p.Node == "" }

// compare orders positions in the direction of a query.
func (p position) compare(o position, descending bool) int {
	c := cmp.Or(cmp.Compare(p.At, o.At), cmp.Compare(p.Node, o.Node), cmp.Compare(p.Seq, o.Seq))
	if descending {
		return -c
	}
	return c
}

// in translates the position for the journal of one node.
func (p position) in(node string, descending bool) journal.Cursor {
	switch {
	case p.isStart():
		return journal.Cursor{}
	case node == p.Node:
		return journal.Cursor{At: p.At, Seq: p.Seq}
	case descending && node > p.Node:
		return journal.Cursor{At: p.At}
	case descending:
		return journal.Cursor{At: p.At + 1}
	case node < p.Node:
		return journal.Cursor{At: p.At, Seq: math.MaxUint64}
	}
	return journal.Cursor{At: p.At - 1, Seq: math.MaxUint64}
}

// cursor is the state of a paged query.
type cursor struct {
	// Query is a checksum of the conditions, so that the cursor of another query is refused.
	Query uint32 `json:"q"`
	// Since and Until are fixed by the first page, because a range such as "the last 15 minutes" moves.
	Since time.Time `json:"f"`
	Until time.Time `json:"u"`
	After position  `json:"a"`
	// Open reports that the request had no end, so Until is only the time of the node that got the request.
	Open bool `json:"o,omitempty"`
}

// end returns the time up to which to search. An open range includes the newest records of a node whose clock
// is ahead. It still has an end, so that paging through a busy journal finishes.
func (c cursor) end() time.Time {
	if c.Open {
		return c.Until.Add(nearby)
	}
	return c.Until
}

// openCursor returns the cursor in f, or the start of f's time range. route names the kind of query.
func openCursor(route, tenant string, f *view.HistoryFilter, now time.Time) (cursor, error) {
	conditions := fmt.Appendf(nil, "%q %v", []string{route, tenant, f.Client, f.Topic, f.Node, f.Order}, f.NoMessages)
	sum := crc32.ChecksumIEEE(fmt.Appendf(conditions, "%q", f.Types))
	if f.Cursor != "" {
		var c cursor
		raw, err := base64.RawURLEncoding.DecodeString(f.Cursor)
		if err != nil || json.Unmarshal(raw, &c) != nil || c.Query != sum || c.After.isStart() {
			return c, view.Refuse(view.CodeInvalid, "the cursor does not belong to this query: pass next_cursor "+
				"with the parameters of the previous page")
		}
		return c, nil
	}
	c := cursor{Query: sum, Since: f.Since.UTC(), Until: f.Until.UTC(), Open: f.Until.IsZero()}
	if c.Open {
		c.Until = now.UTC().Truncate(time.Millisecond).Add(time.Millisecond)
	}
	if c.Since.IsZero() {
		c.Since = c.Until.Add(-defaultSpan)
	}
	if !c.Since.Before(c.Until) {
		return c, view.Refuse(view.CodeInvalid, "since (%s) must be earlier than the end of the range (%s)",
			c.Since.Format(time.RFC3339), c.Until.Format(time.RFC3339))
	}
	return c, nil
}

// encode returns the cursor that continues after a position, or "" for none.
func (c cursor) encode(after *position) string {
	if after == nil {
		return ""
	}
	c.After = *after
	raw, _ := json.Marshal(c) // only a year beyond 9999 could fail, and the API refuses it
	return base64.RawURLEncoding.EncodeToString(raw)
}
