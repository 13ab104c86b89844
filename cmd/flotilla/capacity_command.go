package main

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
)

const capacityHelp = `The first table compares the numbers of gateway nodes, store nodes and shards with what
the load of the last minute needs. Run the command at peak load before you remove nodes.
The other tables show how much of its limits each node uses, and how busy each shard is.

  flotilla cluster capacity
  flotilla cluster capacity -o json`

func (a *app) capacityCommand() *cli.Command {
	return &cli.Command{
		Name: "capacity", Usage: "show the load, and the advised numbers of nodes and shards", Description: capacityHelp,
		Flags: commonFlags(), Action: a.call(0, 0, a.capacity),
	}
}

func (a *app) capacity(ctx context.Context, ad *admin) error {
	if ad.format == "name" {
		return usagef("cluster capacity has no output format name: use table, wide, json or yaml")
	}
	var c view.Capacity
	raw, err := ad.exchange(ctx, http.MethodGet, client.PathCapacity, nil, nil, &c)
	if err != nil {
		return err
	}
	if ad.structured() {
		return ad.printRaw(raw)
	}
	for i, rows := range [][][]string{adviceRows(&c), nodeLoadRows(c.NodeLoads), shardLoadRows(c.ShardLoads)} {
		if i > 0 {
			if _, err := fmt.Fprintln(a.out); err != nil {
				return err
			}
		}
		if err := writeRows(a.out, rows); err != nil {
			return err
		}
	}
	for _, s := range c.ShardLoads {
		if s.Advice != "" {
			warn(a.errOut, "%s", printable(s.Advice))
		}
	}
	if len(c.Missing) > 0 {
		warn(a.errOut, "no load signals from %s: a node that is down reports none",
			strings.Join(c.Missing, ", "))
	}
	return nil
}

func adviceRows(c *view.Capacity) [][]string {
	row := func(kind string, a view.CapacityAdvice) []string {
		return []string{kind, strconv.Itoa(a.Current), strconv.Itoa(a.Advised), loadPercent(a.Utilization), loadPercent(&a.Target), a.Reason}
	}
	return [][]string{
		{"KIND", "CURRENT", "ADVISED", "LOAD", "TARGET", "ADVICE"},
		row("gateways", c.Gateways), row("stores", c.Stores), row("shards", c.Shards),
	}
}

func nodeLoadRows(nodes []view.NodeLoad) [][]string {
	used := func(r view.Resource) string {
		if r.Limit <= 0 {
			return "-"
		}
		return loadPercent(new(r.Ratio()))
	}
	rows := [][]string{{"NODE", "GATEWAY", "STORE", "CPU", "MEMORY", "CONNECTIONS", "DISK"}}
	for _, n := range nodes {
		rows = append(rows, []string{
			n.Node, loadPercent(n.GatewayUtilization), loadPercent(n.StoreUtilization),
			used(n.CPU), used(n.Memory), used(n.Connections), used(n.Disk),
		})
	}
	return rows
}

func shardLoadRows(shards []view.ShardLoad) [][]string {
	rows := [][]string{{"SHARD", "LEADER", "SESSIONS", "BUSY", "HOT SLOT"}}
	for _, s := range shards {
		hot := "-"
		if h := s.HotSlot; h != nil {
			hot = fmt.Sprintf("%d: %s, %s %.60s", h.Slot, loadPercent(&h.Share), h.Kind, h.Key)
		}
		rows = append(rows, []string{fmt.Sprint(s.ID), s.Leader, strconv.Itoa(s.Sessions), loadPercent(&s.BusyRatio), hot})
	}
	return rows
}

func loadPercent(ratio *float64) string {
	if ratio == nil {
		return "-"
	}
	return fmt.Sprintf("%.0f%%", *ratio*100)
}
