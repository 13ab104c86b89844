package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/acl"
)

const aclTestHelp = `The command prints the rule that decides, and exits with 0 if access is allowed or 1 if it
is denied. The node evaluates the cluster's rules, its auth.acl.file and its authorizer.
With --file, the command evaluates only that file, offline, for a user without groups.

A subscription can be allowed even if some topics that it matches are denied. The broker
does not deliver messages on those topics.

  flotilla acl test --user ann --action publish --topic plant/7/temperature
  flotilla acl test --file acl.yaml --user ann --action subscribe --topic 'plant/#'`

func (a *app) aclCommand() *cli.Command {
	return &cli.Command{
		Name: "acl", Usage: "manage ACL rules, which authorize publishing and subscribing", Category: categoryAccess,
		Subcommands: []*cli.Command{a.aclList(), a.aclAdd(), a.aclRemove(), a.aclApply(), a.aclImport(), a.aclClearCache(), {
			Name: "test", Usage: "check whether a client may publish or subscribe to a topic", Description: aclTestHelp,
			Flags: showFlags(
				&cli.StringFlag{Name: "file", Usage: "`FILE`: evaluate this ACL file instead of querying the cluster"},
				&cli.StringFlag{Name: "user", Usage: "`NAME`: user name of the client; omit it for an " +
					"anonymous client"},
				&cli.StringFlag{Name: "client", Usage: "`ID`: client ID, for rules that contain ${clientid}"},
				&cli.StringFlag{Name: "listener", Usage: "`NAME`: listener of the client; without it, rules that name listeners do not apply"},
				&cli.StringFlag{Name: "action", Usage: "`ACTION`: publish or subscribe"},
				&cli.StringFlag{Name: "topic", Usage: "`TOPIC`: topic name, or topic filter for subscribe"},
				&cli.UintFlag{Name: "qos", Usage: "`QOS`: 0, 1 or 2, for the HTTP authorizer"},
				&cli.BoolFlag{Name: "retain", Usage: "test a retained publish, for the HTTP authorizer"},
				&cli.StringFlag{Name: "default", Usage: "`ACTION`: with --file, the action when no rule " +
					"matches: deny or allow", Value: "deny"},
			),
			Action: action(0, 0, a.aclTest),
		}},
	}
}

func (a *app) aclTest(c *cli.Context) error {
	topic, what := c.String("topic"), acl.Publish
	var err error
	switch c.String("action") {
	case "publish":
		err = router.CheckTopic([]byte(topic), 0, 0)
		if err == nil && router.IsDelayed([]byte(topic)) {
			var target []byte
			target, err = router.PublishTarget([]byte(topic))
			topic = string(target)
		}
	case "subscribe":
		what, err = acl.Subscribe, router.CheckFilter(topic, 0, 0)
		topic, _ = router.ACLSubject(router.CanonicalFilter(topic))
	default:
		return usagef("--action must be publish or subscribe")
	}
	if err != nil {
		return usagef("--topic %q: %w", c.String("topic"), err)
	}
	fallback := c.String("default")
	if fallback != "deny" && fallback != "allow" {
		return usagef("--default must be deny or allow")
	}
	if c.String("file") == "" {
		return a.call(0, 0, a.askRules)(c)
	}
	f, err := acl.Open(c.String("file"), fallback == "allow")
	if err != nil {
		return failf(exitUsage, "--file: %w", err)
	}
	id := &session.Identity{Principal: session.Principal{Username: c.String("user")}, ClientID: c.String("client")}
	id.Listener = c.String("listener")
	allowed, line := f.Judge(id, what, []byte(topic))
	if v, denied := acl.NewPolicy(f).JudgePrefixed(id, what, []byte(c.String("topic"))); denied {
		allowed, line = false, v.Line
	}
	word := "denied"
	if allowed {
		word = "allowed"
	}
	if line == 0 {
		fmt.Fprintf(a.out, "%s: no rule matches\n", word)
	} else {
		fmt.Fprintf(a.out, "%s by the rule in line %d\n", word, line)
	}
	if !allowed {
		return silent(exitFailed)
	}
	return nil
}

// askRules is acl test without a file.
func (a *app) askRules(ctx context.Context, ad *admin) error {
	if ad.c.IsSet("default") || ad.c.IsSet("file") {
		return usagef("--file is missing or empty; --default applies only to an ACL file")
	}
	q := ad.query()
	setQuery(ad.c, q, "user", "client", "action", "topic")
	for _, name := range []string{"qos", "retain", "listener"} {
		if ad.c.IsSet(name) {
			q.Set(name, fmt.Sprint(ad.c.Value(name)))
		}
	}
	var v view.AccessVerdict
	raw, err := ad.exchange(ctx, http.MethodGet, client.PathRules+"/test", q, nil, &v)
	if err := ad.changed(raw, err, v.Reason); err != nil || v.Allowed {
		return err
	}
	return silent(exitFailed)
}

func (a *app) aclList() *cli.Command {
	return &cli.Command{
		Name: "ls", Usage: "list the cluster's ACL rules in evaluation order",
		Flags: showFlags(
			&cli.BoolFlag{Name: "no-headers", Usage: "omit the header row and the options line"},
			&cli.BoolFlag{Name: "export", Usage: "print the rules as an ACL file for flotilla acl apply"}),
		Description: "  flotilla acl ls\n  flotilla acl ls --export > acl.yaml",
		Action:      a.call(0, 0, a.listRules),
	}
}

func (a *app) listRules(ctx context.Context, ad *admin) error {
	var l view.RuleList
	raw, err := ad.exchange(ctx, http.MethodGet, client.PathRules, ad.query(), nil, &l)
	switch {
	case err != nil:
		return err
	case ad.c.Bool("export"):
		rules := make([]command.Rule, len(l.Rules))
		for i := range rules {
			if rules[i], err = acl.FromView(&l.Rules[i]); err != nil {
				return fmt.Errorf("rule %d: %w", l.Rules[i].ID, err)
			}
		}
		return a.printRulesFile(rules, l.RuleOptions)
	case ad.structured():
		return ad.printRaw(raw)
	case ad.format == "name":
		for _, r := range l.Rules {
			fmt.Fprintf(a.out, "acl/%d\n", r.ID)
		}
		return nil
	}
	columns := []column[view.Rule]{
		{"ID", false, func(r view.Rule) string { return fmt.Sprint(r.ID) }},
		{"ALLOW", false, func(r view.Rule) string { return dash(r.Allow) }},
		{"DENY", false, func(r view.Rule) string { return dash(r.Deny) }},
		{"USERS", false, func(r view.Rule) string { return ruleCell(r.Users) }},
		{"GROUPS", false, func(r view.Rule) string { return ruleCell(r.Groups) }},
		{"TOPICS", false, func(r view.Rule) string { return ruleCell(r.Topics) }},
	}
	if slices.ContainsFunc(l.Rules, func(r view.Rule) bool { return len(r.Listeners) > 0 }) {
		columns = append(columns, column[view.Rule]{"LISTENERS", false, func(r view.Rule) string { return ruleCell(r.Listeners) }})
	}
	if err := printTable(ad, l.Rules, columns); err != nil || ad.c.Bool("no-headers") {
		return err
	}
	return ad.said(optionsLine(l.RuleOptions))
}

// ruleCell joins words. It quotes those that would look like none, or like two.
func ruleCell(words []string) string {
	var shown []string
	for _, w := range words {
		if w == "" || w == "-" || strings.Contains(w, ",") {
			w = strconv.Quote(w)
		}
		shown = append(shown, w)
	}
	return dash(strings.Join(shown, ","))
}

func optionsLine(o view.RuleOptions) string {
	return "acl.default=" + o.Default + " acl.filters=" + o.Filters
}

// printRulesFile prints rules as acl apply reads them. A file has no options, so they stand in a comment.
func (a *app) printRulesFile(rules []command.Rule, o view.RuleOptions) error {
	var b strings.Builder
	fmt.Fprintf(&b, "# flotilla acl apply FILE --default %s --filters %s\nrules:", o.Default, o.Filters)
	if len(rules) == 0 {
		b.WriteString(" []")
	}
	for i := range rules {
		b.WriteString("\n  - " + acl.Format(&rules[i]))
	}
	_, err := fmt.Fprintln(a.out, b.String())
	return err
}

func ruleFlags(extra ...cli.Flag) []cli.Flag {
	return rolloutFlags(append(extra, yesFlag(),
		&cli.StringFlag{Name: "default", Usage: "`ACTION`: set the action when no rule matches " +
			"(acl.default): deny, allow or unset"},
		&cli.StringFlag{Name: "filters", Usage: "`MODE`: set how subscriptions are authorized " +
			"(acl.filters): covered requires a rule that allows the whole filter at SUBSCRIBE; any " +
			"checks only each delivery"})...)
}

func ruleOptions(c *cli.Context) view.RuleOptions {
	return view.RuleOptions{Default: c.String("default"), Filters: c.String("filters")}
}

// changeRules sends a change, prints its line, and waits for nodes that lag.
func (ad *admin) changeRules(ctx context.Context, method, path string, in any, line func(view.ChangedRules) string) error {
	var out view.ChangedRules
	raw, err := ad.exchange(ctx, method, path, nil, in, &out)
	if err := ad.changed(raw, err, line(out)); err != nil {
		return err
	}
	return ad.awaitRollout(ctx, out.Rollout)
}

// ruleID reads 7, or acl/7 as -o name prints it.
func ruleID(text string) (uint64, error) {
	id, err := strconv.ParseUint(strings.TrimPrefix(text, "acl/"), 10, 64)
	if err != nil || id == 0 {
		return 0, usagef("%q is not a rule ID: flotilla acl ls lists them", text)
	}
	return id, nil
}

const aclAddHelp = `RULE is one ACL rule in YAML. The first matching rule decides, and new rules are appended,
so a deny rule usually needs --first. The change takes effect immediately on all nodes.

  flotilla acl add '{allow: all, groups: [ops], topics: ["plant/#"]}' --default deny
  flotilla acl add '{deny: subscribe, users: [ann], topics: ["plant/secret/#"]}' --first`

func (a *app) aclAdd() *cli.Command {
	return &cli.Command{
		Name: "add", Usage: "add an ACL rule", ArgsUsage: "RULE", Description: aclAddHelp,
		Flags: ruleFlags(
			&cli.BoolFlag{Name: "first", Usage: "insert the rule before all other rules"},
			&cli.StringFlag{Name: "before", Usage: "`ID`: insert the rule before the rule with this ID"}),
		Action: a.call(1, 1, func(ctx context.Context, ad *admin) error {
			rule, err := acl.ParseRule([]byte(ad.c.Args().First()))
			if err != nil {
				return usagef("invalid rule: %w", err)
			}
			want := view.NewRule{Rule: acl.View(&rule), First: ad.c.Bool("first"), RuleOptions: ruleOptions(ad.c)}
			if ad.c.IsSet("before") {
				if want.Before, err = ruleID(ad.c.String("before")); err != nil {
					return err
				}
			}
			return ad.changeRules(ctx, http.MethodPost, client.PathRules, want,
				func(out view.ChangedRules) string { return fmt.Sprintf("acl/%d added", out.ID) })
		}),
	}
}

func (a *app) aclRemove() *cli.Command {
	return &cli.Command{
		Name: "rm", Usage: "remove an ACL rule", ArgsUsage: "ID", Flags: rolloutFlags(yesFlag()),
		Description: "The broker immediately suspends subscriptions that only this rule allowed. The other rules\n" +
			"keep their IDs.\n\n" +
			"  flotilla acl rm 7",
		Action: a.call(1, 1, func(ctx context.Context, ad *admin) error {
			id, err := ruleID(ad.c.Args().First())
			if err != nil {
				return err
			}
			ad.askFirst(ad.confirm, "Remove rule %d?", id)
			return ad.changeRules(ctx, http.MethodDelete, client.One(client.PathRules, fmt.Sprint(id)), nil,
				func(view.ChangedRules) string { return fmt.Sprintf("acl/%d removed", id) })
		}),
	}
}

const aclImportHelp = `FILE is a mosquitto acl_file or dynamic-security.json. The command prints the converted
rules and changes nothing. Review the rules and the warnings, then apply them.

  flotilla acl import /etc/mosquitto/acl > acl.yaml
  flotilla acl apply acl.yaml --default deny --filters any`

// clusterRuleLimit is how many rules a cluster accepts.
const clusterRuleLimit = 10_000

func (a *app) aclImport() *cli.Command {
	return &cli.Command{
		Name: "import", Usage: "convert mosquitto ACLs to a Flotilla ACL file", ArgsUsage: "FILE", Description: aclImportHelp,
		Action: action(1, 1, func(c *cli.Context) error {
			file := c.Args().First()
			rules, err := readRules(file, func(text []byte) ([]command.Rule, error) {
				im, err := acl.Import(text)
				if err != nil {
					return nil, err
				}
				for _, w := range im.Warnings {
					warn(a.errOut, "%s: %s", file, w)
				}
				if im.TrustsClientID() {
					warn(a.errOut, "%s: a client can choose any client ID, and with it the topics of a %%c pattern. If "+
						"mosquitto.conf has use_username_as_clientid, set auth.username_as_client_id, or replace %%c with %%u", file)
				}
				return im.Rules, nil
			})
			if err != nil {
				return err
			}
			if len(rules) > clusterRuleLimit {
				warn(a.errOut, "the file has %d rules, but acl apply accepts at most %d: merge the rules "+
					"of similar users into one rule with ${username}, or load the file with auth.acl.file", len(rules), clusterRuleLimit)
			}
			return a.printRulesFile(rules, view.RuleOptions{Default: "deny", Filters: "any"})
		}),
	}
}

func readRules(file string, parse func([]byte) ([]command.Rule, error)) ([]command.Rule, error) {
	text, err := textfile.Read(file, acl.MaxFileBytes)
	if err != nil {
		return nil, failf(exitUsage, "%w", err)
	}
	rules, err := parse(text)
	if err != nil {
		return nil, failf(exitUsage, "%s: %w", file, err)
	}
	return rules, nil
}
