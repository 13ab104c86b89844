package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
)

// addTenantFlags gives --tenant to the commands that are about one tenant.
func addTenantFlags(root []*cli.Command) {
	const subjects = "user acl ban client command top session subscription share stream backfill delayed retained apikey events history explain trace"
	parents := []*cli.Command{find(find(root, "sn").Subcommands, "topic")}
	for name := range strings.FieldsSeq(subjects) {
		parents = append(parents, find(root, name))
	}
	for _, subject := range parents {
		for _, c := range append([]*cli.Command{subject}, subject.Subcommands...) {
			if _, callsAPI := takesValue(c.Flags, "endpoint"); callsAPI && c.Name != "rebalance" {
				c.Flags = append(slices.Clip(c.Flags), &cli.StringFlag{
					Name: "tenant", Usage: "`NAME`: tenant; the default is the API key's tenant, or else " +
						"the tenant named default",
				})
			}
		}
	}
}

const tenantKeysHelp = `The quota keys limit the tenant as a whole. 0 means no limit.

  quota.connections=N   quota.sessions=N     quota.subscriptions=N    quota.users=N
  quota.messages=N/s    quota.bytes=SIZE/s   quota.inbox_bytes=SIZE   quota.retained_bytes=SIZE

quota.inbox_bytes covers queues, streams, delayed messages and receipts. The client keys
limit each client of the tenant.

  client.messages=N/s   client.bytes=SIZE/s  client.packet_size=SIZE  client.logins=N/min

hosts=NAME[,NAME...] sets the TLS server names (SNI) that select the tenant. With
metrics=false, the tenant gets no label of its own in the metrics.

route_key_levels=N partitions the tenant's routes by the first N levels of each topic
filter, so that no node has to hold all of them. 0, the default, turns this off.

`

func (a *app) tenantCommand() *cli.Command {
	show := a.showCommand("tenant", client.PathTenants)
	show.ArgsUsage = "NAME"
	suspend := func(name, usage, done string, on bool) *cli.Command {
		return &cli.Command{
			Name: name, Usage: usage, ArgsUsage: "NAME", Flags: rolloutFlags(yesFlag()),
			Description: "  flotilla tenant " + name + " acme",
			Action: a.call(1, 1, func(ctx context.Context, ad *admin) error {
				return ad.changeTenant(ctx, http.MethodPatch, view.TenantChange{Suspended: &on}, done)
			}),
		}
	}
	return &cli.Command{
		Name: "tenant", Usage: "manage tenants (isolated groups of clients) and their quotas", Category: categoryAccess,
		Subcommands: []*cli.Command{
			a.tenantList(), show,
			{
				Name: "add", Usage: "create a tenant", ArgsUsage: "NAME [KEY=VALUE...]", Flags: rolloutFlags(),
				Description: tenantKeysHelp + "  flotilla tenant add acme quota.connections=10000",
				Action: a.call(1, math.MaxInt, func(ctx context.Context, ad *admin) (err error) {
					want := view.NewTenant{Name: ad.c.Args().First()}
					if want.TenantChange, err = tenantChange(ad.c.Args().Tail()); err != nil {
						return err
					}
					return ad.changeTenant(ctx, http.MethodPost, want, "added")
				}),
			},
			{
				Name: "set", Usage: "change a tenant's quotas, limits, host names or route key", ArgsUsage: "NAME KEY=VALUE...", Flags: rolloutFlags(yesFlag()),
				Description: tenantKeysHelp + "  flotilla tenant set acme client.messages=50/s quota.inbox_bytes=1GiB",
				Action: a.call(2, math.MaxInt, func(ctx context.Context, ad *admin) error {
					change, err := tenantChange(ad.c.Args().Tail())
					if err != nil {
						return err
					}
					return ad.changeTenant(ctx, http.MethodPatch, change, "changed")
				}),
			},
			suspend("suspend", "disconnect a tenant's clients and refuse new connections, keeping its data", "suspended", true),
			suspend("resume", "let a suspended tenant's clients connect again", "resumed", false),
			{
				Name: "rm", Usage: "delete a tenant and all of its data", ArgsUsage: "NAME", Flags: rolloutFlags(yesFlag()),
				Description: "You can recover a deleted tenant only from a backup.\n\n" +
					"  flotilla tenant rm acme",
				Action: a.call(1, 1, func(ctx context.Context, ad *admin) error {
					ad.askFirst(ad.insist, "Remove tenant %s with its users, sessions and messages? Only a backup can restore them.", ad.c.Args().First())
					return ad.changeTenant(ctx, http.MethodDelete, nil, "removed")
				}),
			},
		},
	}
}

func (a *app) tenantList() *cli.Command {
	used := func(name string, wide bool, figure func(*view.TenantUsage) uint64) column[view.Tenant] {
		return column[view.Tenant]{strings.ToUpper(name), wide, func(t view.Tenant) string {
			n := figure(cmp.Or(t.Usage, &view.TenantUsage{}))
			if limit := t.Limits["quota."+name]; limit > 0 {
				return fmt.Sprintf("%d/%d", n, limit)
			}
			return fmt.Sprint(n)
		}}
	}
	ls := listCommand(a, "tenants and their quota usage", client.PathTenants, listFlags(selectFlag()),
		nil, func(t view.Tenant) string { return "tenant/" + t.Name }, []column[view.Tenant]{
			{"NAME", false, func(t view.Tenant) string { return t.Name }},
			{"STATE", false, func(t view.Tenant) string { return t.State }},
			used("connections", false, func(u *view.TenantUsage) uint64 { return u.Connections }),
			used("sessions", false, func(u *view.TenantUsage) uint64 { return u.Sessions }),
			used("subscriptions", false, func(u *view.TenantUsage) uint64 { return u.Subscriptions }),
			used("inbox_bytes", false, func(u *view.TenantUsage) uint64 { return u.InboxBytes }),
			used("retained_bytes", true, func(u *view.TenantUsage) uint64 { return u.RetainedBytes }),
			{"HOSTS", true, func(t view.Tenant) string { return dash(strings.Join(t.Hosts, ",")) }},
			{"ROUTE_KEY_LEVELS", true, func(t view.Tenant) string { return fmt.Sprint(t.RouteKeyLevels) }},
		})
	ls.Description = "  flotilla tenant ls -o wide"
	return ls
}

// tenantChange reads KEY=VALUE. The cluster checks the names of limits.
func tenantChange(args []string) (c view.TenantChange, err error) {
	c.Limits = map[string]uint64{}
	for _, arg := range args {
		switch key, value, ok := strings.Cut(arg, "="); {
		case !ok:
			err = errors.New("expected KEY=VALUE")
		case key == "hosts":
			c.Hosts = new(strings.Fields(strings.ReplaceAll(value, ",", " ")))
		case key == "metrics" && value != "true" && value != "false":
			err = errors.New("expected true or false")
		case key == "metrics":
			c.Metrics = new(value == "true")
		case key == "route_key_levels":
			c.RouteKeyLevels, err = levelsValue(value)
		default:
			c.Limits[key], err = limitValue(key, value)
		}
		if err != nil {
			return c, usagef("%s: %w", arg, err)
		}
	}
	return c, nil
}

func levelsValue(value string) (*uint32, error) {
	n, err := strconv.ParseUint(value, 10, 32)
	if err != nil {
		return nil, errors.New("expected a number of topic levels such as 2, or 0 to send all routes to every node")
	}
	return new(uint32(n)), nil
}

func limitValue(key, value string) (uint64, error) {
	_, name, _ := strings.Cut(key, ".")
	per := map[string]string{"messages": "/s", "bytes": "/s", "logins": "/min"}[name]
	value = strings.TrimSuffix(value, per)
	n, err := strconv.ParseUint(value, 10, 64)
	switch {
	case err == nil:
		return n, nil
	case strings.HasSuffix(name, "bytes") || strings.HasSuffix(name, "size"):
		var size config.Size
		err := size.UnmarshalText([]byte(value))
		return uint64(size), err
	}
	return 0, fmt.Errorf("expected an integer such as 100%s, or 0 for no limit", per)
}

func (ad *admin) changeTenant(ctx context.Context, method string, in any, done string) error {
	name, path := ad.c.Args().First(), client.PathTenants
	if method != http.MethodPost {
		path = client.One(path, name)
	}
	return ad.rollOut(ctx, method, path, in, "tenant/"+printable(name)+" "+done)
}

// rollOut asks for a change, says so, and waits until all nodes decide by it.
func (ad *admin) rollOut(ctx context.Context, method, path string, in any, line string) error {
	var out view.Rollout
	raw, err := ad.exchange(ctx, method, path, nil, in, &out)
	if err := ad.changed(raw, err, line); err != nil {
		return err
	}
	return ad.awaitRollout(ctx, out)
}
