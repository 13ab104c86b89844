package main

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const receiptWaitHelp = "With --wait, the exit code is 0 only if the client has acknowledged and accepted the command.\n" +
	"It is 7 if the command is still pending, and 1 for every other state.\n\n"

func (a *app) deviceCommand() *cli.Command {
	return &cli.Command{
		Name: "command", Usage: "send commands to devices, and read their receipts", Category: categoryMQTT,
		Subcommands: []*cli.Command{{
			Name: "send", Usage: "queue a command for one client, or many from a file", ArgsUsage: "CLIENT ID",
			Flags: append(append(commonFlags(), singleCommandFlags()...),
				&cli.StringFlag{Name: "from", Usage: "`FILE`: send the commands in this file instead, one JSON object on each line; - reads stdin"}),
			Description: "The client needs a session, but no subscription. An ID is queued only once, so it is safe to\n" +
				"repeat this on any node. The exit code is 8 if the ID has another content, and 1 if the\n" +
				"command has already failed, for example because the client has no session.\n\n" + receiptWaitHelp +
				"  flotilla command send charger-7 start-41 -t chargers/7/cmd -m START --expiry 2m --wait 30s\n" +
				"  flotilla command send --from rollout.jsonl\n\n" +
				"Each line for --from is an item of POST /api/v1/commands. The commands that are refused or\n" +
				"have already failed are named on stderr, and the exit code is then 1.\n\n" +
				`  {"client": "charger-7", "id": "fw-2", "topic": "firmware", "payload": "v2"}`,
			Action: a.call(0, 2, sendCommand),
		}, {
			Name: "show", Usage: "show the receipt of a command", ArgsUsage: "CLIENT ID", Flags: append(commonFlags(), receiptWaitFlag()),
			Description: receiptWaitHelp + "  flotilla command show charger-7 start-41 --wait 0s    # checks the state without waiting",
			Action:      a.call(2, 2, showReceipt),
		}, {
			Name: "cancel", Usage: "cancel a pending command", ArgsUsage: "CLIENT ID", Flags: commonFlags(),
			Description: "The exit code is 0 only if the client never gets the command, and 1 if it has it or may have\n" +
				"it. An unknown ID gets a receipt too, so that a request that is still on its way queues nothing.",
			Action: a.call(2, 2, cancelCommand),
		}, {
			Name: "ls", Usage: "list the receipts of a client's commands, by ID", ArgsUsage: "CLIENT", Flags: listFlags(selectFlag()),
			Description: "A client never gets an undelivered command, and may have an unconfirmed one.\n\n" +
				"  flotilla command ls charger-7 --filter state=pending --sort created_at",
			Action: a.call(1, 1, listReceipts),
		}},
	}
}

// singleCommandFlags are the flags of send that do not apply to --from.
func singleCommandFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "topic", Aliases: []string{"t"}, Usage: "`TOPIC`: topic that the client sees"},
		&cli.StringFlag{Name: "message", Aliases: []string{"m"}, Usage: "`TEXT`: payload"},
		&cli.StringFlag{Name: "file", Aliases: []string{"f"}, Usage: "`FILE`: read the payload from this file; - reads stdin"},
		&cli.StringSliceFlag{Name: "property", Aliases: []string{"D"}, Usage: "`NAME=VALUE`: MQTT 5 property: content-type, " +
			"response-topic, correlation-data, payload-format or user.NAME; may be repeated"},
		&cli.StringFlag{Name: "expiry", Usage: "`TIME`: do not send the command after this time; 1d if omitted, and at most 30d"},
		receiptWaitFlag(),
	}
}

func receiptWaitFlag() cli.Flag {
	return &cli.StringFlag{Name: "wait", Usage: "`TIME`: wait up to this long for a final state"}
}

func sendCommand(ctx context.Context, ad *admin) error {
	if ad.c.IsSet("from") {
		return sendCommandFile(ctx, ad)
	}
	if ad.c.NArg() != 2 || ad.c.String("topic") == "" || ad.c.IsSet("message") == ad.c.IsSet("file") {
		return usagef("command send needs CLIENT ID, -t TOPIC and one of -m TEXT and -f FILE, or else --from FILE")
	}
	wait, err := timeFlag(ad.c, "wait")
	if err != nil {
		return err
	}
	cmd, err := ad.app.commandOfFlags(ad.c)
	if err != nil {
		return err
	}
	r, _, err := ad.api.SendCommand(ctx, ad.c.Args().Get(0), ad.c.Args().Get(1), cmd)
	if err == nil && r.State == view.CommandPending && wait > 0 {
		r, err = ad.api.Receipt(ctx, r.Client, r.ID, wait)
	}
	if err != nil {
		return err
	}
	if err := ad.saidReceipt(r); err != nil || r.State == view.CommandPending && !ad.c.IsSet("wait") {
		return err
	}
	return deliveryError(r)
}

func (a *app) commandOfFlags(c *cli.Context) (view.Command, error) {
	m, expiryS, hasExpiry, err := messageProperties(c.StringSlice("property"))
	if err != nil {
		return view.Command{}, err
	}
	cmd := view.Command{Topic: c.String("topic"), Properties: view.Properties{
		ContentType: m.ContentType, ResponseTopic: m.ResponseTopic, PayloadIsUTF8: m.PayloadIsUTF8,
		CorrelationBase64: base64.StdEncoding.EncodeToString(m.Correlation), User: map[string]string{},
	}}
	for _, p := range m.UserProperties {
		if _, repeated := cmd.Properties.User[p.Key]; repeated {
			return cmd, usagef("-D user.%s: a command can have each user property only once", p.Key)
		}
		cmd.Properties.User[p.Key] = p.Value
	}
	if c.IsSet("expiry") {
		expiry, err := timeFlag(c, "expiry")
		if err != nil {
			return cmd, err
		}
		expiryS, hasExpiry = uint32(min(math.Ceil(expiry.Seconds()), math.MaxUint32)), true
	}
	if hasExpiry {
		cmd.Properties.ExpiryS = &expiryS
	}
	next, err := a.payloads(c)
	if err != nil {
		return cmd, err
	}
	payload, err := next()
	cmd.PayloadBase64 = base64.StdEncoding.EncodeToString(payload)
	return cmd, err
}

func showReceipt(ctx context.Context, ad *admin) error {
	wait, err := timeFlag(ad.c, "wait")
	if err != nil {
		return err
	}
	r, err := ad.api.Receipt(ctx, ad.c.Args().Get(0), ad.c.Args().Get(1), wait)
	if err != nil {
		return err
	}
	raw, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("encode the receipt: %w", err)
	}
	if err := printOne(ad, raw, receiptName(r)); err != nil || !ad.c.IsSet("wait") {
		return err
	}
	return deliveryError(r)
}

func cancelCommand(ctx context.Context, ad *admin) error {
	r, err := ad.api.CancelCommand(ctx, ad.c.Args().Get(0), ad.c.Args().Get(1))
	if err != nil {
		return err
	}
	if err := ad.saidReceipt(r); err != nil || r.State == view.CommandUndelivered {
		return err
	}
	return failf(exitFailed, "it is too late to cancel: the command is %s", receiptState(r))
}

func listReceipts(ctx context.Context, ad *admin) error {
	columns := []column[view.Receipt]{
		{"ID", false, func(r view.Receipt) string { return r.ID }},
		{"STATE", false, func(r view.Receipt) string { return r.State }},
		{"REASON", false, func(r view.Receipt) string { return dash(receiptReason(r)) }},
		{"CREATED", false, func(r view.Receipt) string { return since(&r.CreatedAt) }},
		{"EXPIRES", true, func(r view.Receipt) string { return since(r.ExpiresAt) }},
		{"ENDED", true, func(r view.Receipt) string { return since(r.EndedAt) }},
		{"TOPIC", false, func(r view.Receipt) string { return dash(r.Topic) }},
	}
	fetch := func(ctx context.Context) (client.List[json.RawMessage], error) {
		return ad.list(ctx, client.One(client.PathSessions, ad.c.Args().First())+"/commands", ad.query(), optionalFields[view.Receipt]())
	}
	if ad.c.Bool("watch") {
		return watchList(ctx, ad, fetch, receiptName, columns)
	}
	list, err := fetch(ctx)
	if err != nil {
		return err
	}
	return printList(ad, list, receiptName, columns)
}

func (ad *admin) saidReceipt(r view.Receipt) error {
	raw, err := json.Marshal(r)
	return ad.changed(raw, err, receiptName(r)+" "+receiptState(r))
}

// deliveryError returns nil only if the client has acknowledged the command with a code that means success.
func deliveryError(r view.Receipt) error {
	switch {
	case r.State == view.CommandPending:
		return failf(exitTimeout, "the command is still pending, and stays queued")
	case r.State == view.CommandDelivered && receiptReason(r) == "":
		return nil
	}
	return failf(exitFailed, "the command is %s", receiptState(r))
}

func receiptName(r view.Receipt) string { return "command/" + r.Client + "/" + r.ID }

// receiptReason says why a command has failed. It is empty for one that is pending or accepted.
func receiptReason(r view.Receipt) string {
	if r.ReasonCode != nil && mqtt.ReasonCode(*r.ReasonCode).Failed() {
		return fmt.Sprintf("refused with 0x%02x", *r.ReasonCode)
	}
	return r.Reason
}

func receiptState(r view.Receipt) string {
	if reason := receiptReason(r); reason != "" {
		return r.State + " (" + reason + ")"
	}
	return r.State
}
