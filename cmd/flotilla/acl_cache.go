package main

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
)

func (a *app) aclClearCache() *cli.Command {
	return &cli.Command{
		Name: "clear-cache", Usage: "clear the cached answers of the HTTP authorizer on all nodes",
		Flags: append(commonFlags(),
			&cli.StringFlag{Name: "user", Usage: "`NAME`: clear only the answers for this user"},
			&cli.StringFlag{Name: "client", Usage: "`ID`: clear only the answers for this client ID"}),
		Description: "The nodes also recheck the subscriptions and wills of connected clients. The command applies\n" +
			"to one tenant, and fails if a running node does not confirm or a will gets no new answer.\n\n" +
			"  flotilla acl clear-cache --user ann",
		Action: a.call(0, 0, func(ctx context.Context, ad *admin) error {
			q := url.Values{}
			setQuery(ad.c, q, "user", "client")
			var out view.ClearedAnswers
			raw, err := ad.exchange(ctx, http.MethodDelete, client.PathAuthorizerCache, q, nil, &out)
			if err == nil && len(out.Nodes) == 0 {
				return failf(exitFailed, "no running node has an authorizer for this tenant: see auth.authorizer")
			}
			return ad.changed(raw, err, fmt.Sprintf("answers cleared: %d, on %s", out.Answers, strings.Join(out.Nodes, ", ")))
		}),
	}
}
