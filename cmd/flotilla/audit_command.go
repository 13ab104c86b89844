package main

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/internal/lib/timerange"
)

func (a *app) auditCommand() *cli.Command {
	flags := listFlags(selectFlag(),
		&cli.StringFlag{Name: "since", Usage: "`TIME`: start of the time range, such as 03:00, 7d or 2026-03-01"},
		&cli.StringFlag{Name: "until", Usage: "`TIME`: end of the time range"},
		&cli.StringFlag{Name: "actor", Usage: "list only the entries of this `ACTOR`, such as key:root"},
		&cli.StringFlag{Name: "action", Usage: "list only the entries of this `ACTION`, such as end-session"},
		&cli.StringFlag{Name: "class", Usage: "list only this `CLASS`: change, read, publish or rejected"},
		&cli.StringFlag{Name: "result", Usage: "list only this `RESULT`: ok, refused, denied, failed or unknown"},
		&cli.StringFlag{Name: "search", Usage: "list only the entries whose target or subject contains `TEXT`"})
	var from, to time.Time
	params := func(c *cli.Context, q url.Values) {
		setQuery(c, q, "actor", "action", "class", "result", "search")
		for name, t := range map[string]time.Time{"since": from, "until": to} {
			if !t.IsZero() {
				q.Set(name, t.UTC().Format(time.RFC3339Nano))
			}
		}
	}
	ls := listCommand(a, "administrative changes and reads of payloads, newest first", client.PathAudit, flags, params,
		func(e client.AuditEntry) string { return "audit/" + e.ID },
		[]column[client.AuditEntry]{
			{"AT", false, func(e client.AuditEntry) string { return since(&e.At) }},
			{"TIME", true, func(e client.AuditEntry) string { return e.At.Format(time.RFC3339) }},
			{"TENANT", true, func(e client.AuditEntry) string { return dash(e.Tenant) }},
			{"ACTOR", false, func(e client.AuditEntry) string { return e.Actor }},
			{"ROLE", true, func(e client.AuditEntry) string { return e.Role }},
			{"ADDRESS", false, func(e client.AuditEntry) string { return dash(e.Address) }},
			{"NODE", false, func(e client.AuditEntry) string { return e.Node }},
			{"ACTION", false, func(e client.AuditEntry) string { return dash(e.Action) }},
			{"RESULT", false, auditResult},
			{"STATUS", true, func(e client.AuditEntry) string { return fmt.Sprint(e.Status) }},
			{"TARGET", false, func(e client.AuditEntry) string {
				return dash(strings.TrimSpace(e.Method + " " + strings.TrimPrefix(e.Target, "/api/v1")))
			}},
			{"SUBJECT", false, func(e client.AuditEntry) string { return dash(e.Subject) }},
			{"ACTOR-NAME", true, func(e client.AuditEntry) string { return dash(e.ActorName) }},
		})
	list := ls.Action
	ls.Action = func(c *cli.Context) (err error) {
		if from, to, err = timerange.ParseLocal(c.String("since"), c.String("until"), time.Now()); err != nil {
			return usagef("%w", err)
		}
		return list(c)
	}
	ls.Description = "The audit log is replicated, so it survives restarts and the loss of a node. The command\n" +
		"warns if a node did not respond, or if entries in the time range have expired.\n" +
		"With -o wide, ACTOR-NAME is the display name of a person who used single sign-on. People can\n" +
		"often edit that name, so only ACTOR identifies them.\n\n" +
		"  flotilla audit ls --class change --since 7d --actor key:root"
	return &cli.Command{Name: "audit", Usage: "show the audit log of the admin API", Category: categoryAccess, Subcommands: []*cli.Command{ls}}
}

// auditResult says of a dry run that it was one: it stands at the end of the target, which a narrow terminal
// cuts off.
func auditResult(e client.AuditEntry) string {
	if _, query, _ := strings.Cut(e.Target, "?"); slices.Contains(strings.Split(query, "&"), "dry_run=true") {
		return e.Result + " (dry run)"
	}
	return e.Result
}

// warnOfAuditGaps says why a list of audit entries may be incomplete.
func (ad *admin) warnOfAuditGaps(list *client.List[json.RawMessage]) {
	known := ad.auditGaps
	ad.auditGaps = map[string]bool{}
	report := func(gap, text string) {
		if ad.auditGaps[gap] = true; !known[gap] {
			warn(ad.app.errOut, "%s", printable(text))
		}
	}
	for _, m := range list.Missing {
		report(m.Node, "entries of "+m.Node+" may be missing: "+m.Reason)
	}
	for _, x := range list.Expired {
		report(x.Class+"/"+x.Callers, x.Class+" entries of "+x.Callers+" callers have expired up to "+
			x.Until.Format(time.RFC3339))
	}
}
