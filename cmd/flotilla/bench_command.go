package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"runtime/debug"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/internal/bench"
)

func (a *app) benchCommand() *cli.Command {
	def := bench.DefaultConfig()
	kind := func(name, usage, example string, publishers, subscribers, topics int, fn func(context.Context, bench.Config) (*bench.Report, error)) *cli.Command {
		return &cli.Command{
			Name: name, Usage: usage, Description: example, Flags: benchFlags(def, publishers, subscribers, topics),
			Action: action(0, 0, func(c *cli.Context) error { return a.bench(c, fn) }),
		}
	}
	pubsub := func(mode string) func(context.Context, bench.Config) (*bench.Report, error) {
		return func(ctx context.Context, cfg bench.Config) (*bench.Report, error) {
			return bench.PubSub(ctx, mode, cfg)
		}
	}
	shared := func(ctx context.Context, cfg bench.Config) (*bench.Report, error) {
		cfg.Share = true
		return bench.PubSub(ctx, "share", cfg)
	}
	return &cli.Command{
		Name: "bench", Usage: "measure the throughput, latency and message loss of an MQTT broker", Category: categoryMQTT,
		Subcommands: []*cli.Command{
			kind("pubsub", "publish and subscribe on a set of topics",
				"The command exits with 1 if an acknowledged message is lost. It assigns connections to the\n"+
					"brokers round-robin, with subscribers offset by one so that messages travel between nodes.\n\n"+
					"  flotilla bench pubsub --qos 1 --publishers 4 --subscribers 4 --topics 4 --durable --duration 30s\n"+
					"  flotilla bench pubsub -b mqtt://127.0.0.1:1883,mqtt://127.0.0.1:1884 --rate 500/s -o json", 1, 1, 1, pubsub("pubsub")),
			asFleet(kind("fleet", "simulate many devices, each with one message in flight and a persistent "+
				"subscriber",
				"This is the pubsub benchmark with different defaults. --publishers also sets the number of\n"+
					"subscribers and topics.\n\n"+
					"  flotilla bench fleet --publishers 5000 --duration 30s", 1000, 1000, 1000, pubsub("fleet"))),
			kind("fanout", "send from one publisher to many subscribers of one topic",
				"  flotilla bench fanout --subscribers 1000 --rate 100/s", 1, 100, 1, pubsub("fanout")),
			kind("fanin", "send from many publishers, each on its own topic, to one subscriber",
				"  flotilla bench fanin --publishers 100 --topics 100 --qos 1 --rate 10000/s", 100, 1, 100, pubsub("fanin")),
			withPartitions(kind("share", "distribute messages across the members of a shared subscription",
				"All subscribers join one shared subscription per topic, so each message goes to one of them.\n"+
					"The report checks ordering per member, and counts a message as duplicated if more than one\n"+
					"member received it. The command exits with 1 if an acknowledged message is lost.\n\n"+
					"  flotilla bench share --qos 1 --publishers 4 --subscribers 8 --durable --rate 2000/s --duration 30s\n"+
					"  flotilla bench share --qos 1 --publishers 8 --topics 256 --partitions 8 --durable", 1, 8, 1, shared)),
			kind("connect", "open connections and keep them open",
				"The command measures the time from dial to CONNACK, and closes the connections --duration\n"+
					"after it started. Unlike in the idle benchmark, the clients do not subscribe.\n"+
					"--subscribers sets the number of connections.\n\n"+
					"  flotilla bench connect --subscribers 10000 --rate 1000/s --duration 30s", 0, 1000, 1, bench.Connect),
			kind("retained", "publish retained messages and read them back with a wildcard subscription",
				"  flotilla bench retained --topics 10000 --subscribers 3 --qos 1", 1, 1, 1000, bench.Retained),
			kind("backlog", "queue messages for offline persistent sessions, then reconnect and receive them",
				"This benchmark always uses persistent sessions, and raises --qos 0 to QoS 1.\n\n"+
					"  flotilla bench backlog --publishers 4 --subscribers 4 --topics 4 --count 200000", 1, 1, 1, bench.Backlog),
			kind("idle", "hold idle connections that send only keep-alive pings",
				"The command exits with 1 if a connection fails. Each connection needs a file descriptor and\n"+
					"a local port. One source address has about 28,000 ports, so use --sources to connect from\n"+
					"several loopback addresses.\n\n"+
					"  flotilla bench idle --subscribers 15000 --durable --keep-alive 60s --duration 60s --sources 2", 0, 1000, 1, bench.Idle),
			a.benchReconnectCommand(),
			a.benchHabitCommand(),
			a.benchTableCommand(),
		},
	}
}

// withPartitions adds the flag that only the share benchmark has.
func withPartitions(cmd *cli.Command) *cli.Command {
	cmd.Flags = append(cmd.Flags, &cli.IntFlag{Name: "partitions", Usage: "`N`: use one shared subscription with " +
		"this many partitions for all topics; 0 uses one shared subscription per topic"})
	return cmd
}

// asFleet gives a command the defaults of a fleet.
func asFleet(cmd *cli.Command) *cli.Command {
	for _, flag := range cmd.Flags {
		switch f := flag.(type) {
		case *cli.IntFlag:
			if f.Name == "qos" || f.Name == "window" {
				f.Value = 1
			}
		case *cli.BoolFlag:
			f.Value = f.Value || f.Name == "durable"
		}
	}
	cmd.Before = func(c *cli.Context) (err error) {
		for _, name := range []string{"subscribers", "topics"} {
			if !c.IsSet(name) {
				err = errors.Join(err, c.Set(name, c.String("publishers")))
			}
		}
		return err
	}
	return cmd
}

// benchTableCommand lays reports side by side.
func (a *app) benchTableCommand() *cli.Command {
	return &cli.Command{
		Name: "table", Usage: "compare the benchmark reports of several brokers", ArgsUsage: "DIR",
		Description: "The command reads reports named DIR/BROKER--WORKLOAD.json, as written by flotilla bench -o\n" +
			"json, and prints a Markdown table.\n\n" +
			"  flotilla bench pubsub --qos 1 -o json > out/flotilla--qos1.json\n" +
			"  flotilla bench pubsub --qos 1 -b mqtt://127.0.0.1:1884 -o json > out/mosquitto--qos1.json\n" +
			"  flotilla bench table --first flotilla out",
		Flags: []cli.Flag{&cli.StringFlag{Name: "first", Usage: "`BROKER[,BROKER...]`: brokers to list first, in this order"}},
		Action: action(1, 1, func(c *cli.Context) error {
			t, err := bench.ReadTable(c.Args().First(), strings.Split(c.String("first"), ","))
			if err != nil {
				return failf(exitFailed, "%w", err)
			}
			return t.Print(a.out)
		}),
	}
}

func benchFlags(def bench.Config, publishers, subscribers, topics int) []cli.Flag {
	return mqttFlags(
		qosFlag(0),
		&cli.IntFlag{Name: "publishers", Value: publishers, Usage: "`N`: number of publishers"},
		&cli.IntFlag{Name: "subscribers", Value: subscribers, Usage: "`N`: number of subscribers"},
		&cli.IntFlag{Name: "topics", Value: topics, Usage: "`N`: number of topics"},
		&cli.IntFlag{Name: "size", Value: def.Size, Usage: "`BYTES`: payload size, at least 28"},
		&cli.StringFlag{Name: "payload", Value: bench.PayloadText, Usage: "`KIND`: payload after the first 28 bytes: " +
			"text (repetitive), json (like telemetry) or random (incompressible)"},
		&cli.IntFlag{Name: "window", Value: def.Window, Usage: "`N`: QoS 1 and 2 publishes in flight per publisher"},
		&cli.IntFlag{Name: "receive-maximum", Usage: "`N`: Receive Maximum of each subscriber (MQTT 5); 0 " +
			"means 65535"},
		&cli.StringFlag{Name: "rate", Value: "0", Usage: "`RATE`: total publish rate, or connection rate for " +
			"connect and idle, for example 500/s; 0 means unlimited"},
		&cli.StringFlag{Name: "duration", Value: "10s", Usage: "`TIME`: how long to publish, or to hold the " +
			"connections for connect and idle"},
		&cli.Uint64Flag{Name: "count", Usage: "`N`: stop after this many messages in total; 0 means no limit"},
		&cli.StringFlag{Name: "warmup", Value: "0", Usage: "`TIME`: initial period to exclude from the latency results"},
		&cli.StringFlag{Name: "drain", Value: "5s", Usage: "`TIME`: after publishing, stop once no message " +
			"has arrived for this long"},
		&cli.BoolFlag{Name: "durable", Usage: "use persistent sessions"},
		&cli.StringFlag{Name: "keep-alive", Value: "30s", Usage: "`TIME`: MQTT keep alive of all connections"},
		&cli.IntFlag{Name: "connecting", Value: def.Connecting, Usage: "`N`: concurrent connection attempts (connect and idle only)"},
		&cli.IntFlag{Name: "sources", Usage: "`N`: number of local IP addresses to connect from, starting at 127.0.0.2; 0 " +
			"lets the system choose"},
		&cli.BoolFlag{Name: "retain", Usage: "set the retain flag"},
		idPrefixFlag(),
		&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Value: "text", Usage: "`FORMAT`: output format: text or json"},
		&cli.BoolFlag{Name: "quiet", Usage: "do not print progress"},
	)
}

func idPrefixFlag() cli.Flag {
	return &cli.StringFlag{Name: "id-prefix", Usage: "`NAME`: use this name instead of a random one in client IDs, topics and " +
		"shared subscriptions, so that runs use the same shards; messages left by an earlier run with it distort the results"}
}

func idPrefixOf(c *cli.Context) (string, error) {
	prefix := c.String("id-prefix")
	if strings.ContainsAny(prefix, "/+#") {
		return "", usagef("--id-prefix %s: use a name without /, + and #", prefix)
	}
	return prefix, nil
}

// benchMemory keeps the collector quiet: the generator shares the machine with
// what it measures.
const benchMemory = 400

func (a *app) bench(c *cli.Context, fn func(context.Context, bench.Config) (*bench.Report, error)) error {
	cfg, err := a.benchConfig(c)
	if err != nil {
		return err
	}
	format := c.String("output")
	if format != "text" && format != "json" {
		return usagef("--output %s: use text or json", format)
	}
	defer debug.SetGCPercent(debug.SetGCPercent(benchMemory))
	rep, err := fn(c.Context, cfg)
	if errors.Is(err, bench.ErrPlan) {
		return &codedError{code: exitUsage, err: err}
	}
	if err != nil {
		return err
	}
	if err := a.printBenchReport(format, rep); err != nil {
		return err
	}
	if c.Context.Err() != nil {
		return silent(exitInterrupted)
	}
	if !rep.OK() {
		return failf(exitFailed, "%d acknowledged messages were lost, %d connections failed", rep.Lost, rep.Failed)
	}
	return nil
}

func (a *app) benchConfig(c *cli.Context) (bench.Config, error) {
	cfg := bench.DefaultConfig()
	var err error
	if cfg.URLs, err = brokers(c); err != nil {
		return cfg, err
	}
	opt, err := mqttOptions(c)
	if err != nil {
		return cfg, err
	}
	cfg.Version, cfg.Username, cfg.Password, cfg.TLS = opt.Version, opt.Username, opt.Password, opt.TLS
	if cfg.QoS, err = qosOf(c); err != nil {
		return cfg, err
	}
	cfg.Publishers, cfg.Subscribers, cfg.Topics = c.Int("publishers"), c.Int("subscribers"), c.Int("topics")
	cfg.Size, cfg.Window, cfg.Count = c.Int("size"), c.Int("window"), c.Uint64("count")
	cfg.Payload = c.String("payload")
	cfg.Sources, cfg.Connecting, cfg.Partitions = c.Int("sources"), c.Int("connecting"), c.Int("partitions")
	if n := c.Int("receive-maximum"); n < 0 || n > 65535 {
		return cfg, usagef("--receive-maximum %d: use 0 to 65535", n)
	}
	cfg.ReceiveMaximum = uint16(c.Int("receive-maximum"))
	cfg.Durable, cfg.Retain = c.Bool("durable"), c.Bool("retain")
	if cfg.IDPrefix, err = idPrefixOf(c); err != nil {
		return cfg, err
	}
	if cfg.Rate, err = benchRate(c, "rate"); err != nil {
		return cfg, err
	}
	for flag, at := range map[string]*time.Duration{"duration": &cfg.Duration, "warmup": &cfg.Warmup, "drain": &cfg.Drain, "keep-alive": &cfg.KeepAlive} {
		if *at, err = timeFlag(c, flag); err != nil {
			return cfg, err
		}
	}
	a.benchProgress(c, &cfg)
	return cfg, nil
}

// benchProgress shows one line that is written over on a terminal, else a line
// every five seconds.
func (a *app) benchProgress(c *cli.Context, cfg *bench.Config) {
	cfg.Log = func(line string) { fmt.Fprintf(escaped(a.errOut), "flotilla: %s\n", line) }
	if c.Bool("quiet") {
		return
	}
	tty := terminal(a.errOut)
	calls := 0
	cfg.Progress = func(p bench.Progress) {
		calls++
		line := fmt.Sprintf("%s %s: sent %d, acked %d, received %d, in %.0f/s, out %.0f/s",
			p.Elapsed.Round(time.Second), p.Phase, p.Sent, p.Acked, p.Received, p.RateIn, p.RateOut)
		switch {
		case tty:
			fmt.Fprintf(a.errOut, "\r\x1b[K%s", line)
		case calls%5 == 0:
			fmt.Fprintln(a.errOut, line)
		}
	}
}

// benchRate reads a rate flag, in which a plain number means per second.
func benchRate(c *cli.Context, flag string) (int, error) {
	text := c.String(flag)
	if last := text[max(len(text)-1, 0):]; last >= "0" && last <= "9" && text != "0" {
		text += "/s"
	}
	rate, err := config.ParseRate(text)
	if err != nil {
		return 0, usagef("--%s: %w", flag, err)
	}
	return rate, nil
}

func (a *app) printBenchReport(format string, rep interface{ Print(io.Writer) error }) error {
	if format != "json" {
		return rep.Print(a.out)
	}
	enc := json.NewEncoder(escapedJSON(a.out))
	enc.SetIndent("", "  ")
	return enc.Encode(rep)
}
