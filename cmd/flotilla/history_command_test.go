package main

import (
	"context"
	"encoding/json"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// pagedTimeline has three items on pages of one, with an empty page after the first.
type pagedTimeline struct{ paperNode }

func (pagedTimeline) page(f view.HistoryFilter) (texts []string, c view.Coverage) {
	pages := [][]string{{"first " + f.Client}, {}, {"second"}, {"third"}}
	n, _ := strconv.Atoi(f.Cursor) // 0 without a cursor
	if n < len(pages)-1 {
		c.NextCursor = strconv.Itoa(n + 1)
	}
	if n == 1 {
		c.Missing = []view.MissingNode{{Node: "n3", Reason: "the node is down"}}
	}
	for i, node := range []string{"n1", "n2"} {
		c.Gaps = append(c.Gaps, view.HistoryGap{Node: node, From: time.Unix(int64(i), 0), To: time.Unix(60, 0), Records: "all", Reason: "a crash"})
	}
	if f.Order == view.OrderNewest {
		n = len(pages) - 1 - n
	}
	return pages[n], c
}

func (p pagedTimeline) ClientHistory(_ context.Context, f view.HistoryFilter) (h view.ClientHistory, _ error) {
	var texts []string
	texts, h.Coverage = p.page(f)
	for _, text := range texts {
		h.Records = append(h.Records, view.HistoryRecord{Kind: "connected", Text: text})
	}
	return h, nil
}

func (p pagedTimeline) MessageHistory(_ context.Context, f view.HistoryFilter) (h view.MessageHistory, _ error) {
	var texts []string
	texts, h.Coverage = p.page(f)
	for _, text := range texts {
		h.Messages = append(h.Messages, view.MessageFate{Publish: view.HistoryRecord{Client: f.Client}, Cause: text})
	}
	return h, nil
}

func (p pagedTimeline) PastEvents(_ context.Context, f view.HistoryFilter) (view.RecentEvents, error) {
	texts, c := p.page(f)
	out := view.RecentEvents{NextCursor: c.NextCursor, Gaps: c.Gaps}
	for _, m := range c.Missing {
		out.Missing = append(out.Missing, m.Node)
	}
	for _, text := range texts {
		out.Events = append(out.Events, view.Event{Type: "node.up", Message: text})
	}
	return out, nil
}

func TestHistoryCommands(t *testing.T) {
	url := serveNode(t, pagedTimeline{newPaperNode(0)})
	flotilla := func(args ...string) (out, errOut string, code int) {
		var o, e strings.Builder
		code = run(t.Context(), append([]string{"flotilla", "-e", url}, args...), strings.NewReader(""), &o, &e)
		return o.String(), e.String(), code
	}
	inOrder := func(text string, parts ...string) bool {
		found := true
		for _, part := range parts {
			if _, text, found = strings.Cut(text, part); !found {
				break
			}
		}
		return found
	}

	const id = "a/b?\x1b[2J&c"
	for _, args := range [][]string{
		{"history", "client", id}, {"history", "client", id, "--since", "03:00", "-q"},
		{"history", "message", "--client", id}, {"events", "--client", id, "--since", "15m"},
	} {
		out, notes, code := flotilla(args...)
		if code != 0 || !inOrder(out, `first a/b?\x1b[2J&c`, "second", "third") || strings.Contains(out, "\x1b") {
			t.Errorf("%q exits with %d and prints %q", args, code, out)
		}
		if strings.Count(notes, "\n") != 2 || !inOrder(notes, "records of n3 are missing", "gap in the records of n1, n2 from", "a crash") {
			t.Errorf("%q warns: %s", args, notes)
		}
	}
	if out, notes, _ := flotilla("history", "client", "x", "--limit", "2"); !inOrder(out, "second", "third") ||
		strings.Contains(out, "first") || !strings.Contains(notes, "the newest 2 items") {
		t.Errorf("--limit 2 prints %s%s", out, notes)
	}
	var h view.ClientHistory
	out, _, _ := flotilla("history", "client", "x", "-o", "json")
	if err := json.Unmarshal([]byte(out), &h); err != nil || len(h.Records) != 3 || len(h.Missing) != 1 || len(h.Gaps) != 2 {
		t.Errorf("-o json prints %s", out)
	}
	for command, want := range map[string]string{
		"history client x --since noon":           `"noon" is not a time`,
		"history client x --since=":               "--since is empty",
		"history client x --since 5m --until 10m": "must be later than since",
		"history client x --limit -1":             "must not be negative",
		"history message":                         "specify --client, --topic or both",
		"events --since 5m --after x":             "cannot be combined",
	} {
		if _, notes, code := flotilla(strings.Fields(command)...); code != exitUsage || !strings.Contains(notes, want) {
			t.Errorf("%s exits with %d: %s", command, code, notes)
		}
	}
}
