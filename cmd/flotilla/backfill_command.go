package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
)

func (a *app) streamBackfill() *cli.Command {
	return &cli.Command{
		Name: "backfill", Usage: "replay a time range of a stream into a shared subscription", ArgsUsage: "NAME",
		Flags: slices.Concat(commonFlags(), rangeFlags(), []cli.Flag{
			&cli.StringFlag{Name: "share", Usage: "`NAME`: the shared subscription that gets the messages"}, shareFilterFlag(),
			&cli.BoolFlag{Name: "wait", Usage: "wait for the backfill to finish and show its progress"},
			&cli.StringFlag{Name: "wait-timeout", Value: "30m", Usage: "`TIME`: how long to wait; the backfill continues after a timeout"},
		}),
		Description: "The cluster queues the messages that match the shared subscription's filter, with their\n" +
			"original IDs. Without --since, it starts at the oldest message. It continues if you\n" +
			"interrupt this command; flotilla backfill cancel stops it.\n" + historyTimesHelp + "\n" +
			"  flotilla stream backfill plant --share connector-db --since 2d --wait",
		Action: a.call(1, 1, startBackfill),
	}
}

func (a *app) backfillCommand() *cli.Command {
	ls := listCommand(a, "backfills, newest first", client.PathBackfills, withoutStale(listFlags(selectFlag())), nil,
		func(b view.Backfill) string { return "backfill/" + b.ID },
		[]column[view.Backfill]{
			{"BACKFILL", false, func(b view.Backfill) string { return b.ID }},
			{"STREAM", false, func(b view.Backfill) string { return b.Stream }},
			{"SHARE", false, func(b view.Backfill) string { return b.Share }},
			{"FILTER", true, func(b view.Backfill) string { return b.Filter }},
			{"STATE", false, func(b view.Backfill) string { return b.State }},
			{"READ", false, func(b view.Backfill) string { return fmt.Sprintf("%d/%d", b.Read, b.Total) }},
			{"QUEUED", false, func(b view.Backfill) string { return fmt.Sprint(b.Queued) }},
			{"STARTED", true, func(b view.Backfill) string { return since(&b.StartedAt) }},
			{"REASON", false, func(b view.Backfill) string { return cmp.Or(backfillReason(&b), "-") }},
		})
	ls.Description = "REASON says why a backfill is waiting, has failed or may be incomplete.\n\n  flotilla backfill ls --watch"
	show := a.showCommand("backfill", client.PathBackfills)
	show.Flags = commonFlags()
	return &cli.Command{
		Name: "backfill", Usage: "list and cancel the replays that stream backfill starts", Category: categoryQueue,
		Subcommands: []*cli.Command{ls, show, {
			Name: "cancel", Usage: "cancel a backfill", ArgsUsage: "ID", Flags: append(commonFlags(), yesFlag()),
			Description: "Messages that are already queued stay. If the backfill has already finished or failed, the\n" +
				"command exits with 1.",
			Action: a.call(1, 1, func(ctx context.Context, ad *admin) error {
				b, err := ad.api.CancelBackfill(ctx, ad.c.Args().First())
				if err == nil && b.State != view.OperationCancelled {
					return failf(exitFailed, "too late to cancel: %s", backfillLine(&b))
				}
				return ad.changedSession(b, err, backfillLine(&b))
			}),
		}},
	}
}

func backfillReason(b *view.Backfill) string {
	switch why := cmp.Or(b.Error, b.Waiting); {
	case why == "" && b.Truncated:
		return "retention may have removed the start of the range"
	case why == "" && b.Skipped > 0:
		return fmt.Sprintf("retention removed the %d oldest messages first", b.Skipped)
	default:
		return why
	}
}

func backfillLine(b *view.Backfill) string {
	line := fmt.Sprintf("backfill/%s %s: %d of %d messages read, %d queued", b.ID, b.State, b.Read, b.Total, b.Queued)
	if why := backfillReason(b); why != "" {
		line += "; " + printable(why)
	}
	return line
}

func startBackfill(ctx context.Context, ad *admin) error {
	r := optionReader{c: ad.c}
	r.require("share")
	name, span := r.argument(0), r.timeRange()
	req := view.BackfillRequest{Share: r.text("share"), Filter: r.text("filter"), From: nilIfZero(span.From), To: nilIfZero(span.To)}
	if r.err != nil {
		return r.err
	}
	b, err := ad.api.StartBackfill(ctx, name, req)
	if err == nil && ad.c.Bool("wait") {
		err = ad.awaitBackfill(ctx, &b)
	}
	if err != nil || b.State == view.OperationRunning || b.State == view.OperationDone {
		return ad.changedSession(b, err, backfillLine(&b))
	}
	if ad.structured() {
		err = ad.changedSession(b, nil, "")
	}
	return cmp.Or(err, failf(exitFailed, "%s", backfillLine(&b)))
}

// awaitBackfill updates b until it stops running. Unlike await, it needs only routes that a tenant's key may call.
func (ad *admin) awaitBackfill(ctx context.Context, b *view.Backfill) error {
	timeout, out := time.After(ad.patience), ad.app.errOut
	redraw := terminal(out) && !ad.c.Bool("quiet")
	if redraw {
		defer fmt.Fprint(out, "\r\x1b[K")
	}
	var printed time.Time
	for b.State == view.OperationRunning {
		if redraw {
			fmt.Fprintf(out, "\r\x1b[K%s", backfillLine(b))
		} else if !ad.c.Bool("quiet") && time.Since(printed) >= progressEvery {
			fmt.Fprintln(out, backfillLine(b))
			printed = time.Now()
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-timeout:
			return failf(exitTimeout, "timed out waiting, but the backfill continues: flotilla backfill show %s", b.ID)
		case <-time.After(pollInterval):
		}
		var refused *client.Problem
		if next, err := ad.api.Backfill(ctx, b.ID); err == nil {
			*b = next
		} else if errors.As(err, &refused) && refused.Status < http.StatusTooManyRequests {
			return err // an outage passes, but a revoked key or a deleted backfill does not
		}
	}
	return nil
}
