package main

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
)

func (a *app) explainCommand() *cli.Command {
	return &cli.Command{
		Name: "explain", Usage: "explain how a topic is routed, or the state of a client", Category: categoryLook,
		Subcommands: []*cli.Command{
			{
				Name: "topic", Usage: "show which subscribers a publish would reach, or why it would be refused", ArgsUsage: "TOPIC",
				Flags: append(commonFlags(),
					&cli.StringFlag{Name: "user", Usage: "`NAME`: also show which ACL rule applies to this user"},
					&cli.StringFlag{Name: "client", Usage: "`ID`: client ID for the ACL check, for rules " +
						"that contain ${clientid}"}),
				Description: "The first table lists the matching topic filters. DURABLE counts persistent sessions, and\n" +
					"SHARES names shared subscriptions.\n\n" +
					"The second table lists the shards that would store the message. ROLE says what each one\n" +
					"stores it for: session queues (inboxes), a shared subscription (share) or the retained\n" +
					"message. FULL counts sessions whose queue is full, and EXAMPLES shows some of the client\n" +
					"IDs.\n\n" +
					"  flotilla explain topic plant/7/temperature\n" +
					"  flotilla explain topic plant/7/temperature -o json",
				Action: a.call(1, 1, a.explainTopic),
			},
			{
				Name: "client", Usage: "show where a client's session is stored, and why it is connected or not", ArgsUsage: "ID",
				Flags: append(commonFlags(), &cli.StringFlag{Name: "topic", Usage: "`TOPIC`: also show which ACL rule applies to this topic"}),
				Description: "DURABLE, EPOCH, OWNER and INBOX have the same meaning as in flotilla session ls. WINDOW is\n" +
					"how many more messages fit in the client's in-flight window. REPLAYS lists the filters\n" +
					"whose retained messages are still to be sent, and LAST is the client's most recent event.\n\n" +
					"  flotilla explain client dev-7",
				Action: a.call(1, 1, a.explainClient),
			},
		},
	}
}

// explained asks, and prints the answer unless a person wants to read it.
func (ad *admin) explained(ctx context.Context, kind string, out any) (done bool, err error) {
	id := ad.c.Args().First()
	q := url.Values{}
	setQuery(ad.c, q, "user", "client", "topic")
	raw, err := ad.api.Raw(ctx, http.MethodGet, client.One(client.PathExplain+"/"+kind, id), q, nil)
	if err != nil {
		return true, err
	}
	if ad.format == "json" || ad.format == "yaml" || ad.format == "name" {
		return true, printOne(ad, raw, kind+"/"+id)
	}
	if err := json.Unmarshal(raw, out); err != nil {
		return true, fmt.Errorf("decode the response: %w", err)
	}
	return false, nil
}

func (a *app) explainTopic(ctx context.Context, ad *admin) error {
	var e client.TopicExplanation
	if done, err := ad.explained(ctx, "topic", &e); done {
		return err
	}
	fmt.Fprintf(a.out, "topic %s, as routed by %s\n", printable(e.Topic), e.Node)
	if len(e.Refused) == 0 {
		fmt.Fprintln(a.out, "  a publish would be accepted")
	}
	for _, r := range e.Refused {
		fmt.Fprintf(escaped(a.out), "  REFUSED: %s\n", r)
	}
	fmt.Fprintf(a.out, "  persistent sessions: %d; nodes with connected subscribers: %s\n", e.Durable, dash(strings.Join(e.Nodes, ",")))
	if len(e.RouteHolders) > 0 {
		fmt.Fprintf(a.out, "  route key: %s, held by %s\n", printable(e.RouteKey), strings.Join(e.RouteHolders, ","))
	}
	if k := e.Keeps; k != nil {
		fmt.Fprintf(a.out, "  retained: %d bytes, QoS %d, stored %s, in shard %d\n", k.PayloadBytes, k.QoS, since(k.StoredAt), k.Shard)
	} else {
		fmt.Fprintln(a.out, "  retained: none")
	}
	a.printAccess(e.Rules, e.Access)
	if len(e.Filters) > 0 {
		fmt.Fprintln(a.out)
		if err := printTable(ad, e.Filters, []column[client.ExplainedFilter]{
			{"FILTER", false, func(f client.ExplainedFilter) string { return f.Filter }},
			{"SHARD", false, func(f client.ExplainedFilter) string { return fmt.Sprint(f.Shard) }},
			{"DURABLE", false, func(f client.ExplainedFilter) string { return fmt.Sprint(f.Stored) }},
			{"SHARES", false, func(f client.ExplainedFilter) string { return dash(strings.Join(f.Shares, ",")) }},
			{"NODES", false, func(f client.ExplainedFilter) string { return dash(strings.Join(f.Nodes, ",")) }},
		}); err != nil {
			return err
		}
	}
	fmt.Fprintln(a.out)
	if err := printTable(ad, e.Shards, []column[client.ExplainedShard]{
		{"SHARD", false, func(s client.ExplainedShard) string { return fmt.Sprint(s.Shard) }},
		{"LEADER", false, func(s client.ExplainedShard) string { return orDash(s.Leader) }},
		{"ROLE", false, func(s client.ExplainedShard) string { return strings.Join(s.Why, ",") }},
		{"SESSIONS", false, func(s client.ExplainedShard) string { return fmt.Sprint(s.Sessions) }},
		{"CONNECTED", false, func(s client.ExplainedShard) string { return fmt.Sprint(s.Online) }},
		{"FULL", false, func(s client.ExplainedShard) string { return fmt.Sprint(s.Full) }},
		{"EXAMPLES", false, func(s client.ExplainedShard) string { return dash(strings.Join(s.First, ",")) }},
	}); err != nil {
		return err
	}
	for _, s := range e.Shares {
		fmt.Fprintf(a.out, "\nshared subscription %s on %s in shard %d: %d connected members on %s\n", printable(s.Name), printable(s.Filter), s.Shard, s.Members, dash(strings.Join(s.Nodes, ",")))
	}
	if ad.format == "wide" {
		fmt.Fprintln(a.out)
		for _, k := range slices.Sorted(maps.Keys(e.Limits)) {
			fmt.Fprintf(escaped(a.out), "%-24s %s\n", k, e.Limits[k])
		}
	}
	return nil
}

func (a *app) explainClient(ctx context.Context, ad *admin) error {
	var e client.ClientExplanation
	if done, err := ad.explained(ctx, "client", &e); done {
		return err
	}
	fmt.Fprintf(a.out, "client %s belongs to shard %d: leader %s, replicas on %s\n", printable(e.ClientID), e.Shard, orDash(e.Leader), strings.Join(e.Replicas, ","))
	for _, r := range e.Reasons {
		fmt.Fprintf(escaped(a.out), "  %s\n", r)
	}
	a.printAccess(nil, e.Access)
	rows := [][]string{}
	if s := e.Session; s != nil {
		expires := "never"
		if s.ExpiryS != 1<<32-1 {
			expires = fmt.Sprintf("%ds after it disconnects", s.ExpiryS)
		}
		rows = append(rows, []string{"USER", dash(printable(e.Username))})
		rows = append(rows, []string{"DURABLE", fmt.Sprint(s.Durable)}, []string{"EPOCH", fmt.Sprint(s.Epoch)}, []string{"OWNER", orDash(s.Owner)},
			[]string{"SUBSCRIPTIONS", fmt.Sprint(s.Subscriptions)}, []string{"INBOX", fmt.Sprintf("%d messages, %d bytes, full %v", s.InboxDepth, s.InboxBytes, e.Full)},
			[]string{"INFLIGHT", fmt.Sprint(s.Inflight)}, []string{"EXPIRES", expires})
	}
	if c := e.Client; c != nil {
		connection := fmt.Sprintf("%s, %s from %s", c.Node, c.Transport, c.Peer)
		if c.MQTTVersion == "" { // Kafka, which has no in-flight window
			rows = append(rows, []string{"CONNECTION", connection})
		} else {
			rows = append(rows, []string{"CONNECTION", connection + ", MQTT " + c.MQTTVersion}, []string{"WINDOW", fmt.Sprint(e.Room)})
		}
	}
	if len(e.Replays) > 0 {
		rows = append(rows, []string{"REPLAYS", strings.Join(e.Replays, ",")})
	}
	if e.Last != nil {
		rows = append(rows, []string{"LAST", eventLine(e.Last, false)})
	}
	if len(rows) > 0 {
		fmt.Fprintln(a.out)
	}
	return writeRows(a.out, rows)
}

// printAccess prints the rules that hold a topic, and what the rules decide.
func (a *app) printAccess(rules []string, verdicts []view.AccessVerdict) {
	for _, r := range rules {
		fmt.Fprintf(escaped(a.out), "  %s\n", r)
	}
	for _, v := range verdicts {
		fmt.Fprintf(a.out, "  %s %s: %s\n", v.Action, printable(v.Topic), printable(v.Reason))
	}
}
