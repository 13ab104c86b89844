package main

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
)

// listCommand is the leaf "ls" of a kind of thing. The footers run after a list that is not watched.
func listCommand[T any](a *app, what, path string, flags []cli.Flag, params func(*cli.Context, url.Values), name func(T) string,
	cols []column[T], footers ...func(*admin, client.List[json.RawMessage]) error,
) *cli.Command {
	return &cli.Command{
		Name: "ls", Usage: "list " + what, Flags: flags,
		Action: a.call(0, 0, func(ctx context.Context, ad *admin) error {
			q := ad.query()
			switch path {
			case client.PathNodes, client.PathGroups, client.PathAlarms, client.PathSettings, client.PathListeners:
				q.Del("consistency") // they are always what the node knows
			}
			if params != nil {
				params(ad.c, q)
			}
			fetch := func(ctx context.Context) (client.List[json.RawMessage], error) {
				return ad.list(ctx, path, q, optionalFields[T]())
			}
			if ad.c.Bool("watch") {
				return watchList(ctx, ad, fetch, name, cols)
			}
			list, err := fetch(ctx)
			if err != nil {
				return err
			}
			err = printList(ad, list, name, cols)
			for _, footer := range footers {
				if err == nil {
					err = footer(ad, list)
				}
			}
			return err
		}),
	}
}

// showCommand is the leaf "show" of a kind of thing.
func (a *app) showCommand(kind, path string) *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "show one " + kind + " in detail", ArgsUsage: "ID", Flags: showFlags(),
		Action: a.call(1, 1, func(ctx context.Context, ad *admin) error { return ad.show(ctx, kind, path, ad.c.Args().First()) }),
	}
}

func (ad *admin) show(ctx context.Context, kind, path, id string) error {
	raw, err := ad.api.Raw(ctx, http.MethodGet, client.One(path, id), ad.query(), nil)
	if err != nil {
		return err
	}
	return printOne(ad, raw, kind+"/"+id)
}

func setQuery(c *cli.Context, q url.Values, names ...string) {
	for _, n := range names {
		if v := c.String(n); v != "" {
			q.Set(n, v)
		}
	}
}
