package main

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
)

func (a *app) listenerCommand() *cli.Command {
	ls := listCommand(a, "the client listeners of all nodes", client.PathListeners, listFlags(selectFlag()), nil,
		func(l client.Listener) string { return "listener/" + l.Node + "/" + l.Name },
		[]column[client.Listener]{
			{"NODE", false, func(l client.Listener) string { return l.Node }},
			{"NAME", false, func(l client.Listener) string { return l.Name }},
			{"ADDR", false, func(l client.Listener) string {
				if l.Protocol == "quic" || l.Protocol == "mqtt-sn" {
					return l.Addr + "/udp"
				}
				return l.Addr
			}},
			{"TLS", false, func(l client.Listener) string { return fmt.Sprint(l.TLS) }},
			{"PROXY", true, func(l client.Listener) string { return l.Proxy }},
			{"WEBSOCKET", true, func(l client.Listener) string { return dash(l.WebSocket) }},
			{"ACCEPTING", false, func(l client.Listener) string {
				if l.Paused {
					return "paused"
				}
				return fmt.Sprint(l.Accepting)
			}},
			{"CONNECTIONS", false, func(l client.Listener) string { return fmt.Sprint(l.Connections) }},
			{"PROTOCOL", true, func(l client.Listener) string { return cmp.Or(l.Protocol, "tcp") }},
		})
	return &cli.Command{
		Name: "listener", Usage: "list, pause and resume client listeners", Category: categoryConfigure,
		Subcommands: []*cli.Command{ls, {
			Name: "pause", Usage: "make a listener refuse new connections", ArgsUsage: "NODE/NAME", Flags: commonFlags(),
			Description: "Existing connections stay open. The listener stays paused until you resume it or the node\n" +
				"restarts. While all of a node's listeners are paused, its /readyz probe fails.\n\n" +
				"  flotilla listener ls\n" +
				"  flotilla listener pause n2/mqtt\n" +
				"  flotilla listener resume n2/mqtt",
			Action: a.call(1, 1, func(ctx context.Context, ad *admin) error { return ad.pauseListener(ctx, "pause", "paused") }),
		}, {
			Name: "resume", Usage: "make a paused listener accept connections again", ArgsUsage: "NODE/NAME", Flags: commonFlags(),
			Action: a.call(1, 1, func(ctx context.Context, ad *admin) error { return ad.pauseListener(ctx, "resume", "resumed") }),
		}},
	}
}

func (ad *admin) pauseListener(ctx context.Context, verb, done string) error {
	arg := ad.c.Args().First()
	node, name, _ := strings.Cut(arg, "/")
	if node == "" || name == "" {
		return usagef("%q: expected NODE/NAME, for example n2/mqtt; flotilla listener ls shows both", arg)
	}
	raw, err := ad.api.Raw(ctx, http.MethodPost, client.One(client.PathListeners, node)+"/"+url.PathEscape(name)+"/"+verb, nil, nil)
	return ad.changed(raw, err, "listener/"+arg+" "+done)
}
