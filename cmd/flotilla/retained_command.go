package main

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
)

func (a *app) retainedCommand() *cli.Command {
	flags := listFlags(&cli.StringFlag{Name: "filter", Usage: "`FILTER`: list only topics that match this topic filter"},
		&cli.StringFlag{Name: "text", Aliases: []string{"search"}, Usage: "`TEXT`: list only topics that contain this text, in upper or lower case"})
	params := func(c *cli.Context, q url.Values) { setQuery(c, q, "filter", "text") }
	ls := listCommand(a, "retained messages, without their payloads", client.PathRetained, flags, params,
		func(r client.Retained) string { return "retained/" + r.Topic },
		[]column[client.Retained]{
			{"TOPIC", false, func(r client.Retained) string { return r.Topic }},
			{"QOS", false, func(r client.Retained) string { return fmt.Sprint(r.QoS) }},
			{"BYTES", false, func(r client.Retained) string { return fmt.Sprint(r.PayloadBytes) }},
			{"STORED", false, func(r client.Retained) string { return since(r.StoredAt) }},
			{"EXPIRES", true, func(r client.Retained) string { return since(r.ExpiresAt) }},
		})
	ls.Description = "  flotilla retained ls --filter 'plant/#'\n  flotilla retained ls --text rgb"
	return &cli.Command{
		Name: "retained", Usage: "list, read and delete retained messages", Category: categoryLook, Subcommands: append([]*cli.Command{ls}, a.retainedChanges()...),
	}
}

func (a *app) retainedChanges() []*cli.Command {
	return []*cli.Command{
		{
			Name: "get", Usage: "print the payload of a retained message", ArgsUsage: "TOPIC", Flags: showFlags(),
			Description: "The command writes the raw payload without a trailing newline. With -o json, it prints the\n" +
				"metadata and the payload in base64.\n\n" +
				"  flotilla retained get plant/7/config > config.json",
			Action: a.call(1, 1, a.retainedGet),
		},
		{
			Name: "rm", Usage: "delete the retained messages that match a filter", ArgsUsage: "FILTER",
			Flags: append(commonFlags(), &cli.BoolFlag{Name: "dry-run", Usage: "list the messages that would " +
				"be deleted, without deleting them"}, yesFlag()),
			Description: "Subscribers receive an empty message for each deleted topic, just as when a client clears a\n" +
				"retained message.\n\n" +
				"  flotilla retained rm 'plant/7/#' --dry-run\n" +
				"  flotilla retained rm plant/7/config",
			Action: a.call(1, 1, a.retainedRemove),
		},
	}
}

func (a *app) retainedGet(ctx context.Context, ad *admin) error {
	topic := ad.c.Args().First()
	raw, err := ad.api.Raw(ctx, http.MethodGet, client.One(client.PathRetained, topic), ad.query(), nil)
	if err != nil {
		return err
	}
	if ad.format == "json" || ad.format == "yaml" || ad.format == "name" {
		return printOne(ad, raw, "retained/"+topic)
	}
	var m client.RetainedMessage
	if err := json.Unmarshal(raw, &m); err != nil {
		return fmt.Errorf("decode the response: %w", err)
	}
	payload, err := base64.StdEncoding.DecodeString(m.PayloadBase64)
	if err != nil {
		return fmt.Errorf("decode the response: %w", err)
	}
	_, err = payloadWriter(a.out).Write(payload)
	return err
}

func (a *app) retainedRemove(ctx context.Context, ad *admin) error {
	filter := ad.c.Args().First()
	q := url.Values{"filter": {filter}}
	if ad.c.Bool("dry-run") {
		q.Set("dry_run", "true")
	} else if strings.ContainsAny(filter, "+#") {
		ad.askFirst(ad.confirm, "Delete all retained messages that match %s?", filter)
	}
	q.Set("partial", "true")
	d := client.Deleted{Topics: []string{}, More: true}
	for d.More {
		raw, err := ad.api.Raw(ctx, http.MethodDelete, client.PathRetained, q, nil)
		var refused *client.Problem
		if errors.As(err, &refused) && refused.Status == http.StatusUnprocessableEntity && q.Has("partial") {
			q.Del("partial") // a node of the first release knows no such parameter; a wrong filter is refused again
			continue
		}
		if err != nil {
			return err
		}
		var part client.Deleted
		if err := json.Unmarshal(raw, &part); err != nil {
			return fmt.Errorf("decode the response: %w", err)
		}
		d.DryRun, d.More, d.Count = part.DryRun, part.More, d.Count+part.Count
		d.Topics = append(d.Topics, part.Topics[:min(len(part.Topics), max(0, 1000-len(d.Topics)))]...)
		if d.More && !ad.c.Bool("quiet") {
			fmt.Fprintf(a.errOut, "%d removed so far\n", d.Count)
		}
	}
	if ad.format == "json" || ad.format == "yaml" {
		raw, err := json.Marshal(d)
		return ad.changed(raw, err, "")
	}
	word := "removed"
	if d.DryRun {
		word = "would be removed"
	}
	for _, t := range d.Topics {
		if err := ad.said("retained/" + printable(t) + " " + word); err != nil {
			return err
		}
	}
	if more := d.Count - len(d.Topics); more > 0 {
		return ad.said(fmt.Sprintf("and %d more", more))
	}
	if d.Count == 0 {
		return failf(exitNotFound, "no retained message matches %s", filter)
	}
	return nil
}
