package main

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
)

func (a *app) eventsCommand() *cli.Command {
	return &cli.Command{
		Name: "events", Usage: "stream cluster events, or show past ones", Category: categoryMonitor,
		Flags: append(append(commonFlags(), rangeFlags()...),
			&cli.StringSliceFlag{Name: "type", Usage: "`TYPE`: print only this event type (node.down) or " +
				"prefix (node); may be repeated"},
			&cli.StringFlag{Name: "client", Usage: "`ID`: print only events for this client ID"},
			&cli.StringFlag{Name: "after", Usage: "`ID`: resume after the event with this ID"},
			&cli.IntFlag{Name: "count", Aliases: []string{"n"}, Usage: "`N`: exit after this many events; 0 means no limit"}),
		Description: "Events cover nodes, Raft leaders, replicas, alarms, operations, settings, clients and\n" +
			"sessions. If the connection breaks, the stream resumes at the next endpoint that responds.\n" +
			"An event of type lost reports a gap that can no longer be replayed.\n" +
			"Without --tenant or --client, a cluster-wide key sees the events of all tenants.\n\n" +
			"With --since or --until, the command prints past events from the nodes' journals and exits.\n" +
			historyTimesHelp + "\n" +
			"  flotilla events --since 03:00 --until 03:30 --type node\n" +
			"  flotilla events --type node --type raft\n" +
			"  flotilla events --client dev-7 -o json\n" +
			"  flotilla events -n 1 --type operation.done",
		Action: a.call(0, 0, a.events),
	}
}

func (a *app) events(ctx context.Context, ad *admin) error {
	if ad.c.IsSet("since") || ad.c.IsSet("until") {
		return pastEvents(ctx, ad)
	}
	count := ad.c.Int("count")
	if count < 0 {
		return usagef("--count %d must not be negative", count)
	}
	q := client.EventQuery{Types: ad.c.StringSlice("type"), Client: ad.c.String("client"), After: ad.c.String("after")}
	printed := 0
	broken := func(err error) {
		if !ad.c.Bool("quiet") {
			fmt.Fprintf(escaped(a.errOut), "flotilla: %v: retrying\n", err)
		}
	}
	err := ad.api.Events(ctx, q, broken, func(e client.Event) error {
		if err := ad.printEvent(&e); err != nil {
			return err
		}
		if printed++; printed == count {
			return client.ErrEndOfEvents
		}
		return nil
	})
	if err == nil && ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

func (ad *admin) printEvent(e *client.Event) error {
	var line string
	switch ad.format {
	case "json":
		raw, err := json.Marshal(e)
		if err != nil {
			return fmt.Errorf("encode the event: %w", err)
		}
		line = printableJSON(raw)
	case "yaml":
		raw, err := json.Marshal(e)
		if err != nil {
			return fmt.Errorf("encode the event: %w", err)
		}
		fmt.Fprintln(ad.app.out, "---")
		return ad.printRaw(raw)
	case "name":
		line = e.Type
	default:
		line = eventLine(e, ad.format == "wide")
	}
	_, err := fmt.Fprintln(ad.app.out, line)
	return err
}

// eventLine is an event for people. wide has its id, too.
func eventLine(e *client.Event, wide bool) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %-20s %-6s", e.At.Local().Format("15:04:05.000"), e.Type, dash(e.Node))
	put := func(key, value string) {
		if value != "" {
			fmt.Fprintf(&b, " %s=%s", key, value)
		}
	}
	if e.Group != nil {
		put("group", fmt.Sprint(*e.Group))
	}
	if e.Term > 0 {
		put("term", fmt.Sprint(e.Term))
	}
	put("tenant", e.Tenant)
	put("client", e.Client)
	put("user", e.User)
	put("peer", e.Peer)
	put("listener", e.Listener)
	put("filter", quoted(e.Filter))
	put("op", e.Operation)
	put("reason", quoted(e.Reason))
	for _, k := range slices.Sorted(maps.Keys(e.Data)) {
		put(k, quoted(fmt.Sprint(e.Data[k])))
	}
	put("msg", quoted(e.Message))
	if wide {
		put("id", e.ID)
	}
	return printable(strings.TrimRight(b.String(), " "))
}

// quoted makes one word of a value.
func quoted(s string) string {
	if strings.ContainsAny(s, " \t\n\"") {
		return fmt.Sprintf("%q", s)
	}
	return s
}
