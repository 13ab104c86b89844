package main

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
)

func (a *app) delayedCommand() *cli.Command {
	return &cli.Command{
		Name: "delayed", Usage: "list and cancel delayed messages", Category: categoryQueue,
		Subcommands: []*cli.Command{{
			Name: "ls", Aliases: []string{"list"}, Usage: "list delayed messages", Flags: messageListFlags(delayedSelectorFlags()...),
			Description: "A client delays a message by publishing it to $delayed/SECONDS/TOPIC.\n" + payloadHelp +
				"  flotilla delayed ls --filter 'valves/#'",
			Action: a.call(0, 0, listDelayed),
		}, {
			Name: "cancel", Usage: "cancel delayed messages", ArgsUsage: "[ID]",
			Flags: append(append(commonFlags(), delayedSelectorFlags()...), yesFlag(),
				&cli.BoolFlag{Name: "dry-run", Usage: "count the selected messages without cancelling them"}),
			Description: "flotilla delayed ls shows the ID. If the message has already been published or cancelled,\n" +
				"or is held for a full queue under a new ID, the command exits with 4. Without an ID, it\n" +
				"cancels the messages that match all given flags, and a script needs --yes.\n\n" +
				"  flotilla delayed cancel --filter 'valves/#' --user ann",
			Action: a.call(0, 1, cancelDelayed),
		}},
	}
}

func delayedSelectorFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "filter", Usage: "`FILTER`: only messages whose real topic matches this topic filter"},
		&cli.StringFlag{Name: "client", Usage: "`ID`: only messages that this client has published"},
		&cli.StringFlag{Name: "user", Usage: "`NAME`: only messages that this user has published"},
		&cli.StringFlag{Name: "message-id", Usage: "`ID`: only messages with this flotilla-id"},
	}
}

func delayedSelector(c *cli.Context) view.DelayedSelector {
	return view.DelayedSelector{Filter: c.String("filter"), ClientID: c.String("client"), Username: c.String("user"), MessageID: c.String("message-id")}
}

func cancelDelayed(ctx context.Context, ad *admin) error {
	for _, flag := range delayedSelectorFlags() {
		if name := flag.Names()[0]; ad.c.IsSet(name) && ad.c.String(name) == "" {
			return usagef("--%s must not be empty", name)
		}
	}
	id, sel := ad.c.Args().First(), delayedSelector(ad.c)
	switch selects := sel != (view.DelayedSelector{}); {
	case selects == ad.c.Args().Present():
		return usagef("give either an ID, or at least one of --filter, --client, --user and --message-id")
	case selects:
		return cancelSelectedDelayed(ctx, ad, sel)
	case ad.c.Bool("dry-run"):
		return usagef("--dry-run does not apply to an ID")
	}
	ad.askFirst(ad.confirm, "Delete delayed message %s without publishing it?", id)
	return ad.changed(nil, ad.api.CancelDelayed(ctx, id), "delayed/"+id+" cancelled")
}

func cancelSelectedDelayed(ctx context.Context, ad *admin, sel view.DelayedSelector) error {
	dryRun, outcome := ad.c.Bool("dry-run"), "that would be cancelled"
	if !dryRun {
		outcome = "cancelled"
		ad.askFirst(ad.insist, "Delete the selected delayed messages?")
	}
	res, err := ad.api.CancelSelectedDelayed(ctx, sel, dryRun)
	if err != nil {
		if res.Count > 0 && !dryRun {
			_, _ = fmt.Fprintf(ad.app.errOut, "at least %d were cancelled; repeat the command for the rest\n", res.Count)
		}
		return err
	}
	raw, err := json.Marshal(res)
	return ad.changed(raw, err, fmt.Sprintf("delayed messages %s: %d", outcome, res.Count))
}

func listDelayed(ctx context.Context, ad *admin) error {
	return messageList[view.DelayedMessage]{
		name:   func(m view.DelayedMessage) string { return "delayed/" + m.ID },
		stored: func(m view.DelayedMessage) view.StoredMessage { return m.StoredMessage },
		columns: []column[view.DelayedMessage]{
			{"ID", false, func(m view.DelayedMessage) string { return m.ID }},
			{"DUE", false, func(m view.DelayedMessage) string { return since(&m.DueAt) }},
			{"PUBLISHED", true, func(m view.DelayedMessage) string { return since(m.PublishedAt) }},
			{"RETAIN", true, func(m view.DelayedMessage) string { return fmt.Sprint(m.Retain) }},
		},
		lastColumns: []column[view.DelayedMessage]{
			{"CLIENT", true, func(m view.DelayedMessage) string { return dash(m.ClientID) }},
			{"USER", true, func(m view.DelayedMessage) string { return dash(m.Username) }},
			{"HELD", true, func(m view.DelayedMessage) string { return fmt.Sprint(m.Held) }},
		},
	}.print(ctx, ad, client.PathDelayed, client.DelayedQuery(delayedSelector(ad.c)))
}
