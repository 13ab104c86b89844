package main

import (
	"context"
	"net/http"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
)

// snCommand manages what the cluster stores for MQTT-SN.
func (a *app) snCommand() *cli.Command {
	ls := listCommand(a, "predefined topics", client.PathPredefinedTopics, listFlags(selectFlag()), nil,
		func(t view.PredefinedTopic) string { return "topic/" + strconv.Itoa(t.ID) }, []column[view.PredefinedTopic]{
			{"ID", false, func(t view.PredefinedTopic) string { return strconv.Itoa(t.ID) }},
			{"TOPIC", false, func(t view.PredefinedTopic) string { return t.Topic }},
		})
	ls.Description = "  flotilla sn topic ls --tenant acme"
	set := &cli.Command{
		Name: "set", Usage: "add or replace a predefined topic", ArgsUsage: "ID TOPIC", Flags: rolloutFlags(),
		Description: "ID is from 1 to 65534. TOPIC has no wildcards. One of its levels may be ${clientid}, which\n" +
			"the broker replaces with each client's ID.\n\n" +
			"  flotilla sn topic set 1 'meters/${clientid}/reading'",
		Action: a.call(2, 2, func(ctx context.Context, ad *admin) error {
			id, err := topicIDArgument(ad.c.Args().First())
			if err != nil {
				return err
			}
			want := view.PredefinedTopic{ID: id, Topic: ad.c.Args().Get(1)}
			return ad.rollOut(ctx, http.MethodPost, client.PathPredefinedTopics, want, "topic/"+strconv.Itoa(id)+" set")
		}),
	}
	rm := &cli.Command{
		Name: "rm", Usage: "remove a predefined topic", ArgsUsage: "ID", Flags: rolloutFlags(),
		Description: "Subscriptions that were made with the ID stay.\n\n  flotilla sn topic rm 1",
		Action: a.call(1, 1, func(ctx context.Context, ad *admin) error {
			id, err := topicIDArgument(ad.c.Args().First())
			if err != nil {
				return err
			}
			name := strconv.Itoa(id)
			return ad.rollOut(ctx, http.MethodDelete, client.One(client.PathPredefinedTopics, name), nil,
				"topic/"+name+" removed")
		}),
	}
	return &cli.Command{
		Name: "sn", Usage: "manage predefined MQTT-SN topics", Category: categoryConfigure,
		Subcommands: []*cli.Command{{
			Name: "topic", Usage: "manage the topic IDs that MQTT-SN clients use without registering them",
			Subcommands: []*cli.Command{ls, set, rm},
		}},
	}
}

func topicIDArgument(text string) (int, error) {
	id, err := strconv.Atoi(text)
	if err != nil || id < 1 || id > 65534 {
		return 0, usagef("the topic ID %.40q is not a number from 1 to 65534", text)
	}
	return id, nil
}
