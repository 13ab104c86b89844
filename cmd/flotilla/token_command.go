package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
)

func (a *app) tokenCommand() *cli.Command {
	return &cli.Command{
		Name: "token", Usage: "manage join tokens, which authorize new nodes to join",
		Subcommands: []*cli.Command{
			{
				Name: "create", Usage: "create a join token and print its secret, which is shown only once", Flags: append(commonFlags(),
					&cli.StringFlag{Name: "ttl", Value: "1h", Usage: "`TIME`: lifetime of the token; 0 " +
						"means that it never expires"},
					&cli.UintFlag{Name: "uses", Value: 1, Usage: "`N`: number of nodes that may join with the token"},
					&cli.BoolFlag{Name: "command", Usage: "print the whole flotilla join command for a new server"},
					&cli.StringFlag{Name: "pool", Usage: "`NAME`: admit any number of ephemeral gateways of this pool, " +
						"and no other node; the token expires only with --ttl"}),
				Description: "  flotilla cluster token create --command\n\nFor a cluster with an offline CA:\n\n  umask 077\n  flotilla cluster token create --ttl 1h --uses 3 > token\n  flotilla start --join 10.0.0.1:7400 --join-token-file token",
				Action:      a.call(0, 0, a.createToken),
			},
			{
				Name: "generate", Usage: "generate a join token offline, for the initial members of a new cluster",
				Action: action(0, 0, func(*cli.Context) error {
					secret, err := cluster.NewJoinSecret()
					if err != nil {
						return err
					}
					return a.printSecret(secret)
				}),
			},
			listCommand(a, "join tokens, without their secrets", client.PathJoinTokens, listFlags(), nil,
				func(t client.JoinToken) string { return "token/" + t.ID },
				[]column[client.JoinToken]{
					{"TOKEN", false, func(t client.JoinToken) string { return t.ID }},
					{"USES", false, func(t client.JoinToken) string {
						if t.Pool != "" {
							return "pool " + t.Pool
						}
						return fmt.Sprint(t.Uses)
					}},
					{"EXPIRES", false, func(t client.JoinToken) string { return since(t.ExpiresAt) }},
				}),
			{
				Name: "revoke", Usage: "revoke a join token", ArgsUsage: "ID", Flags: commonFlags(),
				Action: a.call(1, 1, func(ctx context.Context, ad *admin) error {
					id := ad.c.Args().First()
					if _, err := ad.api.Raw(ctx, http.MethodDelete, client.One(client.PathJoinTokens, id), nil, nil); err != nil {
						return err
					}
					return ad.said("token/" + id + " revoked")
				}),
			},
		},
	}
}

// wholeSeconds rounds up: to the API 0 is for ever, and half a second must not become that.
func wholeSeconds(ttl time.Duration) int64 { return int64((ttl + time.Second - 1) / time.Second) }

// tokenRequest reads --ttl and --uses.
func tokenRequest(c *cli.Context) (client.NewJoinToken, error) {
	ttl, err := config.ParseDuration(c.String("ttl"))
	if err != nil {
		return client.NewJoinToken{}, usagef("--ttl: %w", err)
	}
	uses := c.Uint("uses")
	if uses < 1 || uses > math.MaxUint32 {
		return client.NewJoinToken{}, usagef("--uses %d: use 1 to 4294967295", uses)
	}
	return client.NewJoinToken{TTLSeconds: wholeSeconds(ttl), Uses: uint32(uses)}, nil
}

// joinLine returns the command that adds a server. A shell would expand the brackets of an IPv6 address.
func joinLine(t client.JoinToken) string {
	if strings.Contains(t.Join, "[") {
		return "flotilla join '" + t.Join + "'"
	}
	return "flotilla join " + t.Join
}

func (a *app) createToken(ctx context.Context, ad *admin) error {
	req, err := tokenRequest(ad.c)
	if err != nil {
		return err
	}
	if ad.c.IsSet("pool") {
		if req.Pool, req.Uses = ad.c.String("pool"), 0; req.Pool == "" || ad.c.IsSet("uses") {
			return usagef("--pool needs the name of a pool, and excludes --uses")
		}
		if !ad.c.IsSet("ttl") {
			req.TTLSeconds = 0
		}
	}
	raw, err := ad.api.Raw(ctx, http.MethodPost, client.PathJoinTokens, nil, req)
	if err != nil {
		return err
	}
	if ad.format == "json" || ad.format == "yaml" {
		return ad.printRaw(raw)
	}
	var t client.JoinToken
	if err := json.Unmarshal(raw, &t); err != nil {
		return fmt.Errorf("decode the response: %w", err)
	}
	if !ad.c.Bool("command") {
		return a.printSecret(t.Token)
	}
	if t.Join == "" {
		_, err := ad.api.Raw(ctx, http.MethodDelete, client.One(client.PathJoinTokens, t.ID), nil, nil)
		return errors.Join(usagef("--command needs a cluster that flotilla init has created, and excludes --pool: "+
			"omit it, and pass the token to flotilla start with --join-token-file"), err)
	}
	return a.printSecret(joinLine(t))
}
