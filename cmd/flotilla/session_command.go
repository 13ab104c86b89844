package main

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
)

func (a *app) sessionCommand() *cli.Command {
	var sel view.SessionSelector
	ls := listCommand(a, "sessions", client.PathSessions, listFlags(append(sessionSelectorFlags(), conditionFlag())...),
		func(_ *cli.Context, q url.Values) { maps.Copy(q, client.SessionQuery(sel)) },
		func(s client.Session) string { return "session/" + s.ClientID },
		[]column[client.Session]{
			{"CLIENT", false, func(s client.Session) string { return s.ClientID }},
			{"DURABLE", false, func(s client.Session) string { return fmt.Sprint(s.Durable) }},
			{"OWNER", false, func(s client.Session) string { return orDash(s.Owner) }},
			{"SHARD", false, func(s client.Session) string { return fmt.Sprint(s.Shard) }},
			{"EPOCH", true, func(s client.Session) string { return fmt.Sprint(s.Epoch) }},
			{"SUBS", false, func(s client.Session) string { return fmt.Sprint(s.Subscriptions) }},
			{"INBOX", false, func(s client.Session) string { return fmt.Sprint(s.InboxDepth) }},
			{"BYTES", true, func(s client.Session) string { return fmt.Sprint(s.InboxBytes) }},
			{"INFLIGHT", false, func(s client.Session) string { return fmt.Sprint(s.Inflight) }},
			{"EXPIRES", false, func(s client.Session) string { return since(s.ExpiresAt) }},
			{"SLOW", true, func(s client.Session) string { return fmt.Sprint(s.Slow) }},
			{"USER", true, func(s client.Session) string { return dash(s.Username) }},
			{"OFFLINE", true, func(s client.Session) string { return since(s.OfflineSince) }},
			{"DROPPED", true, func(s client.Session) string { return fmt.Sprint(s.InboxDropped) }},
		})
	list := ls.Action
	ls.Action = func(c *cli.Context) (err error) {
		if sel, err = sessionSelector(c); err != nil {
			return err
		}
		return list(c)
	}
	ls.Description = "DURABLE is true for a persistent session. OWNER is the node that the client is connected to.\n" +
		"INBOX is the number of messages in the session queue, and INFLIGHT counts those that were\n" +
		"sent but not yet acknowledged. With -o wide, EPOCH increases with each CONNECT, and DROPPED\n" +
		"counts the messages that overflowed the queue or expired in it.\n\n" +
		"The session $kafka/GROUP stores the offsets of a Kafka consumer group. Its OWNER is the group's\n" +
		"coordinator, and SUBS counts its streams.\n\n" +
		"  flotilla session ls --sort -inbox_depth    # longest queues first\n" +
		"  flotilla session ls --filter 'inbox_dropped>0' --sort -inbox_dropped -o wide\n" +
		"  flotilla session ls --client 'test-*' --offline 7d -o wide\n" +
		"  flotilla session ls --filter connected=false -o json"
	return &cli.Command{
		Name: "session", Usage: "list, inspect and delete MQTT sessions", Category: categoryLook,
		Subcommands: append([]*cli.Command{ls, a.showCommand("session", client.PathSessions)}, a.sessionChanges()...),
	}
}

func (a *app) sessionChanges() []*cli.Command {
	return []*cli.Command{
		{
			Name: "inbox", Usage: "list the messages in a session's queue, oldest first", ArgsUsage: "ID",
			Flags: showFlags(&cli.IntFlag{Name: "peek", Value: 10, Usage: "`N`: maximum number of messages to list, up to 1000"}, &cli.BoolFlag{Name: "no-headers", Usage: "omit the header row"}),
			Description: "The messages stay in the queue.\n\n" +
				"  flotilla session inbox dev-7 --peek 3\n" +
				"  flotilla session inbox dev-7 -o json",
			Action: a.call(1, 1, a.inbox),
		},
		a.sessionPurge(),
		a.sessionRemove(),
	}
}

func (a *app) inbox(ctx context.Context, ad *admin) error {
	peek := ad.c.Int("peek")
	if peek < 1 || peek > 1000 {
		return usagef("--peek %d: use 1 to 1000", peek)
	}
	id := ad.c.Args().First()
	q := ad.query()
	q.Set("limit", strconv.Itoa(peek))
	raw, err := ad.api.Raw(ctx, http.MethodGet, client.One(client.PathSessions, id)+"/inbox", q, nil)
	if err != nil {
		return err
	}
	if ad.format == "json" || ad.format == "yaml" {
		return ad.printRaw(raw)
	}
	var list client.List[json.RawMessage]
	if err := json.Unmarshal(raw, &list); err != nil {
		return fmt.Errorf("decode the response: %w", err)
	}
	for _, item := range list.Items {
		var m client.InboxMessage
		if json.Unmarshal(item, &m) == nil && m.Warning != "" {
			fmt.Fprintf(ad.c.App.ErrWriter, "warning: message %d: %s\n", m.Seq, printable(m.Warning))
		}
	}
	return printList(ad, list, func(m client.InboxMessage) string { return fmt.Sprintf("message/%s/%d", id, m.Seq) },
		[]column[client.InboxMessage]{
			{"SEQ", false, func(m client.InboxMessage) string { return fmt.Sprint(m.Seq) }},
			{"TOPIC", false, func(m client.InboxMessage) string { return m.Topic }},
			{"QOS", false, func(m client.InboxMessage) string { return fmt.Sprint(m.QoS) }},
			{"STATE", false, func(m client.InboxMessage) string { return m.State }},
			{"BYTES", false, func(m client.InboxMessage) string { return fmt.Sprint(m.PayloadBytes) }},
			{"RETAIN", true, func(m client.InboxMessage) string { return fmt.Sprint(m.Retain) }},
			{"PUBLISHED", false, func(m client.InboxMessage) string { return since(m.PublishedAt) }},
			{"EXPIRES", true, func(m client.InboxMessage) string { return since(m.ExpiresAt) }},
		})
}
