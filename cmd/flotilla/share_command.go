package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
)

func (a *app) shareCommand() *cli.Command {
	flags := listFlags(
		&cli.StringFlag{Name: "name", Usage: "`NAME`: list only shared subscriptions with this name"},
		&cli.StringFlag{Name: "filter", Usage: "`FILTER`: list only those with exactly this topic filter, " +
			"without the $share/NAME/ prefix"},
	)
	params := func(c *cli.Context, q url.Values) { setQuery(c, q, "name", "filter") }
	ls := listCommand(a, "shared subscriptions", client.PathShares, flags, params,
		func(s client.Share) string { return "share/" + s.Name + "/" + s.Filter },
		[]column[client.Share]{
			{"NAME", false, func(s client.Share) string { return s.Name }},
			{"FILTER", false, func(s client.Share) string { return s.Filter }},
			{"SHARD", true, func(s client.Share) string { return fmt.Sprint(s.Shard) }},
			{"PARTITIONS", true, func(s client.Share) string { return fmt.Sprint(max(1, s.Partitions)) }},
			{"ONLINE", false, func(s client.Share) string { return fmt.Sprint(onlineMembers(s)) }},
			{"MEMBERS", false, func(s client.Share) string { return fmt.Sprint(len(s.Members)) }},
			{"QUEUE", false, func(s client.Share) string { return fmt.Sprint(s.Queue) }},
			{"BYTES", true, func(s client.Share) string { return fmt.Sprint(s.QueueBytes) }},
			{"ASSIGNED", false, func(s client.Share) string { return fmt.Sprint(s.Assigned) }},
			{"STRATEGY", true, func(s client.Share) string { return cmp.Or(s.Strategy, "-") }},
			{"KEEP", true, keptFor},
			{"EXPIRES", true, func(s client.Share) string { return since(s.ExpiresAt) }},
			{"DEAD", true, deadLettersCell},
		}, warnOfDeadLetters)
	ls.Description = "ONLINE counts the connected members. QUEUE counts all unacknowledged messages, and ASSIGNED\n" +
		"counts those that have been handed to a member. With -o wide, KEEP is how long a persistent\n" +
		"shared subscription is kept without members. The figures are sums over all partitions.\n" +
		"With -o wide, DEAD counts the dead letters of a declared queue. The plain table has a warning\n" +
		"on stderr instead.\n\n" +
		"  flotilla share ls --sort -queue    # longest queues first\n" +
		"  flotilla share ls --name workers -o json"
	return &cli.Command{
		Name: "share", Aliases: []string{"queue"}, Category: categoryQueue,
		Usage:       "manage work queues, other shared subscriptions and dead letters",
		Description: "A queue is a shared subscription, so flotilla queue and flotilla share are the same command.",
		Subcommands: append([]*cli.Command{ls, {
			Name: "show", Usage: "show a shared subscription and its members", ArgsUsage: "NAME",
			Flags: showFlags(shareFilterFlag(),
				&cli.BoolFlag{Name: "no-headers", Usage: "omit the header row"}),
			Description: "WINDOW is the number of messages that a member may have in flight, and ASSIGNED is the\n" +
				"number that it has now.\n\n" +
				"  flotilla share show workers --filter 'jobs/#'",
			Action: a.call(1, 1, a.showShare),
		}, {
			Name: "rm", Usage: "delete a persistent shared subscription that has no members", ArgsUsage: "NAME",
			Flags: append(commonFlags(), yesFlag(), shareFilterFlag()),
			Description: "The broker discards the queued messages and dead letters. It refuses to delete a shared\n" +
				"subscription that has members, so delete their sessions first.\n\n" +
				"  flotilla share rm workers --filter 'jobs/#'",
			Action: a.call(1, 1, removeShare),
		}}, a.queueCommands()...),
	}
}

func removeShare(ctx context.Context, ad *admin) error {
	name, q := ad.c.Args().First(), url.Values{}
	ad.askFirst(ad.confirm, "Delete shared subscription %s and its queued messages?", name)
	setQuery(ad.c, q, "filter")
	raw, err := ad.api.Raw(ctx, http.MethodDelete, client.One(client.PathShares, name), q, nil)
	return ad.changed(raw, err, "share/"+name+" removed")
}

func keptFor(s client.Share) string {
	switch s.KeepS {
	case 0:
		return "-"
	case math.MaxUint32:
		return "always"
	}
	return config.Duration(time.Duration(s.KeepS) * time.Second).String()
}

func onlineMembers(s client.Share) (n int) {
	for _, m := range s.Members {
		if m.Online {
			n++
		}
	}
	return n
}

func (a *app) showShare(ctx context.Context, ad *admin) error {
	q := ad.query()
	setQuery(ad.c, q, "filter")
	name := ad.c.Args().First()
	raw, err := ad.api.Raw(ctx, http.MethodGet, client.One(client.PathShares, name), q, nil)
	if err != nil || ad.format == "json" || ad.format == "yaml" || ad.format == "name" {
		if err != nil {
			return err
		}
		return printOne(ad, raw, "share/"+name)
	}
	var s client.Share
	if err := json.Unmarshal(raw, &s); err != nil {
		return fmt.Errorf("decode the response: %w", err)
	}
	where := fmt.Sprintf("shard %d", s.Shard)
	if len(s.Queues) > 0 {
		where = fmt.Sprintf("%d partitions", len(s.Queues))
	}
	fmt.Fprintf(a.out, "shared subscription %s on %s in %s: %d messages queued, %d of them assigned "+
		"to members\n\n", printable(s.Name), printable(s.Filter), where, s.Queue, s.Assigned)
	if err := printDeclared(ad, &s); err != nil {
		return err
	}
	if len(s.Queues) > 0 {
		if err := printQueues(ad, s.Queues); err != nil {
			return err
		}
		fmt.Fprintln(a.out)
	}
	return printTable(ad, s.Members, []column[client.ShareMember]{
		{"CLIENT", false, func(m client.ShareMember) string { return m.ClientID }},
		{"ONLINE", false, func(m client.ShareMember) string { return fmt.Sprint(m.Online) }},
		{"NODE", false, func(m client.ShareMember) string { return orDash(m.Node) }},
		{"QOS", false, func(m client.ShareMember) string { return fmt.Sprint(m.QoS) }},
		{"WINDOW", false, func(m client.ShareMember) string { return fmt.Sprint(m.Room) }},
		{"ASSIGNED", false, func(m client.ShareMember) string { return fmt.Sprint(m.Assigned) }},
	})
}

func printQueues(ad *admin, queues []client.ShareQueue) error {
	return printTable(ad, queues, []column[client.ShareQueue]{
		{"PARTITION", false, func(q client.ShareQueue) string { return fmt.Sprint(q.Partition) }},
		{"SHARD", false, func(q client.ShareQueue) string { return fmt.Sprint(q.Shard) }},
		{"QUEUE", false, func(q client.ShareQueue) string { return fmt.Sprint(q.Queue) }},
		{"BYTES", false, func(q client.ShareQueue) string { return fmt.Sprint(q.QueueBytes) }},
		{"ASSIGNED", false, func(q client.ShareQueue) string { return fmt.Sprint(q.Assigned) }},
	})
}
