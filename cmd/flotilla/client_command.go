package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
)

func (a *app) clientCommand() *cli.Command {
	ls := listCommand(a, "the clients connected to any node", client.PathClients, listFlags(conditionFlag()), nil,
		func(c client.ClientInfo) string { return "client/" + c.ClientID },
		[]column[client.ClientInfo]{
			{"CLIENT", false, func(c client.ClientInfo) string { return c.ClientID }},
			{"NODE", false, func(c client.ClientInfo) string { return c.Node }},
			{"USER", true, func(c client.ClientInfo) string { return dash(c.Username) }},
			{"PEER", false, func(c client.ClientInfo) string { return c.Peer }},
			{"TRANSPORT", true, func(c client.ClientInfo) string { return c.Transport }},
			{"MQTT", false, func(c client.ClientInfo) string { return cmp.Or(c.MQTTVersion, "Kafka") }},
			{"CLEAN", true, func(c client.ClientInfo) string { return fmt.Sprint(c.CleanStart) }},
			{"KEEPALIVE", true, func(c client.ClientInfo) string { return fmt.Sprintf("%ds", c.KeepaliveS) }},
			{"CONNECTED", false, func(c client.ClientInfo) string { return since(&c.ConnectedAt) }},
			{"STATE", true, func(c client.ClientInfo) string { return dash(c.State) }},
			{"IN", true, func(c client.ClientInfo) string { return ifMeasured(c, fmt.Sprint(c.MessagesIn)) }},
			{"OUT", true, func(c client.ClientInfo) string { return ifMeasured(c, fmt.Sprint(c.MessagesOut)) }},
			{"IN/S", true, func(c client.ClientInfo) string { return ifMeasured(c, rateCell(c.MessagesInRate)) }},
			{"OUT/S", true, func(c client.ClientInfo) string { return ifMeasured(c, rateCell(c.MessagesOutRate)) }},
			{"DROPPED", true, func(c client.ClientInfo) string { return fmt.Sprint(c.Dropped) }},
			{"DENIED", true, func(c client.ClientInfo) string { return ifMeasured(c, fmt.Sprint(c.Denied)) }},
			{"UNACKED", true, unackedCell},
		})
	ls.Description = "With -o wide, STATE is slow if a message has been unacknowledged for mqtt.slow_after. IN and OUT\n" +
		"count the messages from and to the client, and UNACKED is the age of its oldest unacknowledged one.\n\n" +
		"  flotilla client ls --limit 0\n  flotilla client ls --filter node=n2\n" +
		"  flotilla client ls --filter 'dropped>0' --sort -dropped -o wide"
	return &cli.Command{
		Name: "client", Usage: "list, inspect and disconnect clients", Category: categoryLook,
		Subcommands: []*cli.Command{ls, a.showCommand("client", client.PathClients), a.kickCommand(), a.clientRebalanceCommand()},
	}
}

func (a *app) kickCommand() *cli.Command {
	return &cli.Command{
		Name: "kick", Usage: "disconnect a client, or all clients that match a filter", ArgsUsage: "ID",
		Flags: append(commonFlags(),
			&cli.StringFlag{Name: "reason-code", Value: "0x98", Usage: "`CODE`: reason code in the " +
				"DISCONNECT packet for MQTT 5 clients"},
			&cli.StringSliceFlag{Name: "filter", Usage: "`FIELD=VALUE`: disconnect all clients whose JSON " +
				"field has this value; may be repeated"},
			&cli.StringFlag{Name: "rate", Value: "100/s", Usage: "`RATE`: with --filter, clients to disconnect per second"},
			&cli.BoolFlag{Name: "dry-run", Usage: "with --filter, count the matching clients without " +
				"disconnecting them"},
			yesFlag(),
			&cli.BoolFlag{Name: "wait", Usage: "with --filter, wait for the operation to finish"},
			&cli.StringFlag{Name: "wait-timeout", Value: "30m", Usage: "`TIME`: how long to wait; the " +
				"operation continues after a timeout"}),
		Description: "The broker keeps the client's session and publishes its will message. Most clients reconnect\n" +
			"immediately; use flotilla ban add to keep one out.\n\n" +
			"With --filter, the node that receives the request runs an operation that you can cancel. The\n" +
			"operation stops if that node stops, and ignores clients that connect after it started.\n\n" +
			"  flotilla client kick dev-7\n" +
			"  flotilla client kick dev-7 --reason-code 0x9c\n" +
			"  flotilla client kick --filter node=n2 --filter transport=ws --rate 50/s --wait",
		Action: a.call(0, 1, func(ctx context.Context, ad *admin) error {
			if done, err := ad.kickMany(ctx); done {
				return err
			}
			code, err := strconv.ParseUint(ad.c.String("reason-code"), 0, 8)
			if err != nil || code < 0x80 || code > 0xa2 {
				return usagef("--reason-code %s: expected a DISCONNECT reason code from 0x80 to 0xa2", ad.c.String("reason-code"))
			}
			id := ad.c.Args().First()
			q := url.Values{"reason_code": {strconv.FormatUint(code, 10)}}
			raw, err := ad.api.Raw(ctx, http.MethodDelete, client.One(client.PathClients, id), q, nil)
			return ad.changed(raw, err, "client/"+id+" kicked")
		}),
	}
}

// kickMany disconnects all clients that --filter selects. done is false if the command
// names one client.
func (ad *admin) kickMany(ctx context.Context) (done bool, err error) {
	filters := ad.c.StringSlice("filter")
	switch {
	case len(filters) == 0 && ad.c.NArg() == 1:
		for _, only := range []string{"rate", "dry-run", "wait"} {
			if ad.c.IsSet(only) {
				return true, usagef("--%s requires --filter", only)
			}
		}
		return false, nil
	case len(filters) == 0:
		return true, &codedError{code: exitUsage, err: fmt.Errorf("%s needs a client ID, or --filter", ad.c.Command.HelpName), usage: ad.c.Command.HelpName}
	case ad.c.NArg() > 0:
		return true, usagef("pass either a client ID or --filter, not both")
	}
	req := client.KickClients{Filter: map[string]string{}}
	for _, f := range filters {
		k, v, ok := strings.Cut(f, "=")
		if !ok || k == "" {
			return true, usagef("--filter %q: expected FIELD=VALUE", f)
		}
		if _, twice := req.Filter[k]; twice {
			return true, usagef("--filter %s is given twice, but a client has only one %s", k, k)
		}
		req.Filter[k] = v
	}
	var rate config.Rate
	if err := rate.UnmarshalText([]byte(ad.c.String("rate"))); err != nil || rate <= 0 {
		return true, usagef("--rate %s: expected a rate such as 100/s", ad.c.String("rate"))
	}
	req.Rate = float64(rate)
	code, err := strconv.ParseUint(ad.c.String("reason-code"), 0, 8)
	if err != nil || code < 0x80 || code > 0xa2 {
		return true, usagef("--reason-code %s: expected a DISCONNECT reason code from 0x80 to 0xa2", ad.c.String("reason-code"))
	}
	req.ReasonCode = int(code)
	return true, ad.kickAll(ctx, req)
}

func (ad *admin) kickAll(ctx context.Context, req client.KickClients) error {
	q := url.Values{}
	what := strings.Join(ad.c.StringSlice("filter"), ", ")
	if ad.c.Bool("dry-run") {
		q.Set("dry_run", "true")
	} else {
		ad.askFirst(ad.confirm, "Disconnect all clients with %s?", what)
	}
	raw, err := ad.api.Raw(ctx, http.MethodPost, client.PathKick, q, req)
	if err != nil {
		return err
	}
	var op client.Operation
	if err := json.Unmarshal(raw, &op); err != nil {
		return fmt.Errorf("decode the response: %w", err)
	}
	if ad.c.Bool("dry-run") {
		return ad.changed(raw, nil, op.Progress+"; nothing was changed")
	}
	if err := ad.operation(ctx, op, nil, "clients with "+what+" kicked", "clients with "+what+" are being kicked"); err != nil {
		return err
	}
	return nil
}
