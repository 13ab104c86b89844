package main

import (
	"fmt"
	"net/url"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
)

func (a *app) subscriptionCommand() *cli.Command {
	flags := listFlags(
		&cli.StringFlag{Name: "client", Usage: "`ID`: list only the subscriptions of this client ID"},
		&cli.StringFlag{Name: "filter", Usage: "`FILTER`: list only subscriptions with exactly this topic filter"},
		&cli.StringFlag{Name: "match", Usage: "`TOPIC`: list only subscriptions that match this topic"},
	)
	params := func(c *cli.Context, q url.Values) { setQuery(c, q, "client", "filter", "match") }
	ls := listCommand(a, "subscriptions", client.PathSubscriptions, flags, params,
		func(s client.Subscription) string { return "subscription/" + s.ClientID + "/" + s.Filter },
		[]column[client.Subscription]{
			{"CLIENT", false, func(s client.Subscription) string { return s.ClientID }},
			{"FILTER", false, func(s client.Subscription) string { return s.Filter }},
			{"QOS", false, func(s client.Subscription) string { return fmt.Sprint(s.QoS) }},
			{"SHARE", false, func(s client.Subscription) string { return dash(s.Share) }},
			{"OPTIONS", true, func(s client.Subscription) string { return dash(s.Options) }},
			{"SUSPENDED", true, func(s client.Subscription) string { return since(s.SuspendedAt) }},
		})
	ls.Description = "SHARE is the name of a shared subscription. With -o wide, OPTIONS shows the MQTT 5\n" +
		"subscription options: nl (No Local), rap (Retain As Published) and rh (Retain Handling).\n\n" +
		"  flotilla subscription ls --match plant/7/temperature"
	return &cli.Command{
		Name: "subscription", Usage: "list, add and remove the subscriptions of sessions", Category: categoryLook,
		Subcommands: []*cli.Command{ls, a.subscriptionAdd(), a.subscriptionRemove()},
	}
}
