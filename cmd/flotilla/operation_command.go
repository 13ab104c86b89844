package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
)

func (a *app) operationCommand() *cli.Command {
	ls := listCommand(a, "long-running operations, newest first", client.PathOperations, listFlags(selectFlag()), nil,
		func(o client.Operation) string { return "operation/" + o.ID },
		[]column[client.Operation]{
			{"OPERATION", false, func(o client.Operation) string { return o.ID }},
			{"KIND", false, func(o client.Operation) string { return o.Kind }},
			{"NODE", false, func(o client.Operation) string { return dash(o.Node) }},
			{"STATE", false, func(o client.Operation) string { return o.State }},
			{"STEPS", false, func(o client.Operation) string { return fmt.Sprintf("%d/%d", o.Done, o.Total) }},
			{"STARTED", true, func(o client.Operation) string { return since(&o.StartedAt) }},
			{"PROGRESS", false, func(o client.Operation) string { return dash(o.Progress) }},
		})
	return &cli.Command{
		Name: "operation", Usage: "list and cancel long-running operations, such as a drain", Category: categoryOperate,
		Subcommands: []*cli.Command{ls, a.showCommand("operation", client.PathOperations), {
			Name: "cancel", Usage: "cancel an operation, if it can still be stopped", ArgsUsage: "ID", Flags: commonFlags(),
			Description: "A cancelled drain returns the node to service; clients that have moved stay where they are.\n" +
				"A cancelled removal leaves the node in the cluster. A cancelled rebalance pauses replica\n" +
				"moves, and a cancelled kick disconnects no more clients. A cancelled restore leaves the\n" +
				"cluster empty, but the cluster refuses to cancel one that is in its final phase. A cancelled\n" +
				"split leaves the shard as it was, and can be cancelled until the new shard takes over. If the\n" +
				"operation has already finished or failed, the command exits with 1.",
			Action: a.call(1, 1, func(ctx context.Context, ad *admin) error {
				id := ad.c.Args().First()
				raw, err := ad.api.Raw(ctx, http.MethodDelete, client.One(client.PathOperations, id), nil, nil)
				if err != nil {
					return err
				}
				var op client.Operation
				if err := json.Unmarshal(raw, &op); err != nil {
					return fmt.Errorf("decode the response: %w", err)
				}
				if op.State == view.OperationDone || op.State == view.OperationFailed { // too late: a node may be out for good
					return failf(exitFailed, "operation %s is already %s: %s", id, op.State, endOf(&op))
				}
				return ad.said("operation/" + id + " cancelled")
			}),
		}},
	}
}

// operation prints what was begun, and with --wait how it ends.
func (ad *admin) operation(ctx context.Context, op client.Operation, err error, done, begun string) error {
	if err != nil {
		return err
	}
	for _, w := range op.Warnings {
		fmt.Fprintf(escaped(ad.app.errOut), "flotilla: warning: %s\n", w)
	}
	switch {
	case ad.c.Bool("dry-run"):
		if ad.format != "json" && ad.format != "yaml" {
			return ad.said(fmt.Sprintf("would start: %s of node %s, %d steps; nothing was changed", op.Kind, op.Node, op.Total))
		}
	case ad.c.Bool("wait") && op.ID != "":
		if op, err = ad.await(ctx, op); err != nil {
			return err
		}
	}
	if ad.format == "json" || ad.format == "yaml" {
		raw, err := json.Marshal(op)
		if err != nil {
			return fmt.Errorf("encode the operation: %w", err)
		}
		if err := ad.printRaw(raw); err != nil {
			return err
		}
	}
	switch op.State {
	case view.OperationFailed, view.OperationCancelled:
		return failf(exitFailed, "operation %s %s: %s", op.ID, op.State, endOf(&op))
	case view.OperationDone:
		return ad.said(done)
	}
	return ad.said(begun + " by " + op.ID + ": flotilla operation show " + op.ID)
}

// progressEvery is how often a wait that is not on a terminal says where it is.
const progressEvery = 5 * time.Second

// leftAfter is how long nobody answers until a removal is taken for one of the node that was asked, and how
// long an operation is not known until it is taken for ended: a node that is slow to answer is left out of
// the list.
const leftAfter = 15 * time.Second

// await follows an operation to its end.
func (ad *admin) await(ctx context.Context, op client.Operation) (client.Operation, error) {
	give := time.NewTimer(ad.patience)
	defer give.Stop()
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	api := ad.api
	if st, err := api.Status(ctx); err == nil {
		api = api.Also(adminAddrs(&st)...) // the node that was asked may be the one that is taken out
	}
	leaves, answered := op.Kind == "remove" || op.Kind == "replace", time.Now()
	line := ""
	var last time.Time
	for op.State == view.OperationRunning {
		progress := op.Progress
		if progress == "begins" { // the API's value for an operation that has just started
			progress = "starting"
		}
		now := fmt.Sprintf("%s: %d of %d, %s", strings.TrimSpace(op.Kind+" "+op.Node), op.Done, op.Total, progress)
		switch {
		case ad.c.Bool("quiet"):
		case terminal(ad.app.errOut) && now != line:
			fmt.Fprintf(ad.app.errOut, "\r\x1b[K%s", printable(now))
		case !terminal(ad.app.errOut) && time.Since(last) >= progressEvery:
			fmt.Fprintln(escaped(ad.app.errOut), now)
			last = time.Now()
		}
		line = now
		select {
		case <-ctx.Done():
			return op, ctx.Err()
		case <-give.C:
			return op, failf(exitTimeout, "timed out waiting; operation %s is still running: flotilla "+
				"operation show %s", op.ID, op.ID)
		case <-poll.C:
		}
		next, err := api.Operation(ctx, op.ID)
		var refused *client.Problem
		switch {
		case err == nil:
			op, answered = next, time.Now()
		case errors.As(err, &refused) && refused.Status == http.StatusNotFound && time.Since(answered) > leftAfter:
			return op, failf(exitFailed, "operation %s no longer exists: the node that ran it has stopped", op.ID)
		case ad.options.Bearer != nil && errors.As(err, &refused) && refused.Code == client.CodeUnauthenticated:
			return op, fmt.Errorf("operation %s continues, but this command cannot follow it: %w", op.ID, err)
		case op.Kind == "restore" && errors.As(err, &refused) && refused.Code == client.CodeUnauthenticated &&
			ad.c.String("token-file") == "":
			return op, failf(exitAuth, "the restore continues, but the admin API now requires one of the backup's API "+
				"keys; to see the result: flotilla operation show %s --token-file FILE", op.ID)
		case leaves && errors.Is(err, client.ErrUnreachable) && time.Since(answered) > leftAfter:
			return op, failf(exitTimeout, "no endpoint responds; node %s exits once it is removed, so "+
				"check on another node: flotilla operation show %s --endpoint URL", op.Node, op.ID)
		} // else a node that does not answer now is asked again
	}
	if terminal(ad.app.errOut) && line != "" {
		fmt.Fprint(ad.app.errOut, "\r\x1b[K")
	}
	return op, nil
}

// endOf says how far an operation came, and why it failed if it did.
func endOf(op *client.Operation) string {
	if op.Progress == "" || op.Error == "" {
		return op.Progress + op.Error
	}
	return op.Progress + "; " + op.Error
}
