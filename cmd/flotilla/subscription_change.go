package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func (a *app) subscriptionAdd() *cli.Command {
	return &cli.Command{
		Name: "add", Usage: "subscribe a client to a topic filter", ArgsUsage: "CLIENT FILTER",
		Flags: append(commonFlags(), yesFlag(),
			&cli.UintFlag{Name: "qos", Value: 1, Usage: "`QOS`: maximum QoS: 0, 1 or 2"},
			&cli.BoolFlag{Name: "no-local", Usage: "do not send the client its own messages"},
			&cli.BoolFlag{Name: "retain-as-published", Usage: "keep the retain flag of live messages"},
			&cli.UintFlag{Name: "retain-handling", Usage: "`N`: send retained messages: 0 always, 1 only if the " +
				"subscription is new, 2 never"},
			&cli.UintFlag{Name: "subscription-id", Usage: "`N`: Subscription Identifier for an MQTT 5 client"},
			&cli.StringFlag{Name: "strategy", Usage: "`STRATEGY`: how a shared subscription chooses a member: " +
				"round_robin, sticky or hash_topic"},
			&cli.StringFlag{Name: "keep", Usage: "`TIME`: how long a shared subscription keeps its queue without members"},
			&cli.IntFlag{Name: "partitions", Usage: "`N`: number of queues of a new shared subscription"}),
		Description: "The client must be connected or have a persistent session. Its ACL and limits apply. The\n" +
			"command returns when the subscription is in effect on every node.\n\n" +
			"  flotilla subscription add dev-7 'firmware/v2/#'\n" +
			"  flotilla subscription add worker-3 '$share/billing/orders/#' --qos 2",
		Action: a.call(2, 2, func(ctx context.Context, ad *admin) error {
			sub, err := newSubscription(ad.c)
			if err != nil {
				return err
			}
			out, err := ad.api.AddSubscription(ctx, ad.c.Args().First(), sub)
			verb := "created"
			if out.Existed {
				verb = "replaced"
			}
			return ad.changedSession(out, err, fmt.Sprintf("subscription/%s/%s %s with QoS %d", out.ClientID, out.Filter, verb, out.QoS))
		}),
	}
}

// newSubscription reads the arguments and flags of subscription add.
func newSubscription(c *cli.Context) (view.NewSubscription, error) {
	for _, f := range []struct {
		name string
		most uint
	}{{"qos", 2}, {"retain-handling", 2}, {"subscription-id", mqtt.MaxRemaining}} {
		if n := c.Uint(f.name); n > f.most {
			return view.NewSubscription{}, usagef("--%s %d: use 0 to %d", f.name, n, f.most)
		}
	}
	sub := view.NewSubscription{
		Filter: c.Args().Get(1), QoS: byte(c.Uint("qos")), NoLocal: c.Bool("no-local"), RetainAsPublished: c.Bool("retain-as-published"),
		RetainHandling: byte(c.Uint("retain-handling")), SubscriptionID: uint32(c.Uint("subscription-id")),
		AtMostOnce: c.Uint("qos") == 0,
	}
	share := view.ShareOptions{Strategy: c.String("strategy"), Partitions: c.Int("partitions")}
	if c.IsSet("keep") {
		keep, err := config.ParseDuration(c.String("keep"))
		if err != nil {
			return sub, usagef("--keep: %w", err)
		}
		share.KeepS = new(uint32(min(wholeSeconds(keep), math.MaxUint32)))
	}
	if share != (view.ShareOptions{}) {
		sub.Share = &share
	}
	return sub, nil
}

func (a *app) subscriptionRemove() *cli.Command {
	return &cli.Command{
		Name: "rm", Usage: "unsubscribe a client from a topic filter", ArgsUsage: "CLIENT FILTER", Flags: append(commonFlags(), yesFlag()),
		Description: "Messages that are already in the session queue stay there. MQTT has no packet that tells\n" +
			"the client, so it may subscribe again.\n\n" +
			"  flotilla subscription rm dev-7 'firmware/v2/#'",
		Action: a.call(2, 2, func(ctx context.Context, ad *admin) error {
			id, filter := ad.c.Args().First(), ad.c.Args().Get(1)
			ad.askFirst(ad.confirm, "Unsubscribe %s from %s?", id, filter)
			out, err := ad.api.RemoveSubscription(ctx, id, filter)
			return ad.changedSession(out, err, fmt.Sprintf("subscription/%s/%s removed", id, out.Filter))
		}),
	}
}

func (a *app) sessionPurge() *cli.Command {
	return &cli.Command{
		Name: "purge", Usage: "drop the messages in a session's queue", ArgsUsage: "ID",
		Flags: append(commonFlags(), yesFlag(),
			&cli.StringFlag{Name: "seq", Usage: "drop only the message with sequence number `N`, as session inbox lists it"}),
		Description: "The session, its subscriptions and its connection stay. In-flight messages are not sent\n" +
			"again. Messages of shared subscriptions and unfinished QoS 2 handshakes remain in the queue.\n\n" +
			"  flotilla session purge dev-7\n" +
			"  flotilla session purge dev-7 --seq 12",
		Action: a.call(1, 1, func(ctx context.Context, ad *admin) error {
			id := ad.c.Args().First()
			if ad.c.IsSet("seq") {
				return ad.purgeMessage(ctx, id, ad.c.String("seq"))
			}
			ad.askFirst(ad.confirm, "Drop the queued messages of session %s?", id)
			out, err := ad.api.PurgeInbox(ctx, id)
			return ad.changedSession(out, err, fmt.Sprintf("session/%s purged: %d dropped, %d remaining", id, out.Purged, out.Remaining))
		}),
	}
}

func (ad *admin) purgeMessage(ctx context.Context, id, number string) error {
	seq, err := strconv.ParseUint(number, 10, 63)
	if err != nil || seq == 0 {
		return usagef("--seq %q: use a number from the column SEQ of flotilla session inbox", number)
	}
	ad.askFirst(ad.confirm, "Drop message %d of session %s?", seq, printable(id))
	out, err := ad.api.PurgeInboxMessage(ctx, id, seq)
	return ad.changedSession(out, err, fmt.Sprintf("message/%s/%d dropped, %d remaining", id, seq, out.Remaining))
}

// changedSession is changed for a typed result, and for a line that contains a client ID or a filter.
func (ad *admin) changedSession(result any, err error, line string) error {
	if err != nil {
		return err
	}
	raw, err := json.Marshal(result)
	return ad.changed(raw, err, printable(line))
}
