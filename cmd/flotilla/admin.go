package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"reflect"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
)

// commonFlags are on every command that calls the API, before or after its name.
func commonFlags() []cli.Flag {
	return append([]cli.Flag{
		&cli.StringSliceFlag{Name: "endpoint", Aliases: []string{"e"}, EnvVars: []string{"FLOTILLA_ENDPOINT"}, Value: cli.NewStringSlice(client.DefaultEndpoint), Usage: "`URL[,URL...]`: admin API " +
			"addresses, tried in order; may be repeated"},
		contextFlag(),
		&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Value: "table", Usage: "`FORMAT`: output format: table, wide, json, yaml or name"},
		&cli.StringFlag{Name: "timeout", Value: "10s", Usage: "`TIME`: request timeout"},
		&cli.BoolFlag{Name: "quiet", Aliases: []string{"q"}, Usage: "suppress progress and confirmation messages"},
		&cli.BoolFlag{Name: "debug", Usage: "print each request as a curl command"},
		&cli.BoolFlag{Name: "no-color", Usage: "disable colored output; NO_COLOR has the same effect"},
	}, credentialFlags()...)
}

// listFlags are on every list.
func listFlags(extra ...cli.Flag) []cli.Flag {
	flags := append(commonFlags(),
		&cli.IntFlag{Name: "limit", Value: 1000, Usage: "`N`: maximum number of items to print; 0 prints all"},
		&cli.StringFlag{Name: "sort", Usage: "`FIELD`: sort by a field of the JSON output; use -FIELD for " +
			"descending order"},
		&cli.BoolFlag{Name: "no-headers", Usage: "omit the header row"},
		staleFlag(),
		&cli.BoolFlag{Name: "watch", Aliases: []string{"w"}, Usage: "keep refreshing the list; if stdout " +
			"is not a terminal, print only the changes"},
		&cli.StringFlag{Name: "interval", Value: watchEvery, Usage: "`TIME`: refresh interval for --watch"},
	)
	return append(flags, extra...)
}

// showFlags are on what prints one thing.
func showFlags(extra ...cli.Flag) []cli.Flag {
	return append(append(commonFlags(), staleFlag()), extra...)
}

func staleFlag() cli.Flag {
	return &cli.BoolFlag{Name: "stale", Usage: "allow a possibly stale response from one node; works " +
		"without a quorum"}
}

// selectFlag is --filter of the lists that have no topic filter of their own.
func selectFlag() cli.Flag {
	return &cli.StringSliceFlag{Name: "filter", Usage: "`FIELD=VALUE`: list only items whose JSON field " +
		"has this value; may be repeated"}
}

// admin is one call of a command at the API.
type admin struct {
	app    *app
	c      *cli.Context
	api    *client.Client
	format string
	// options are those of api.
	options client.Options
	// completing is set if the shell has called the command to complete a word.
	completing bool
	// patience is --wait-timeout, on commands that have it.
	patience time.Duration
	// Of what is drawn on a terminal by way of a buffer: with colours, and so wide.
	painted bool
	columns int
	// auditGaps are the gaps of the previous list, which --watch does not repeat.
	auditGaps map[string]bool
	reviewer  reviewer
}

// admin builds the client from the common flags and the saved login.
func (a *app) admin(c *cli.Context) (*admin, error) {
	ad, err := a.adminWithoutLogin(c)
	if err != nil {
		return nil, err
	}
	return ad, ad.useLogin()
}

func (a *app) adminWithoutLogin(c *cli.Context) (*admin, error) {
	timeout, err := config.ParseDuration(c.String("timeout"))
	if err != nil || timeout == 0 {
		return nil, usagef("--timeout: %q is not a positive duration, for example 10s", c.String("timeout"))
	}
	format := c.String("output")
	if !strings.Contains(" table wide json yaml name ", " "+format+" ") {
		return nil, usagef("--output %s: use table, wide, json, yaml or name", format)
	}
	var patience time.Duration
	if text := c.String("wait-timeout"); text != "" { // now: later something would have been begun, with an exit code that says it was not
		if patience, err = config.ParseDuration(text); err != nil {
			return nil, usagef("--wait-timeout: %w", err)
		}
	}
	endpoints, err := endpointsOf(c)
	if err != nil {
		return nil, err
	}
	opt := client.Options{Endpoints: endpoints, Timeout: timeout, Credentials: credentials(c)}
	if opt.Tenant = c.String("tenant"); c.IsSet("tenant") && opt.Tenant == "" {
		return nil, usagef("--tenant is empty: pass a tenant name, or default")
	}
	if c.Command.Name == "health" {
		opt.Tenant = "" // it is the tenant of the probe, while the status belongs to the cluster
	}
	if c.Bool("debug") {
		opt.Debug = func(curl string) { fmt.Fprintln(escaped(a.errOut), curl) }
	}
	ad := &admin{app: a, c: c, format: format, patience: patience, options: opt}
	return ad, ad.connect()
}

// connect builds the client from the options. It sends nothing.
func (ad *admin) connect() error {
	api, err := client.New(ad.options)
	if err == nil {
		ad.api = api.Reviewing(ad.review)
	}
	return err
}

// call is the action of a leaf that calls the API.
func (a *app) call(least, most int, fn func(ctx context.Context, ad *admin) error) cli.ActionFunc {
	return action(least, most, func(c *cli.Context) error {
		ad, err := a.admin(c)
		if err != nil {
			return err
		}
		defer ad.api.CloseIdle()
		return ad.hintAtLogin(fn(c.Context, ad))
	})
}

// exchange calls the API and decodes the answer into out. It returns the answer as it came, too.
func (ad *admin) exchange(ctx context.Context, method, path string, q url.Values, in, out any) ([]byte, error) {
	raw, err := ad.api.Raw(ctx, method, path, q, in)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(raw, out); err != nil {
		return nil, fmt.Errorf("decode the response: %w", err)
	}
	return raw, nil
}

// structured says whether the output is for a program.
func (ad *admin) structured() bool { return ad.format == "json" || ad.format == "yaml" }

// colour says whether to colour the output.
func (ad *admin) colour() bool {
	return ad.painted || !ad.c.Bool("no-color") && os.Getenv("NO_COLOR") == "" && terminal(ad.app.out)
}

// query are the parameters that lists and single objects have in common.
func (ad *admin) query() url.Values {
	q := url.Values{}
	if ad.c.Bool("stale") {
		q.Set("consistency", "stale")
	}
	return q
}

// list fetches, selects and sorts a list, as raw items. optional are the fields that they may lack.
func (ad *admin) list(ctx context.Context, path string, q url.Values, optional []string) (client.List[json.RawMessage], error) {
	limit := ad.c.Int("limit")
	if limit < 0 {
		return client.List[json.RawMessage]{}, usagef("--limit %d must not be negative", limit)
	}
	list, err := ad.selectList(ctx, path, q, optional, limit)
	if err != nil {
		return list, err
	}
	selected := len(selections(ad.c)) > 0 || ad.c.String("sort") != ""
	truncated := list.Meta.NextCursor != "" && (!selected || !ad.c.IsSet("limit"))
	if limit > 0 && len(list.Items) > limit {
		list.Items = list.Items[:limit]
		truncated = truncated || !ad.c.IsSet("limit") // someone who asks for the top 10 needs no notice
	}
	if truncated && !ad.c.Bool("quiet") && !ad.structured() {
		fmt.Fprintf(ad.app.errOut, "flotilla: %s\n", truncationNotice(limit, ad.c.String("sort")))
	}
	list.Meta.Limit = limit
	return list, nil
}

// truncationNotice tells how to see the rest of a list. An ascending sort cuts off the largest values, which
// are usually the interesting ones.
func truncationNotice(limit int, sortBy string) string {
	notice := fmt.Sprintf("there are more than %d items: --limit 0 prints all", limit)
	if sortBy != "" && !strings.HasPrefix(sortBy, "-") {
		notice += ", and --sort -" + sortBy + " puts the largest first"
	}
	return notice
}

// selections are the FIELD=VALUE of --filter; other commands have a topic
// filter of that name.
func selections(c *cli.Context) []string {
	if _, ok := c.Value("filter").(cli.StringSlice); !ok {
		return nil
	}
	return c.StringSlice("filter")
}

// selectItems keeps the items that have all of the selected values. optional are fields that items may lack:
// a node that is down has no sessions. They are empty then.
func selectItems(items []json.RawMessage, selected, optional []string) ([]json.RawMessage, error) {
	for _, s := range selected {
		field, want, ok := strings.Cut(s, "=")
		if !ok || field == "" {
			return nil, usagef("--filter %q: expected FIELD=VALUE", s)
		}
		kept := make([]json.RawMessage, 0, len(items))
		for _, raw := range items {
			got, known, err := fieldOf(raw, field)
			if err != nil {
				return nil, err
			}
			if !known && !slices.Contains(optional, field) {
				return nil, usagef("--filter %s: items have no field %q", s, field)
			}
			if got == want {
				kept = append(kept, raw)
			}
		}
		items = kept
	}
	return items, nil
}

// optionalFields are the members of T that its JSON may lack.
func optionalFields[T any]() (names []string) {
	for _, f := range reflect.VisibleFields(reflect.TypeFor[T]()) {
		if name, rest, _ := strings.Cut(f.Tag.Get("json"), ","); strings.HasPrefix(rest, "omit") {
			names = append(names, name)
		}
	}
	return names
}

func sortItems(items []json.RawMessage, field string, optional []string) error {
	field, backwards := strings.CutPrefix(field, "-")
	type keyed struct {
		text string
		num  float64
		raw  json.RawMessage
	}
	all := make([]keyed, len(items))
	for i, raw := range items {
		text, known, err := fieldOf(raw, field)
		if err != nil {
			return err
		}
		if !known && !slices.Contains(optional, field) {
			return usagef("--sort %s: items have no such field; -o json shows the field names", field)
		}
		all[i] = keyed{text: text, raw: raw}
		if err := json.Unmarshal([]byte(text), &all[i].num); err != nil {
			all[i].num = 0 // not a number: the text decides
		}
	}
	sort.SliceStable(all, func(i, j int) bool {
		if all[i].num != all[j].num {
			return all[i].num < all[j].num
		}
		return all[i].text < all[j].text
	})
	if backwards {
		slices.Reverse(all)
	}
	for i := range all {
		items[i] = all[i].raw
	}
	return nil
}

// fieldOf returns a member of an object as text; strings without quotes.
func fieldOf(raw json.RawMessage, field string) (text string, known bool, err error) {
	var object map[string]json.RawMessage
	if err := json.Unmarshal(raw, &object); err != nil {
		return "", false, fmt.Errorf("decode the response: %w", err)
	}
	v, known := object[field]
	if json.Unmarshal(v, &text) == nil && text != "" {
		return text, known, nil
	}
	return strings.Trim(string(v), `"`), known, nil
}

// credentialFlags say who calls the API, and whom to trust.
func credentialFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "token-file", EnvVars: []string{"FLOTILLA_TOKEN_FILE"}, Usage: "`FILE`: file that contains the API key"},
		&cli.StringFlag{Name: "cacert", EnvVars: []string{"FLOTILLA_CACERT"}, Usage: "`FILE`: CA certificates that verify the admin API (PEM)"},
		&cli.StringFlag{Name: "cert", EnvVars: []string{"FLOTILLA_CERT"}, Usage: "`FILE`: client certificate for mutual TLS (PEM)"},
		&cli.StringFlag{Name: "key", EnvVars: []string{"FLOTILLA_KEY"}, Usage: "`FILE`: private key of the client certificate (PEM)"},
	}
}

func credentials(c *cli.Context) client.Credentials {
	return client.Credentials{TokenFile: c.String("token-file"), CACert: c.String("cacert"), Cert: c.String("cert"), Key: c.String("key")}
}
