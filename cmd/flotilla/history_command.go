package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/lib/timerange"
)

const (
	historyTimesHelp = "A TIME is a time of day such as 03:00 (local time, its most recent occurrence), a duration\n" +
		"before now such as 15m or 2d, a local date and time such as \"2026-03-01 03:00\", or RFC 3339.\n"
	historyHelp = historyTimesHelp + "Without --since, the command prints the newest items of the last 24 hours.\n" +
		"It warns of nodes that did not answer and of gaps in their journals.\n\n"
	// historyPage is the most items that one request asks for.
	historyPage = 1000
	stampLayout = "2006-01-02 15:04:05.000"
)

func rangeFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "since", Usage: "`TIME`: start of the time range, such as 03:00 or 15m"},
		&cli.StringFlag{Name: "until", Usage: "`TIME`: end of the time range; the default is now"},
	}
}

// timeRange reads the flags of rangeFlags.
func timeRange(c *cli.Context) (since, until time.Time, err error) {
	for _, name := range []string{"since", "until"} {
		if c.IsSet(name) && c.String(name) == "" {
			return since, until, usagef("--%s is empty: pass a time, such as 03:00 or 15m", name)
		}
	}
	if since, until, err = timerange.ParseLocal(c.String("since"), c.String("until"), time.Now()); err != nil {
		return since, until, usagef("%w", err)
	}
	return since, until, nil
}

func (a *app) historyCommand() *cli.Command {
	flags := func(limit int, extra ...cli.Flag) []cli.Flag {
		return slices.Concat(commonFlags(), rangeFlags(), extra, []cli.Flag{
			&cli.IntFlag{Name: "limit", Value: limit, Usage: "`N`: maximum number of items to print; 0 prints all"},
		})
	}
	return &cli.Command{
		Name: "history", Usage: "show what happened to a client or a message", Category: categoryLook,
		Subcommands: []*cli.Command{{
			Name: "client", Usage: "show the timeline of a client ID across all nodes", ArgsUsage: "ID",
			Flags: flags(1000, &cli.BoolFlag{Name: "no-messages", Usage: "leave out the messages that the client " +
				"published and received"}),
			Description: historyHelp + "  flotilla history client meter-7 --since 03:00 --until 03:30\n" +
				"  flotilla history client meter-7 --since 2d --no-messages",
			Action: a.call(1, 1, clientHistory),
		}, {
			Name: "message", Usage: "show past publishes, and what became of each",
			Flags: flags(100,
				&cli.StringFlag{Name: "client", Usage: "`ID`: client ID of the publisher"},
				&cli.StringFlag{Name: "topic", Usage: "`FILTER`: topic name or topic filter"}),
			Description: "Specify --client, --topic or both. -o wide also prints each delivery and acknowledgement.\n" +
				historyHelp + "  flotilla history message --client meter-7 --since 03:10 --until 03:15\n" +
				"  flotilla history message --topic 'plant/7/#' --since 15m -o wide",
			Action: a.call(0, 0, messageHistory),
		}, a.dropsCommand()},
	}
}

// historyReader reads the pages of one query, and prints their items from the oldest to the newest.
type historyReader[T any] struct {
	ad *admin
	// limitFlag names the flag that limits the number of items.
	limitFlag string
	page      func(view.HistoryFilter) ([]T, view.Coverage, error)
	print     func(*T) error
	// document returns what -o json and -o yaml print. If it is nil, print handles these formats.
	document func([]T, view.Coverage) any
}

// run prints items as they arrive if it can. Without --since, it reads backwards to get the newest.
func (h *historyReader[T]) run(f view.HistoryFilter) (err error) {
	c := h.ad.c
	limit := c.Int(h.limitFlag)
	if limit < 0 {
		return usagef("--%s %d must not be negative", h.limitFlag, limit)
	}
	if f.Since, f.Until, err = timeRange(c); err != nil {
		return err
	}
	backwards, whole := f.Since.IsZero() && limit > 0, h.document != nil && h.ad.structured()
	if f.Order = view.OrderOldest; backwards {
		f.Order = view.OrderNewest
	}
	covered := view.Coverage{Missing: []view.MissingNode{}, Gaps: []view.HistoryGap{}}
	held, total := []T{}, 0
	for more := true; more; more = f.Cursor != "" && (limit == 0 || total < limit) {
		if f.Limit = historyPage; limit > 0 {
			f.Limit = min(historyPage, limit-total)
		}
		items, page, err := h.page(f)
		if err != nil {
			return err
		}
		extendCoverage(&covered, &page)
		total, f.Cursor = total+len(items), page.NextCursor
		if backwards || whole {
			held = append(held, items...)
		} else if err := h.printAll(items); err != nil {
			return err
		}
	}
	if backwards {
		slices.Reverse(held)
	}
	if whole {
		err = h.printDocument(held, covered)
	} else {
		err = h.printAll(held)
	}
	h.printNotes(&covered, total, backwards)
	return err
}

func (h *historyReader[T]) printAll(items []T) error {
	for i := range items {
		if err := h.print(&items[i]); err != nil {
			return err
		}
	}
	return nil
}

func (h *historyReader[T]) printDocument(items []T, covered view.Coverage) error {
	raw, err := json.Marshal(h.document(items, covered))
	if err != nil {
		return fmt.Errorf("encode the history: %w", err)
	}
	return h.ad.printRaw(raw)
}

// printNotes says what the output lacks. --quiet does not suppress the warnings, because without them a
// missing record looks like something that did not happen.
func (h *historyReader[T]) printNotes(c *view.Coverage, total int, backwards bool) {
	out := h.ad.app.errOut
	switch {
	case h.ad.c.Bool("quiet"):
	case total == 0:
		fmt.Fprintf(out, "flotilla: no records from %s\n", period(c.Since, c.Until))
	case c.NextCursor != "" && backwards:
		fmt.Fprintf(out, "flotilla: these are the newest %d items: --%s 0 prints all\n", total, h.limitFlag)
	case c.NextCursor != "":
		fmt.Fprintf(out, "flotilla: these are the first %d items: --%s 0 prints all\n", total, h.limitFlag)
	}
	h.ad.warnOfGaps(c.Missing, c.Gaps)
}

func (ad *admin) warnOfGaps(missing []view.MissingNode, gaps []view.HistoryGap) {
	for _, m := range missing {
		warn(ad.app.errOut, "%s", printable("the records of "+m.Node+" are missing: "+m.Reason))
	}
	for _, line := range gapLines(gaps) {
		warn(ad.app.errOut, "%s", printable(line))
	}
}

// extendCoverage adds the coverage of a page to that of the pages before it.
func extendCoverage(all, page *view.Coverage) {
	all.Since, all.Until, all.NextCursor = page.Since, page.Until, page.NextCursor
	for _, m := range page.Missing {
		if !slices.ContainsFunc(all.Missing, func(o view.MissingNode) bool { return o.Node == m.Node }) {
			all.Missing = append(all.Missing, m)
		}
	}
	for _, g := range page.Gaps {
		if !slices.ContainsFunc(all.Gaps, func(o view.HistoryGap) bool { return o.Node == g.Node && sameGap(&o, &g, 0) }) {
			all.Gaps = append(all.Gaps, g)
		}
	}
}

func sameGap(a, b *view.HistoryGap, within time.Duration) bool {
	return a.Reason == b.Reason && a.Records == b.Records && a.From.Sub(b.From).Abs() <= within &&
		a.To.Sub(b.To).Abs() <= within
}

// gapLines describes gaps. Nodes with nearly the same gap, as after a restart of the cluster, share a line.
func gapLines(gaps []view.HistoryGap) (lines []string) {
	gaps = slices.Clone(gaps)
	for len(gaps) > 0 {
		first, from, to := gaps[0], gaps[0].From, gaps[0].To
		var nodes []string
		gaps = slices.DeleteFunc(gaps, func(g view.HistoryGap) bool {
			if !sameGap(&first, &g, 10*time.Second) {
				return false
			}
			from = slices.MinFunc([]time.Time{from, g.From}, time.Time.Compare)
			to = slices.MaxFunc([]time.Time{to, g.To}, time.Time.Compare)
			nodes = append(nodes, cmp.Or(g.Node, "all nodes"))
			return true
		})
		slices.Sort(nodes)
		records := strings.TrimPrefix(first.Records+" records", "all ")
		lines = append(lines, fmt.Sprintf("gap in the %s of %s from %s: %s", records,
			strings.Join(slices.Compact(nodes), ", "), period(from, to), first.Reason))
	}
	return lines
}

func period(from, to time.Time) string {
	from, to = from.Local(), to.Local()
	if from.Format(time.DateOnly) == to.Format(time.DateOnly) {
		return from.Format(time.DateTime) + " to " + to.Format(time.TimeOnly)
	}
	return from.Format(time.DateTime) + " to " + to.Format(time.DateTime)
}

// printRecord prints one line of a timeline.
func (ad *admin) printRecord(indent string, r *view.HistoryRecord, label, text string) error {
	line := printable(label)
	if ad.format != "name" {
		if r.Problem && ad.colour() {
			label = fmt.Sprintf("\x1b[33m%-14s\x1b[0m", printable(label))
		} else {
			label = printable(label)
		}
		line = fmt.Sprintf("%s%s  %-4s  %-14s  %s", indent, r.At.Local().Format(stampLayout), printable(r.Node), label, printable(text))
	}
	_, err := fmt.Fprintln(ad.app.out, line)
	return err
}

func clientHistory(ctx context.Context, ad *admin) error {
	id := ad.c.Args().First()
	if id == "" {
		return usagef("the client ID is empty")
	}
	h := historyReader[view.HistoryRecord]{
		ad: ad, limitFlag: "limit",
		page: func(f view.HistoryFilter) ([]view.HistoryRecord, view.Coverage, error) {
			page, err := ad.api.ClientHistory(ctx, f)
			return page.Records, page.Coverage, err
		},
		print: func(r *view.HistoryRecord) error {
			if ad.format == "wide" && r.MessageID != "" {
				return ad.printRecord("", r, r.Kind, r.Text+" message_id="+r.MessageID)
			}
			return ad.printRecord("", r, r.Kind, r.Text)
		},
		document: func(records []view.HistoryRecord, c view.Coverage) any {
			return view.ClientHistory{Client: id, Records: records, Coverage: c}
		},
	}
	return h.run(view.HistoryFilter{Client: id, NoMessages: ad.c.Bool("no-messages")})
}

func messageHistory(ctx context.Context, ad *admin) error {
	f := view.HistoryFilter{Client: ad.c.String("client"), Topic: ad.c.String("topic")}
	if f.Client == "" && f.Topic == "" {
		return usagef("specify --client, --topic or both")
	}
	h := historyReader[view.MessageFate]{
		ad: ad, limitFlag: "limit", print: ad.printFate,
		page: func(f view.HistoryFilter) ([]view.MessageFate, view.Coverage, error) {
			page, err := ad.api.MessageHistory(ctx, f)
			return page.Messages, page.Coverage, err
		},
		document: func(messages []view.MessageFate, c view.Coverage) any {
			return view.MessageHistory{Messages: messages, Coverage: c}
		},
	}
	return h.run(f)
}

func (ad *admin) printFate(m *view.MessageFate) error {
	p := m.Publish
	p.Problem = m.Problem
	what := fmt.Sprintf("%s to %s", cmp.Or(quoted(p.Client), "(HTTP API)"), quoted(p.Topic))
	if p.QoS != nil {
		what += fmt.Sprintf(", QoS %d", *p.QoS)
	}
	if p.Count > 0 {
		what += fmt.Sprintf(", %d messages", p.Count)
	} else {
		what += fmt.Sprintf(", %d B", p.Size)
	}
	if m.Uncertain {
		what += " (outcome uncertain)"
	}
	if err := ad.printRecord("", &p, m.Outcome, what); err != nil || ad.format == "name" {
		return err
	}
	if _, err := fmt.Fprintln(ad.app.out, "    "+printable(m.Cause)); err != nil || ad.format != "wide" {
		return err
	}
	for i := range m.Records {
		if err := ad.printRecord("    ", &m.Records[i], m.Records[i].Kind, m.Records[i].Text); err != nil {
			return err
		}
	}
	return nil
}

// pastEvents is flotilla events with a time range.
func pastEvents(ctx context.Context, ad *admin) error {
	if ad.c.IsSet("after") {
		return usagef("--after resumes a stream, so it cannot be combined with --since or --until")
	}
	h := historyReader[view.Event]{
		ad: ad, limitFlag: "count",
		page: func(f view.HistoryFilter) ([]view.Event, view.Coverage, error) {
			page, err := ad.api.RecentEvents(ctx, f)
			until := cmp.Or(f.Until, time.Now())
			c := view.Coverage{
				Since: cmp.Or(f.Since, until.Add(-24*time.Hour)), Until: until, NextCursor: page.NextCursor, Gaps: page.Gaps,
			}
			for _, node := range page.Missing {
				c.Missing = append(c.Missing, view.MissingNode{Node: node, Reason: "the node did not answer"})
			}
			return page.Events, c, err
		},
		print: func(e *view.Event) error {
			if ad.format == "table" || ad.format == "wide" { // the lines of a stream have no date
				if _, err := fmt.Fprint(ad.app.out, e.At.Local().Format(time.DateOnly), " "); err != nil {
					return err
				}
			}
			return ad.printEvent(e)
		},
	}
	return h.run(view.HistoryFilter{Types: ad.c.StringSlice("type"), Client: ad.c.String("client")})
}
