package main

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
)

func (a *app) checkCommand() *cli.Command {
	return &cli.Command{
		Name: "check", Usage: "check one node's health; exit 0 if it is healthy, 1 if not", ArgsUsage: "[ready|live|startup|disk|clock|peers|majority|NAME|all]", Category: categoryMonitor, Flags: commonFlags(),
		Description: "The checks ready (the default), live and startup match the /readyz, /livez and /startupz\n" +
			"probes. NAME selects one of the checks that /readyz?verbose lists, such as lease (the node\n" +
			"lease). Four checks report problems that a ready node can still have: disk (it is full or\n" +
			"has failed), clock (it differs from most other nodes), peers (a member is unreachable) and\n" +
			"majority (a Raft group of this node has no quorum). The name all runs every check. The\n" +
			"command checks only the node that responds. To check the whole cluster, use flotilla\n" +
			"cluster health.\n\n" +
			"  flotilla check -q          # for container health checks\n" +
			"  flotilla check disk",
		Action: a.call(0, 1, a.check),
	}
}

func (a *app) check(ctx context.Context, ad *admin) error {
	what := ad.c.Args().First()
	probe := "readyz?verbose"
	switch what {
	case "", "ready":
	case "live":
		probe = "livez?verbose"
	case "startup":
		probe = "startupz?verbose"
	default:
		probe = client.One("readyz", what) + "?verbose"
	}
	h, err := ad.api.Health(ctx, probe)
	if err != nil {
		return err
	}
	if ad.format == "json" || ad.format == "yaml" {
		raw, err := json.Marshal(h)
		if err != nil {
			return fmt.Errorf("encode the response: %w", err)
		}
		if err := ad.printRaw(raw); err != nil {
			return err
		}
	} else if !ad.c.Bool("quiet") {
		for _, c := range h.Checks {
			fmt.Fprintf(escaped(a.out), "%-10s %s\n", c.Name, checkWord(c))
			if c.Name == "listeners" && c.OK && c.Detail != "" { // some listeners serve nobody
				warn(a.errOut, "%s", c.Detail)
			}
		}
	}
	if h.Status != "ok" {
		return silent(exitFailed)
	}
	return nil
}

func checkWord(c client.Check) string {
	switch {
	case c.OK:
		return "ok"
	case c.Detail == "":
		return "FAILS"
	}
	return "FAILS: " + c.Detail
}
