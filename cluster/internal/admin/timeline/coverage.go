package timeline

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/journal"
)

// departedBudget is how long a request looks for nodes that have left the cluster.
const departedBudget = 300 * time.Millisecond

// coverage describes a page.
func (r *request) coverage(ctx context.Context, c cursor, page *result) view.Coverage {
	if c.After.isStart() {
		r.noteDeparted(ctx, c, page)
	}
	slices.SortFunc(r.missing, func(a, b view.MissingNode) int { return strings.Compare(a.Node, b.Node) })
	out := view.Coverage{
		Since: c.Since, Until: c.Until, NextCursor: c.encode(page.next), Missing: r.missing,
		Gaps: []view.HistoryGap{},
	}
	for i := range page.gaps {
		if g := page.gaps[i].describe(c.Since, c.Until); !slices.Contains(out.Gaps, g) {
			out.Gaps = append(out.Gaps, g)
		}
	}
	slices.SortStableFunc(out.Gaps, func(a, b view.HistoryGap) int { return a.From.Compare(b.From) })
	return out
}

// departures returns a gap for each node that left the cluster after a time, because its journal left with it.
// The control group does not keep the time of a removal, but this node's journal has the event.
func (r *request) departures(ctx context.Context, since time.Time) (gaps []nodeGap) {
	ctx, cancel := context.WithTimeout(ctx, departedBudget)
	defer cancel()
	page, err := r.journal.Query(ctx, journal.Query{
		Kinds: journal.KindsOf(journal.Event), Since: since, Descending: true,
		Match: func(r *journal.Record) bool { return r.Reason == "node.removed" || r.Reason == "node.forgotten" },
	})
	if err != nil {
		return nil // the search of the same journal has failed too, and has named this node
	}
	for i := range page.Records {
		e := &page.Records[i]
		gaps = append(gaps, nodeGap{journal.Gap{To: e.At, Cause: journal.GapNotRunning, NoJournal: true}, eventOf(e, r.nodeID).Node})
	}
	return gaps
}

// noteDeparted names the nodes that left the cluster after a time. One that has joined again gets a gap instead.
func (r *request) noteDeparted(ctx context.Context, c cursor, page *result) {
	for _, g := range r.departures(ctx, c.Since) {
		if slices.Contains(r.nodes, g.node) {
			page.gaps = append(page.gaps, g)
		} else if !slices.ContainsFunc(r.missing, func(m view.MissingNode) bool { return m.Node == g.node }) {
			r.missing = append(r.missing, view.MissingNode{Node: g.node, Reason: "the node has left the cluster"})
		}
	}
}

// noteExclusion adds a gap if the cluster does not record the messages of a tenant.
func (s *Service) noteExclusion(c *view.Coverage, tenantID string) {
	if s.excludes(tenantID) {
		c.Gaps = append(c.Gaps, exclusionGap(c, "this tenant"))
	}
}

func exclusionGap(c *view.Coverage, tenants string) view.HistoryGap {
	return view.HistoryGap{
		From: c.Since, To: c.Until, Records: "message", Cause: string(journal.GapDisabled),
		Reason: "the setting journal.exclude_tenants turns off the message records of " + tenants,
	}
}

// lossy reports whether things may have happened on the node during the gap. A stopped node does nothing.
func (g *nodeGap) lossy() bool { return g.Cause != journal.GapNotRunning || g.NoJournal }

// describe converts a gap. An end that is open becomes the end of the time range.
func (g *nodeGap) describe(since, until time.Time) view.HistoryGap {
	out := view.HistoryGap{
		Node: g.node, From: since, To: until, Records: "all", Cause: string(g.Cause), Noisy: g.Noisy, Lost: g.Count,
		Reason: cmp.Or(gapReason(g.Cause), string(g.Cause)),
	}
	if g.From != 0 {
		out.From = time.Unix(0, g.From).UTC()
	}
	if g.To != 0 {
		out.To = time.Unix(0, g.To).UTC()
	}
	switch kinds := g.Kinds &^ journal.KindsOf(journal.Omitted); {
	case kinds == 0:
	case kinds&^journal.MessageKinds == 0:
		out.Records = "message"
	case kinds&^journal.ClientKinds == 0:
		out.Records = "client"
	case kinds == journal.KindsOf(journal.Event):
		out.Records = "event"
	}
	if g.Noisy {
		out.Reason += ", but only for very active clients"
	}
	return out
}

func gapReason(cause journal.GapCause) string {
	switch cause {
	case journal.GapNotRunning:
		return "the node was not running, or had no journal"
	case journal.GapCrash:
		return "the node crashed or was killed, and lost its last records"
	case journal.GapOverload:
		return "records came faster than the journal writes them"
	case journal.GapDiskFull:
		return "the disk was short of space"
	case journal.GapWriteError:
		return "the journal could not be written"
	case journal.GapDamaged:
		return "a journal file is damaged"
	case journal.GapTrimmed:
		return "the journal deleted records because of its size or age limit"
	case journal.GapNewLeader:
		return "the node took over a shard whose last drops may not have been recorded"
	case gapNotSearched:
		return "the node ran out of time before it had searched this period: choose a shorter time range"
	case journal.GapDisabled:
		return "the node's configuration turns these records off"
	}
	return ""
}
