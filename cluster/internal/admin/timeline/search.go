package timeline

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/peer"
	"github.com/flotilla-mqtt/flotilla/internal/journal"
)

const (
	// searchBudget is how long a node searches for one page.
	searchBudget = 2 * time.Second
	// answerGrace is how much longer the coordinator waits for the node's answer.
	answerGrace = time.Second
	// reserve is the part of a request's time that is left for building and sending the response.
	reserve = time.Second
)

// entry is a record and the node that stores it.
type entry struct {
	journal.Record
	node string
}

func (e *entry) position() position { return position{At: e.At, Node: e.node, Seq: e.Seq} }

// controlID is the position of an event of the control group, or 0 for any other record.
func (e *entry) controlID() uint64 {
	if e.Kind == journal.Event {
		return e.ID
	}
	return 0
}

// nodeGap is a gap in the journal of a node.
type nodeGap struct {
	journal.Gap
	node string
}

// result is one merged page.
type result struct {
	entries []entry
	next    *position // nil on the last page
	gaps    []nodeGap
}

// request is one API request, which may need several searches. A node that fails is not asked again.
type request struct {
	*Service
	nodes   []string
	missing []view.MissingNode
	led     map[uint32]bool // the shards whose leaders answered the latest search
}

func (s *Service) newRequest() *request {
	r := &request{Service: s, missing: []view.MissingNode{}}
	for _, m := range s.members() {
		if m.absent != "" {
			r.missing = append(r.missing, view.MissingNode{Node: m.id, Reason: m.absent})
		} else {
			r.nodes = append(r.nodes, m.id)
		}
	}
	return r
}

// errNoProgress means that a node ran out of time before it had searched anything.
var errNoProgress = errors.New("no progress")

// search asks all nodes for the records after a position, and merges their pages.
func (r *request) search(ctx context.Context, q question, after position) result {
	if q.Budget == 0 {
		q.Budget = searchBudget
	}
	ctx, cancel := context.WithTimeout(ctx, q.Budget+answerGrace)
	defer cancel()
	pages, errs := make([]journal.Page, len(r.nodes)), make([]error, len(r.nodes))
	var wg sync.WaitGroup
	for i, node := range r.nodes {
		wg.Go(func() { pages[i], errs[i] = r.askNode(ctx, node, q, after) })
	}
	wg.Wait()

	var all result
	var answered []string
	r.led = map[uint32]bool{}
	descending := q.Query.Descending
	for i, node := range r.nodes {
		if errs[i] != nil {
			r.missing = append(r.missing, view.MissingNode{Node: node, Reason: whyMissing(errs[i])})
			continue
		}
		answered = append(answered, node)
		page := &pages[i]
		for _, shard := range page.Led {
			r.led[shard] = true
		}
		for k := range page.Records {
			all.entries = append(all.entries, entry{page.Records[k], node})
		}
		for _, g := range page.Gaps {
			all.gaps = append(all.gaps, nodeGap{g, node})
		}
		if end := endOf(page, node); page.More && (all.next == nil || end.compare(*all.next, descending) < 0) {
			all.next = &end
		}
	}
	r.nodes = answered
	all.cut(after, q.Query.Limit, descending)
	return all
}

func endOf(page *journal.Page, node string) position {
	return position{At: page.Next.At, Node: node, Seq: page.Next.Seq}
}

func (r *request) askNode(ctx context.Context, node string, q question, after position) (journal.Page, error) {
	var page journal.Page
	q.Query.After = after.in(node, q.Query.Descending)
	body, err := json.Marshal(q)
	if err != nil {
		return page, err
	}
	raw, err := r.ask(ctx, node, body)
	if err != nil {
		return page, err
	}
	if err := json.Unmarshal(raw, &page); err != nil {
		return page, err
	}
	// A cursor that does not advance would make the caller page forever.
	stuck := page.Next == journal.Cursor{} ||
		!after.isStart() && endOf(&page, node).compare(after, q.Query.Descending) <= 0
	if page.More && stuck {
		return page, errNoProgress
	}
	return page, nil
}

// cut sorts the entries, and keeps those up to the limit that no node can still precede. It keeps one copy of
// each event of the control group.
func (res *result) cut(after position, limit int, descending bool) {
	slices.SortFunc(res.entries, func(a, b entry) int { return a.position().compare(b.position(), descending) })
	kept, last, seen := res.entries[:0], after, map[uint64]bool{}
	for _, e := range res.entries {
		at, id := e.position(), e.controlID()
		if res.next != nil && at.compare(*res.next, descending) > 0 {
			break
		}
		if id != 0 && (seen[id] || at.At == after.At && after.Low <= id && id <= after.High) {
			continue
		}
		if len(kept) == limit {
			res.next = &last
			break
		}
		if at.At == last.At {
			at.Low, at.High = last.Low, last.High
		}
		if id != 0 {
			seen[id] = true
			if at.High = max(at.High, id); at.Low == 0 || id < at.Low {
				at.Low = id
			}
		}
		kept, last = append(kept, e), at
	}
	if res.next != nil && res.next.At == last.At {
		res.next.Low, res.next.High = last.Low, last.High
	}
	res.entries = kept
}

// whyMissing describes a node's failure. It omits the error's text, which a tenant's key must not see.
func whyMissing(err error) string {
	switch {
	case errors.Is(err, errNoProgress):
		return "the node was too busy to search its journal in time"
	case errors.Is(err, context.DeadlineExceeded):
		return "the node did not answer in time"
	case errors.Is(err, peer.ErrLinkDown), errors.Is(err, peer.ErrBusy):
		return "the node cannot be reached"
	}
	return "the node could not search its journal"
}

// collect searches page after page, until it has all records or at least most of them, or the request runs out
// of time. The result has a next position unless it is complete.
func (r *request) collect(ctx context.Context, q question, most int) result {
	all := result{next: &position{}}
	q.Query.Limit = journal.MaxLimit
	for all.next != nil && len(all.entries) < most && ctx.Err() == nil {
		q.Budget = searchBudget
		if deadline, ok := ctx.Deadline(); ok {
			q.Budget = min(q.Budget, time.Until(deadline)-answerGrace-reserve)
		}
		if q.Budget < searchBudget/10 {
			break
		}
		page := r.search(ctx, q, *all.next)
		all = result{append(all.entries, page.entries...), page.next, append(all.gaps, page.gaps...)}
	}
	return all
}
