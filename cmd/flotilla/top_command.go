package main

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
)

const topHelp = `The tables show the clients that publish the most, the topics that they publish to, and the
clients whose oldest unacknowledged message has waited longest. Rates are per second over the
last 5 to 10 s, and those of noisy clients include connections that have closed. The rates of
topics are estimates from a sample. The other counters start at 0 with each connection.

  flotilla top
  flotilla top --by bytes --limit 20 --watch
  flotilla client ls --sort -messages_out_rate --limit 10 -o wide    # any other ranking`

func (a *app) topCommand() *cli.Command {
	return &cli.Command{
		Name: "top", Usage: "show noisy clients, busy topics and slow consumers", Category: categoryLook, Description: topHelp,
		Flags: append(commonFlags(),
			&cli.IntFlag{Name: "limit", Value: 10, Usage: "`N`: maximum number of rows in each table, up to 100"},
			&cli.StringFlag{Name: "by", Value: view.TopByMessages, Usage: "`RATE`: rank clients and topics by messages or bytes"},
			&cli.BoolFlag{Name: "watch", Aliases: []string{"w"}, Usage: "keep refreshing the tables"},
			&cli.StringFlag{Name: "interval", Value: watchEvery, Usage: "`TIME`: refresh interval for --watch"}),
		Action: a.call(0, 0, func(ctx context.Context, ad *admin) error {
			switch limit, by := ad.c.Int("limit"), ad.c.String("by"); {
			case ad.format == "name":
				return usagef("top has no output format name: use table, wide, json or yaml")
			case limit < 1 || limit > 100:
				return usagef("--limit %d: use 1 to 100", limit)
			case by != view.TopByMessages && by != view.TopByBytes:
				return usagef("--by %s: use messages or bytes", by)
			case ad.c.Bool("watch"):
				return ad.watchTop(ctx)
			}
			return ad.printTop(ctx)
		}),
	}
}

// watchTop redraws a terminal. On any other output it prints one report after the other.
func (ad *admin) watchTop(ctx context.Context) error {
	var s *screen
	var resized <-chan os.Signal
	if out, ok := ad.app.out.(*os.File); ok && terminal(out) && !ad.structured() {
		s = openScreen(out, ad.app.in)
		defer s.close()
		resized = s.resized
	}
	body := ""
	return ad.watching(ctx, resized, func(ctx context.Context, _ bool) error {
		var b bytes.Buffer
		columns := 0
		if s != nil {
			columns, _ = s.size()
		}
		head := time.Now().Format("15:04:05") + "  " + ad.c.Command.HelpName
		switch err := ad.buffered(&b, columns).printTop(ctx); {
		case err == nil:
			body = b.String()
		case body == "" || ctx.Err() != nil:
			return err
		case s == nil:
			warn(ad.app.errOut, "%s", firstLine(err))
			return nil
		default:
			head += "\nNO RESPONSE, showing stale data: " + firstLine(err)
		}
		text := head + "\n\n" + body + "\n"
		switch {
		case s != nil:
			return s.draw(text)
		case ad.format == "yaml":
			text = "---\n" + body
		case ad.structured():
			text = body
		}
		_, err := fmt.Fprint(ad.app.out, text)
		return err
	})
}

func (ad *admin) printTop(ctx context.Context) error {
	var top view.Top
	q := url.Values{"limit": {strconv.Itoa(ad.c.Int("limit"))}, "by": {ad.c.String("by")}}
	raw, err := ad.exchange(ctx, http.MethodGet, client.PathTop, q, nil, &top)
	if err != nil {
		return err
	}
	if ad.structured() {
		return ad.printRaw(raw)
	}
	first := "Noisy clients"
	if len(top.Missing) > 0 {
		first = "INCOMPLETE: " + unansweredText(top.Missing) + "\n\n" + first
	}
	if err := printTopTable(ad, first, top.NoisyClients, noisyColumns()); err != nil {
		return err
	}
	if err := printTopTable(ad, "\nBusy topics (estimated)", top.BusyTopics, []column[view.BusyTopic]{
		{"TOPIC", false, func(t view.BusyTopic) string { return t.Topic }},
		{"MSG/S", false, func(t view.BusyTopic) string { return rateCell(t.MessagesRate) }},
		{"BYTES/S", false, func(t view.BusyTopic) string { return rateCell(t.BytesRate) }},
	}); err != nil {
		return err
	}
	return printTopTable(ad, "\nSlow consumers", top.SlowConsumers, slowColumns())
}

func printTopTable[T any](ad *admin, title string, items []T, cols []column[T]) error {
	if len(items) == 0 {
		title += ": none"
	}
	if _, err := fmt.Fprintln(ad.app.out, title); err != nil || len(items) == 0 {
		return err
	}
	return printTable(ad, items, cols)
}

func noisyColumns() []column[view.ClientInfo] {
	return append(whoColumns(), []column[view.ClientInfo]{
		{"MSG/S", false, func(c view.ClientInfo) string { return rateCell(c.MessagesInRate) }},
		{"BYTES/S", false, func(c view.ClientInfo) string { return rateCell(c.BytesInRate) }},
		{"MESSAGES", false, func(c view.ClientInfo) string { return fmt.Sprint(c.MessagesIn) }},
		{"BYTES", false, func(c view.ClientInfo) string { return fmt.Sprint(c.BytesIn) }},
		{"DENIED", false, func(c view.ClientInfo) string { return fmt.Sprint(c.Denied) }},
		{"STATE", true, func(c view.ClientInfo) string { return c.State }},
	}...)
}

func slowColumns() []column[view.ClientInfo] {
	return append(whoColumns(), []column[view.ClientInfo]{
		{"STATE", false, func(c view.ClientInfo) string { return c.State }},
		{"UNACKED", false, unackedCell},
		{"INFLIGHT", false, func(c view.ClientInfo) string { return fmt.Sprint(c.Inflight) }},
		{"MSG/S", false, func(c view.ClientInfo) string { return rateCell(c.MessagesOutRate) }},
		{"DROPPED", false, func(c view.ClientInfo) string { return fmt.Sprint(c.Dropped) }},
	}...)
}

func whoColumns() []column[view.ClientInfo] {
	return []column[view.ClientInfo]{
		{"CLIENT", false, func(c view.ClientInfo) string { return c.ClientID }},
		{"NODE", false, func(c view.ClientInfo) string { return c.Node }},
		{"USER", true, func(c view.ClientInfo) string { return dash(c.Username) }},
		{"PEER", true, func(c view.ClientInfo) string { return c.Peer }},
	}
}

func unackedCell(c view.ClientInfo) string {
	if c.OldestUnackedS == 0 {
		return "-"
	}
	return (time.Duration(c.OldestUnackedS) * time.Second).String()
}

func rateCell(rate float64) string {
	if rate >= 100 {
		return fmt.Sprintf("%.0f", rate)
	}
	return fmt.Sprintf("%.1f", rate)
}
