package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
)

func (a *app) sessionRemove() *cli.Command {
	return &cli.Command{
		Name: "rm", Usage: "delete one session, or many offline sessions", ArgsUsage: "[ID]",
		Flags: append(append(commonFlags(), sessionSelectorFlags()...), yesFlag(),
			&cli.BoolFlag{Name: "dry-run", Usage: "count the selected sessions without deleting them"}),
		Description: "The broker discards a session's queued messages and subscriptions, and publishes its will\n" +
			"message. An ID is never a pattern, and its client is disconnected.\n\n" +
			"Without an ID, the command deletes the offline sessions that match all given flags, and a\n" +
			"script needs --yes. A session whose client is connected, or reconnects meanwhile, stays.\n\n" +
			"  flotilla session rm dev-7\n" +
			"  flotilla session rm '$kafka/billing'    # the offsets of a Kafka consumer group\n" +
			"  flotilla session rm --client 'test-*' --offline 7d --dry-run",
		Action: a.call(0, 1, removeSession),
	}
}

func sessionSelectorFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "client", Usage: "`PATTERN`: only sessions whose client ID matches; * stands for any text"},
		&cli.StringFlag{Name: "user", Usage: "`NAME`: only the sessions of this user"},
		&cli.StringFlag{Name: "offline", Usage: "`TIME`: only sessions whose client has been offline for at least this long"},
	}
}

func sessionSelector(c *cli.Context) (sel view.SessionSelector, err error) {
	for _, flag := range sessionSelectorFlags() {
		if name := flag.Names()[0]; c.IsSet(name) && c.String(name) == "" {
			return sel, usagef("--%s must not be empty", name)
		}
	}
	sel.Client, sel.User = c.String("client"), c.String("user")
	sel.OfflineS, err = seconds(c, "offline")
	if text := c.String("offline"); err != nil || text == "never" || text != "" && sel.OfflineS == 0 {
		return sel, usagef("--offline %s: use a time of at least 1s, such as 12h or 7d", text)
	}
	return sel, nil
}

func removeSession(ctx context.Context, ad *admin) error {
	sel, err := sessionSelector(ad.c)
	switch selects := sel != (view.SessionSelector{}); {
	case err != nil:
		return err
	case selects == ad.c.Args().Present():
		return usagef("give either an ID, or at least one of --client, --user and --offline")
	case selects:
		return removeSelectedSessions(ctx, ad, sel)
	case ad.c.Bool("dry-run"):
		return usagef("--dry-run does not apply to an ID")
	}
	id := ad.c.Args().First()
	ad.askFirst(ad.confirm, "Delete session %s and its queued messages?", id)
	raw, err := ad.api.Raw(ctx, http.MethodDelete, client.One(client.PathSessions, id), nil, nil)
	return ad.changed(raw, err, "session/"+id+" removed")
}

func removeSelectedSessions(ctx context.Context, ad *admin, sel view.SessionSelector) error {
	dryRun, outcome := ad.c.Bool("dry-run"), "that would be removed"
	if !dryRun {
		outcome = "removed"
		ad.askFirst(ad.insist, "Delete the selected sessions?")
	}
	res, err := ad.api.RemoveSessions(ctx, sel, dryRun, func(sum view.RemovedSessions) {
		if !ad.c.Bool("quiet") {
			fmt.Fprintf(ad.app.errOut, "examined %d of about %d sessions, %d %s so far\n",
				sum.Scanned, max(sum.TotalHint, int64(sum.Scanned)), sum.Count, outcome)
		}
	})
	if err != nil {
		if res.Count > 0 && !dryRun {
			fmt.Fprintf(ad.app.errOut, "at least %d were removed; repeat the command for the rest\n", res.Count)
		}
		return err
	}
	if res.KeptUnknown > 0 {
		warn(ad.app.errOut, "%d sessions stay because their time offline is unknown: select them without --offline", res.KeptUnknown)
	}
	raw, err := json.Marshal(res)
	return ad.changed(raw, err, fmt.Sprintf("sessions %s: %d (subscriptions: %d, queued messages: %d); in use and kept: %d",
		outcome, res.Count, res.Subscriptions, res.Messages, res.KeptInUse))
}
