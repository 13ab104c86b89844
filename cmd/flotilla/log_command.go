package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
)

func (a *app) logCommand() *cli.Command {
	return &cli.Command{
		Name: "log", Usage: "show and change log levels at runtime", Category: categoryMonitor,
		Subcommands: []*cli.Command{{
			Name: "level", Usage: "show log levels, or change them until the node restarts", ArgsUsage: "[NAME=LEVEL]...",
			Flags: append(commonFlags(), &cli.StringFlag{Name: "node", Usage: "`ID`: apply only to this node instead of all nodes"}, &cli.BoolFlag{Name: "no-headers", Usage: "omit the header row"}),
			Description: "NAME is a logger, such as api, raftfsm, session or transport. The name root sets the level\n" +
				"of all loggers that have none of their own. An empty LEVEL resets a logger's level.\n\n" +
				"  flotilla log level\n" +
				"  flotilla log level session=debug --node n2\n" +
				"  flotilla log level session= root=warn",
			Action: a.call(0, 100, a.logLevel),
		}},
	}
}

func (a *app) logLevel(ctx context.Context, ad *admin) error {
	q := url.Values{}
	setQuery(ad.c, q, "node")
	if ad.c.NArg() == 0 {
		list, err := ad.api.All(ctx, client.PathLoggers, q, 0)
		if err != nil {
			return err
		}
		return printList(ad, list, loggerName, loggerColumns())
	}
	for _, arg := range ad.c.Args().Slice() {
		if name, _, ok := strings.Cut(arg, "="); !ok || name == "" {
			return usagef("%q: expected NAME=LEVEL, for example session=debug", arg)
		}
	}
	for _, arg := range ad.c.Args().Slice() {
		name, level, _ := strings.Cut(arg, "=")
		raw, err := ad.api.Raw(ctx, http.MethodPut, client.One(client.PathLoggers, name), q, client.LoggerLevel{Level: level})
		if err != nil || ad.format == "json" || ad.format == "yaml" {
			if err := ad.changed(raw, err, ""); err != nil {
				return err
			}
			continue
		}
		var list client.List[client.Logger]
		if err := json.Unmarshal(raw, &list); err != nil {
			return fmt.Errorf("decode the response: %w", err)
		}
		for _, l := range list.Items {
			if err := ad.said(loggerName(l) + " logs " + l.Level); err != nil {
				return err
			}
		}
	}
	return nil
}

func loggerName(l client.Logger) string {
	if l.Name == "" {
		return "logger/" + l.Node + "/root"
	}
	return "logger/" + l.Node + "/" + l.Name
}

func loggerColumns() []column[client.Logger] {
	return []column[client.Logger]{
		{"NODE", false, func(l client.Logger) string { return l.Node }},
		{"LOGGER", false, func(l client.Logger) string {
			if l.Name == "" {
				return "root"
			}
			return l.Name
		}},
		{"LEVEL", false, func(l client.Logger) string { return l.Level }},
	}
}
