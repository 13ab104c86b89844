package main

import (
	"context"
	"fmt"
	"net/url"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
)

func (a *app) delayedCommand() *cli.Command {
	return &cli.Command{
		Name: "delayed", Usage: "list and cancel delayed messages", Category: categoryLook,
		Subcommands: []*cli.Command{{
			Name: "ls", Aliases: []string{"list"}, Usage: "list delayed messages", Flags: messageListFlags(topicFilterFlag()),
			Description: "A client delays a message by publishing it to $delayed/SECONDS/TOPIC.\n" + payloadHelp +
				"  flotilla delayed ls --filter 'valves/#'",
			Action: a.call(0, 0, listDelayed),
		}, {
			Name: "cancel", Usage: "cancel a delayed message", ArgsUsage: "ID", Flags: append(commonFlags(), yesFlag()),
			Description: "flotilla delayed ls shows the ID. If the message has already been published or cancelled,\n" +
				"the command exits with 4.",
			Action: a.call(1, 1, func(ctx context.Context, ad *admin) error {
				id := ad.c.Args().First()
				if err := ad.confirm(fmt.Sprintf("Delete delayed message %s without publishing it?", id)); err != nil {
					return err
				}
				return ad.changed(nil, ad.api.CancelDelayed(ctx, id), "delayed/"+id+" cancelled")
			}),
		}},
	}
}

func listDelayed(ctx context.Context, ad *admin) error {
	q := url.Values{}
	setQuery(ad.c, q, "filter")
	return messageList[view.DelayedMessage]{
		name:   func(m view.DelayedMessage) string { return "delayed/" + m.ID },
		stored: func(m view.DelayedMessage) view.StoredMessage { return m.StoredMessage },
		columns: []column[view.DelayedMessage]{
			{"ID", false, func(m view.DelayedMessage) string { return m.ID }},
			{"DUE", false, func(m view.DelayedMessage) string { return since(&m.DueAt) }},
			{"PUBLISHED", true, func(m view.DelayedMessage) string { return since(m.PublishedAt) }},
			{"RETAIN", true, func(m view.DelayedMessage) string { return fmt.Sprint(m.Retain) }},
		},
	}.print(ctx, ad, client.PathDelayed, q)
}
