package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// A batch of "command send --from" is sent at either limit. The size keeps a request well below what the API accepts.
const (
	commandBatchItems = 1000
	commandBatchBytes = 1 << 20
)

// commandTotals counts each line of a file once.
type commandTotals struct {
	Queued   int `json:"queued"`
	Repeated int `json:"repeated"`
	Failed   int `json:"failed"`
}

// sendCommandFile prints the totals also after an error, because earlier batches have then taken effect.
func sendCommandFile(ctx context.Context, ad *admin) error {
	if ad.c.Args().Present() {
		return usagef("--from takes the clients and IDs from its file")
	}
	for _, flag := range singleCommandFlags() {
		if name := flag.Names()[0]; ad.c.IsSet(name) {
			return usagef("--%s does not apply to --from", name)
		}
	}
	in := ad.app.in
	if name := ad.c.String("from"); name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return usagef("--from: %w", err)
		}
		defer f.Close()
		in = f
	}
	var totals commandTotals
	stopped := totals.sendLines(ctx, ad, linesOf(in))
	raw, err := json.Marshal(totals)
	err = ad.changed(raw, err, fmt.Sprintf("commands: %d queued, %d repeated, %d failed", totals.Queued, totals.Repeated, totals.Failed))
	switch {
	case stopped != nil:
		return fmt.Errorf("%w\nthe file was not sent to its end: it is safe to send all of it again", stopped)
	case totals.Failed > 0:
		return silent(exitFailed)
	}
	return err
}

// sendLines sends one batch at a time, so that the commands of a client keep the order of their lines.
func (t *commandTotals) sendLines(ctx context.Context, ad *admin, next func() ([]byte, error)) error {
	var batch []view.AddressedCommand
	for number, size := 1, 0; ; number++ {
		line, err := ad.app.awaitInput(next)
		switch {
		case err != nil:
			return fmt.Errorf("read line %d: %w", number, err)
		case line == nil:
			return t.send(ctx, ad, batch)
		case len(bytes.TrimSpace(line)) == 0:
			continue
		}
		cmd, err := parseCommandLine(line)
		if err != nil {
			return usagef("line %d: %w", number, err)
		}
		if batch, size = append(batch, cmd), size+len(line); len(batch) == commandBatchItems || size >= commandBatchBytes {
			if err := t.send(ctx, ad, batch); err != nil {
				return err
			}
			batch, size = batch[:0], 0
		}
	}
}

// parseCommandLine refuses unknown fields, because a misplaced expiry_s would leave a command valid for a day.
func parseCommandLine(line []byte) (cmd view.AddressedCommand, err error) {
	dec := json.NewDecoder(bytes.NewReader(line))
	dec.DisallowUnknownFields()
	switch err := dec.Decode(&cmd); {
	case err != nil:
		return cmd, err
	case !json.Valid(line):
		return cmd, errors.New("expected one JSON object")
	case cmd.Client == "" || cmd.ID == "" || cmd.Topic == "":
		return cmd, errors.New("a command needs client, id and topic")
	}
	return cmd, nil
}

func (t *commandTotals) send(ctx context.Context, ad *admin, batch []view.AddressedCommand) error {
	if len(batch) == 0 {
		return nil
	}
	results, err := ad.api.SendCommands(ctx, batch)
	if err != nil {
		return err
	}
	if len(results) != len(batch) {
		return fmt.Errorf("the response has %d results for %d commands", len(results), len(batch))
	}
	for i, res := range results {
		switch failure := commandFailure(res); {
		case failure != "":
			t.Failed++
			fmt.Fprintf(ad.app.errOut, "flotilla: %s\n", printable("command/"+batch[i].Client+"/"+batch[i].ID+" "+failure))
		case res.Status == http.StatusCreated:
			t.Queued++
		default:
			t.Repeated++
		}
	}
	return nil
}

// commandFailure is empty for a command that is pending, or that its client has accepted.
func commandFailure(res view.CommandResult) string {
	switch {
	case res.Problem != nil:
		return fmt.Sprintf("got status %d: %s", res.Status, res.Problem.Detail)
	case res.Receipt != nil && receiptReason(*res.Receipt) != "":
		return receiptState(*res.Receipt)
	}
	return ""
}
