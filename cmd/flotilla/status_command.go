package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
)

func (a *app) statusCommand() *cli.Command {
	return &cli.Command{
		Name: "status", Usage: "show the cluster's health, nodes and Raft groups", Category: categoryMonitor,
		Flags: append(commonFlags(),
			&cli.BoolFlag{Name: "watch", Aliases: []string{"w"}, Usage: "keep refreshing, and also show " +
				"message rates, alarms and running operations"},
			&cli.StringFlag{Name: "interval", Value: "1s", Usage: "`TIME`: refresh interval for --watch"}),
		Description: "Any node can respond, even without a quorum. The command exits with 0 whenever it prints a\n" +
			"status, healthy or not. In scripts, use flotilla cluster health.\n\n" +
			"In ROLES, a gateway node accepts MQTT clients, and a store node holds replicas. CONTACT is\n" +
			"the time since the leader of the control group last heard from the node. Each GROUP is a\n" +
			"Raft group: the control group stores cluster metadata, and the shards store sessions and\n" +
			"messages.\n\n" +
			"  flotilla status\n" +
			"  flotilla status -w\n" +
			"  flotilla status -e http://10.0.0.2:8080,http://10.0.0.3:8080 -o json",
		Action: a.call(0, 0, a.status),
	}
}

func (a *app) status(ctx context.Context, ad *admin) error {
	if ad.c.Bool("watch") {
		return a.watchStatus(ctx, ad)
	}
	raw, err := ad.api.Raw(ctx, http.MethodGet, client.PathStatus, nil, nil)
	if err != nil {
		return err
	}
	if ad.format == "json" || ad.format == "yaml" {
		return ad.printRaw(raw)
	}
	var st client.Status
	if err := json.Unmarshal(raw, &st); err != nil {
		return fmt.Errorf("decode the response: %w", err)
	}
	if ad.format == "name" {
		_, err := fmt.Fprintf(a.out, "cluster/%s\n", st.ClusterID)
		return err
	}
	fmt.Fprintf(a.out, "cluster %s: %s\n", dash(st.ClusterID), healthWord(st))
	printFindings(a.out, st)
	fmt.Fprintln(a.out)
	if err := printTable(ad, st.Nodes, nodeColumns()); err != nil {
		return err
	}
	fmt.Fprintln(a.out)
	return printTable(ad, st.Groups, groupColumns())
}

// printFindings prints the lines below the headline of a status.
func printFindings(out io.Writer, st client.Status) {
	for _, r := range st.Reasons {
		fmt.Fprintf(escaped(out), "  %s\n", r)
	}
	if t := st.ZoneTolerance; t != nil {
		fmt.Fprintf(escaped(out), "  %s\n", t.Summary)
	}
	for _, h := range st.Hints {
		fmt.Fprintf(escaped(out), "  hint: %s\n", h)
	}
	for _, o := range st.Open {
		fmt.Fprintf(escaped(out), "  open: %s\n", o)
	}
}

func healthWord(st client.Status) string {
	if st.Healthy {
		return "healthy"
	}
	return "NOT healthy"
}
