package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
)

func (a *app) groupCommand() *cli.Command {
	ls := listCommand(a, "the Raft groups", client.PathGroups, listFlags(selectFlag()), nil,
		func(g client.Group) string { return fmt.Sprintf("group/%d", g.ID) }, groupColumns())
	return &cli.Command{
		Name: "group", Usage: "inspect, rebalance and split Raft groups (the control group and the shards)", Category: categoryOperate,
		Subcommands: slices.Concat([]*cli.Command{ls, a.showCommand("group", client.PathGroups)}, a.placementCommands(), a.splitCommands()),
	}
}

// placementCommands are the leaves of group that change something.
func (a *app) placementCommands() []*cli.Command {
	return []*cli.Command{
		{
			Name: "transfer", Usage: "transfer the leadership of a Raft group", ArgsUsage: "ID", Flags: append(commonFlags(), &cli.StringFlag{Name: "to", Usage: "`NODE`: new leader; the " +
				"default is the most up-to-date replica"}),
			Action: a.call(1, 1, func(ctx context.Context, ad *admin) error {
				id := ad.c.Args().First()
				if _, err := ad.api.Raw(ctx, http.MethodPost, client.One(client.PathGroups, id)+"/transfer", nil, map[string]string{"to": ad.c.String("to")}); err != nil {
					return err
				}
				return ad.said("group/" + id + " transferred")
			}),
		},
		{
			Name: "rebalance", Usage: "spread replicas evenly across the store nodes", Flags: changeFlags(),
			Description: "The cluster moves replicas automatically, one at a time, when nodes join or leave. This\n" +
				"command prints the remaining moves and tracks them as an operation. If you cancel that\n" +
				"operation, the cluster stops moving replicas until the next rebalance, but still replaces\n" +
				"missing ones.\n\n" +
				"  flotilla group rebalance --dry-run\n" +
				"  flotilla group rebalance --wait\n" +
				"  flotilla operation cancel op-...",
			Action: a.call(0, 0, a.rebalance),
		},
	}
}

func (a *app) rebalance(ctx context.Context, ad *admin) error {
	path := "/api/v1/rebalance"
	if ad.c.Bool("dry-run") {
		path += "?dry_run=true"
	}
	raw, err := ad.api.Raw(ctx, http.MethodPost, path, nil, nil)
	if err != nil {
		return err
	}
	if ad.format == "json" || ad.format == "yaml" {
		return ad.printRaw(raw)
	}
	var op client.Operation
	if err := json.Unmarshal(raw, &op); err != nil {
		return fmt.Errorf("decode the response: %w", err)
	}
	fmt.Fprintln(escaped(a.out), op.Progress)
	for _, step := range op.Warnings {
		fmt.Fprintf(escaped(a.out), "  %s\n", step)
	}
	if op.ID == "" || ad.c.Bool("dry-run") {
		return nil
	}
	op.Warnings = nil // printed above, as steps
	return ad.operation(ctx, op, nil, "replicas are spread evenly", "replicas are being rebalanced")
}

func groupColumns() []column[client.Group] {
	return append([]column[client.Group]{
		{"GROUP", false, func(g client.Group) string { return fmt.Sprint(g.ID) }},
		{"KIND", false, func(g client.Group) string { return g.Kind }},
		{"LEADER", false, func(g client.Group) string { return orDash(g.Leader) }},
		{"REPLICAS", false, func(g client.Group) string { return strings.Join(g.Replicas, ",") }},
		{"TERM", false, func(g client.Group) string { return fmt.Sprint(g.Term) }},
		{"APPLIED", false, func(g client.Group) string { return fmt.Sprint(g.AppliedIndex) }},
		{"COMMIT", true, func(g client.Group) string { return fmt.Sprint(g.CommitIndex) }},
		{"SNAPSHOT", true, func(g client.Group) string { return fmt.Sprint(g.Snapshot) }},
		{"LOG", true, func(g client.Group) string { return config.Size(g.LogBytes &^ 1023).String() }},
		{"DIGEST", true, func(g client.Group) string { return dash(g.Digest) }},
	}, shardColumns()...)
}
