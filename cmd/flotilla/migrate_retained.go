package main

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/migrate/retained"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func (a *app) migrateRetainedCommand() *cli.Command {
	return &cli.Command{
		Name: "retained", Usage: "copy the retained messages of any MQTT broker",
		Description: "The copy keeps the QoS, the properties and the remaining expiry, and can be repeated. It exits\n" +
			"with 1 if a message was not stored, and with 8 if the source may have more than it has sent.\n\n" +
			"  flotilla migrate retained --from mqtt://old.example.net --dry-run\n" +
			"  flotilla migrate retained --from mqtt://old.example.net --to mqtt://n1.example.net -t 'config/#'",
		Flags: brokerPairFlags(
			&cli.BoolFlag{Name: "overwrite", Usage: "replace the target's messages where they differ"},
			&cli.BoolFlag{Name: "dry-run", Usage: "read both brokers and count, without publishing anything"},
		),
		Action: action(0, 0, a.copyRetained),
	}
}

func (a *app) migrateCompareCommand() *cli.Command {
	return &cli.Command{
		Name: "compare", Usage: "compare the retained messages of another broker with those of the cluster",
		Description: "The command exits with 0 if they are equal, with 1 if they differ, and with 8 if a broker may\n" +
			"have more than it has sent. It publishes nothing.\n\n" +
			"  flotilla migrate compare --from mqtt://old.example.net --to mqtt://n1.example.net",
		Flags: brokerPairFlags(
			&cli.BoolFlag{Name: "payload-only", Usage: "ignore QoS, properties and expiry, which a bridge changes"},
		),
		Action: action(0, 0, a.compareRetained),
	}
}

func brokerPairFlags(extra ...cli.Flag) []cli.Flag {
	return slices.Concat([]cli.Flag{
		&cli.StringFlag{Name: "from", Usage: "`URL`: address of the source broker (mqtt, mqtts, ws, wss or quic); required"},
		&cli.StringFlag{Name: "to", Value: defaultBroker, Usage: "`URL`: MQTT address of the target, a Flotilla node"},
		&cli.StringSliceFlag{Name: "topic", Aliases: []string{"t"}, Value: cli.NewStringSlice("#"), KeepSpace: true,
			Usage: "`FILTER`: topic filter; may be repeated"},
	}, extra, []cli.Flag{
		&cli.StringFlag{Name: "from-count", Usage: "`N`: number of the source's retained messages that match the " +
			"filters; the default is to check against its $SYS statistics"},
		&cli.StringFlag{Name: "from-mqtt-version", Value: "5", Usage: "`VERSION`: MQTT version of the source: 3.1, 3.1.1 or 5"},
	}, brokerLoginFlags("from-", "source"), brokerLoginFlags("to-", "target"), []cli.Flag{
		&cli.StringFlag{Name: "settle", Value: "2s", Usage: "`TIME`: pause after which a broker has finished sending"},
		&cli.StringFlag{Name: "timeout", Value: "30s", Usage: "`TIME`: how long to wait for a response or for new statistics"},
		&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Value: "text", Usage: "`FORMAT`: output format: text or json"},
		&cli.BoolFlag{Name: "quiet", Aliases: []string{"q"}, Usage: "suppress progress messages"},
	})
}

func brokerLoginFlags(prefix, side string) []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: prefix + "id", Usage: "`ID`: client ID at the " + side + ", whose session is discarded; the default is random"},
		&cli.StringFlag{Name: prefix + "username", Usage: "`NAME`: user name at the " + side},
		&cli.StringFlag{Name: prefix + "password-file", Usage: "`FILE`: file that contains the password for the " + side},
		&cli.StringFlag{Name: prefix + "cacert", Usage: "`FILE`: CA certificates that verify the " + side + " (PEM)"},
		&cli.StringFlag{Name: prefix + "cert", Usage: "`FILE`: client certificate for the " + side + " (PEM)"},
		&cli.StringFlag{Name: prefix + "key", Usage: "`FILE`: private key of that certificate (PEM)"},
	}
}

// retainedBroker reads the flags of one side, which is "from" or "to".
func (a *app) retainedBroker(c *cli.Context, side string) (*retained.Broker, error) {
	b, url := &retained.Broker{Filters: c.StringSlice("topic")}, c.String(side)
	if url == "" {
		return nil, usagef("%s needs --%s URL", c.Command.HelpName, side)
	}
	_, err := mqttc.ParseURL(url)
	if err != nil {
		return nil, err
	}
	for _, f := range b.Filters {
		if err := router.CheckFilter(f, 0, 0); err != nil {
			return nil, usagef("-t %q: %w", f, err)
		}
		// A shared subscription would take messages away from its members.
		if first, _, _ := strings.Cut(f, "/"); slices.Contains([]string{"$SYS", "$share", "$queue", "$stream"}, first) ||
			router.UnsupportedFilter(f) != nil {
			return nil, usagef("-t %q: %s has no retained messages that can be copied", f, first)
		}
	}
	if b.Settle, err = timeFlag(c, "settle"); err != nil {
		return nil, err
	}
	if b.Timeout, err = timeFlag(c, "timeout"); err != nil {
		return nil, err
	}
	if b.Settle <= 0 || b.Timeout <= 0 {
		return nil, usagef("--settle and --timeout must be positive")
	}
	last := time.Now()
	b.Progress = func(step string, n int) {
		if !c.Bool("quiet") && time.Since(last) >= progressEvery {
			last = time.Now()
			fmt.Fprintf(a.errOut, "flotilla: %s: %s, %d so far\n", printable(url), step, n)
		}
	}
	id := cmp.Or(c.String(side+"-id"), "flotillamigrate"+rand.Text()[:8]) // every broker accepts 23 letters and digits
	b.Options, err = withLoginFlags(c, side+"-", mqttc.Options{URL: url, ClientID: id, Version: mqtt.V5})
	return b, err
}

// brokerPair is what both commands have read.
type brokerPair struct {
	Source *retained.Snapshot `json:"source"`
	Target *retained.Snapshot `json:"target"`
	to     *retained.Broker
}

func (a *app) readBrokerPair(c *cli.Context) (p brokerPair, err error) {
	if format := c.String("output"); format != "text" && format != "json" {
		return p, usagef("--output %s: use text or json", format)
	}
	from, err := a.retainedBroker(c, "from")
	if err != nil {
		return p, err
	}
	if from.Options.Version, err = mqttVersionOf(c, "from-mqtt-version"); err != nil {
		return p, err
	}
	if c.IsSet("from-count") {
		n, err := strconv.Atoi(c.String("from-count"))
		if err != nil || n < 0 {
			return p, usagef("--from-count %q: expected a number of messages", c.String("from-count"))
		}
		from.Count = &n
	}
	if p.to, err = a.retainedBroker(c, "to"); err != nil {
		return p, err
	}
	if from.Options.URL == p.to.Options.URL && from.Options.Username == p.to.Options.Username &&
		c.String("from-cert") == c.String("to-cert") {
		return p, usagef("--from and --to are the same broker, with the same login")
	}
	// The target comes first: the copy treats every later change there as newer than the source's message.
	if p.Target, err = p.to.ReadTarget(c.Context); err != nil {
		return p, brokerSideError(c, "to", err)
	}
	if p.Source, err = from.ReadSource(c.Context); err != nil {
		return p, brokerSideError(c, "from", err)
	}
	return p, nil
}

// brokerSideError names the broker that failed. It avoids exit code 1, which means that the brokers differ.
func brokerSideError(c *cli.Context, side string, err error) error {
	if c.Context.Err() != nil {
		return err
	}
	e := &codedError{code: exitCode(err), err: fmt.Errorf("--%s %s: %w", side, c.String(side), err), usage: c.Command.HelpName}
	switch {
	case errors.Is(err, retained.ErrDenied):
		e.code = exitAuth
	case e.code == exitFailed:
		e.code = exitServer
		if side == "from" && !c.IsSet("from-mqtt-version") {
			e.hint = "if the broker does not support MQTT 5, add --from-mqtt-version 3.1.1"
		}
	}
	return e
}

// incomplete returns an error unless both brokers have sent all their messages.
func (p *brokerPair) incomplete() error {
	switch {
	case !p.Target.Complete:
		return failf(exitGuard, "the target may not have been read completely: %s", p.Target.Reason)
	case !p.Source.Complete:
		return &codedError{
			code: exitGuard, err: fmt.Errorf("the source may not have been read completely: %s", p.Source.Reason),
			hint: "let this user read # and $SYS/#, lift the broker's limits (Mosquitto: max_queued_messages 0), " +
				"or pass the broker's own number with --from-count",
		}
	}
	return nil
}

func (a *app) copyRetained(c *cli.Context) error {
	p, err := a.readBrokerPair(c)
	if err != nil {
		return err
	}
	if !p.Target.Complete {
		return fmt.Errorf("nothing was copied: %w", p.incomplete())
	}
	opt := retained.CopyOptions{Overwrite: c.Bool("overwrite"), DryRun: c.Bool("dry-run")}
	res, err := p.to.Copy(c.Context, p.Source, p.Target, opt)
	if err != nil {
		return fmt.Errorf("the copy is unfinished, and can be repeated: %w", brokerSideError(c, "to", err))
	}
	summary := fmt.Sprintf("%d messages read: %d copied, %d replaced, %d identical, %d kept on the target, %d expired, %d failed",
		p.Source.Messages, res.Copied, res.Replaced, res.Identical, res.Kept, res.Expired, len(res.Failed))
	if opt.DryRun {
		summary = "dry run: " + summary
	}
	err = a.printRetainedReport(c, summary, res.Failed, struct {
		brokerPair
		retained.Result
		DryRun bool `json:"dry_run"`
	}{p, res, opt.DryRun})
	if err = cmp.Or(err, p.incomplete()); err == nil && len(res.Failed) > 0 {
		return failf(exitFailed, "%d of %d messages were not copied", len(res.Failed), p.Source.Messages)
	}
	return err
}

func (a *app) compareRetained(c *cli.Context) error {
	p, err := a.readBrokerPair(c)
	if err != nil {
		return err
	}
	found := retained.Compare(p.Source, p.Target, c.Bool("payload-only"))
	result, outcome := "equal", p.incomplete()
	if outcome != nil {
		result = "unknown"
	} else if len(found) > 0 {
		result, outcome = "different", silent(exitFailed)
	}
	summary := fmt.Sprintf("%s: %d messages read from the source, %d from the target, %d differences",
		result, p.Source.Messages, p.Target.Messages, len(found))
	return cmp.Or(a.printRetainedReport(c, summary, found, struct {
		brokerPair
		Result      string             `json:"result"`
		Differences []retained.Finding `json:"differences"`
	}{p, result, found}), outcome)
}

func (a *app) printRetainedReport(c *cli.Context, summary string, found []retained.Finding, document any) error {
	const maxListed = 20
	if c.String("output") == "json" {
		return writeJSON(a.out, document)
	}
	var rows [][]string
	for _, f := range found[:min(len(found), maxListed)] {
		rows = append(rows, []string{f.Topic, f.Reason})
	}
	if len(found) > maxListed {
		rows = append(rows, []string{"...", fmt.Sprintf("%d more, which -o json lists", len(found)-maxListed)})
	}
	if err := writeRows(a.out, rows); err != nil {
		return err
	}
	_, err := fmt.Fprintln(a.out, summary)
	return err
}
