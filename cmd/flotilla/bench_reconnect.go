package main

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"runtime/debug"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/internal/bench/reconnect"
)

const benchReconnectDescription = `Each device connects with a persistent session and a retained will, subscribes to cmd/ID/# and
fleet/cmd, and retains "online" on status/ID. It is then ready, and publishes to telemetry/ID on a
timer, all at QoS 1. After a failure it retries on another address. Workers share the telemetry.
In --username, {n} is replaced by the device's number, starting at 0.
With --load, the report includes the latency from publish to PUBACK and from publish to a worker.

With --hold stdin, the fleet runs until the input is closed. Each input line names the fault that
follows. An empty line waits until all devices are ready again and checks their retained status.

The command exits with 1 if a device does not become ready, if its retained status does not end as
"online", or if an acknowledged message reaches no worker. Use a test broker: the retained messages
and the sessions remain after the run.

  flotilla bench reconnect --devices 10000
  flotilla bench reconnect -b mqtt://127.0.0.1:1883,mqtt://127.0.0.1:1884 --hold 2m
  flotilla bench reconnect --devices 1000 --interval 2s --load 30000/s`

func (a *app) benchReconnectCommand() *cli.Command {
	return &cli.Command{
		Name: "reconnect", Usage: "connect a whole fleet at once and measure how it recovers from faults and overload",
		Description: benchReconnectDescription, Action: action(0, 0, a.benchReconnect),
		Flags: mqttFlags(
			&cli.IntFlag{Name: "devices", Value: 1000, Usage: "`N`: number of devices"},
			&cli.IntFlag{Name: "workers", Value: 4, Usage: "`N`: number of workers that share the telemetry"},
			&cli.BoolFlag{Name: "no-share", Usage: "give each worker its own devices, for brokers without shared subscriptions"},
			&cli.StringFlag{Name: "rate", Value: "0", Usage: "`RATE`: arrival rate of the devices, for example 200/s; 0 starts all at once"},
			&cli.BoolFlag{Name: "clean", Usage: "use clean sessions for the devices"},
			&cli.BoolFlag{Name: "retained-config", Usage: "retain a configuration that each device must receive to be ready"},
			&cli.IntFlag{Name: "commands", Usage: "`N`: queue this many commands that each device must receive to be ready"},
			&cli.StringFlag{Name: "keep-alive", Value: "60s", Usage: "`TIME`: MQTT keep alive of all connections"},
			&cli.StringFlag{Name: "give-up", Value: "30s", Usage: "`TIME`: how long a connecting device waits for each response"},
			&cli.StringFlag{Name: "retry", Value: "1s-3s", Usage: "`TIME[-TIME]`: range of the random delay before a retry; 0 retries at once"},
			&cli.StringFlag{Name: "interval", Value: "30s", Usage: "`TIME`: telemetry interval of each device"},
			&cli.IntFlag{Name: "size", Value: 100, Usage: "`BYTES`: payload size, at least 8"},
			&cli.IntFlag{Name: "window", Value: 16, Usage: "`N`: messages in flight per device; a device with a full window skips messages"},
			&cli.StringFlag{Name: "load", Value: "0", Usage: "`RATE`: total telemetry rate to offer for --load-time once all devices are ready"},
			&cli.StringFlag{Name: "load-time", Value: "15s", Usage: "`TIME`: duration of --load"},
			&cli.StringFlag{Name: "hold", Value: "0", Usage: "`TIME`: how long to keep the ready fleet running while you inject faults, or stdin"},
			&cli.StringFlag{Name: "timeout", Value: "2m", Usage: "`TIME`: how long to wait until all devices are ready or latency is normal"},
			&cli.StringFlag{Name: "drain", Value: "10s", Usage: "`TIME`: fail the final checks after this long without progress"},
			&cli.IntFlag{Name: "processes", Usage: "`N`: number of processes; 0 uses as many as the file descriptor limit requires"},
			idPrefixFlag(),
			&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Value: "text", Usage: "`FORMAT`: output format: text or json"},
			&cli.BoolFlag{Name: "quiet", Usage: "do not print progress"},
			&cli.BoolFlag{Name: "child", Hidden: true, Usage: "run devices for a parent process"},
		),
	}
}

func (a *app) benchReconnect(c *cli.Context) error {
	defer debug.SetGCPercent(debug.SetGCPercent(benchMemory))
	ctx, cancel := context.WithCancel(c.Context)
	defer cancel()
	if c.Bool("child") {
		return reconnect.Serve(ctx, a.in, a.out)
	}
	cfg, err := reconnectConfig(c)
	if err != nil {
		return err
	}
	format := c.String("output")
	if format != "text" && format != "json" {
		return usagef("--output %s: use text or json", format)
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	env := reconnect.Env{Progress: a.errOut, Child: func() *exec.Cmd {
		cmd := exec.Command(self, "bench", "reconnect", "--child")
		cmd.Stderr = a.errOut
		return cmd
	}}
	if c.Bool("quiet") {
		env.Progress = io.Discard
	}
	if c.String("hold") == "stdin" {
		env.Faults = faultNames(ctx, a.in)
	}
	rep, err := reconnect.Run(ctx, cfg, env)
	if errors.Is(err, reconnect.ErrConfig) {
		return &codedError{code: exitUsage, err: err}
	}
	if err != nil {
		return err
	}
	if err := a.printBenchReport(format, rep); err != nil {
		return err
	}
	if ctx.Err() != nil {
		return silent(exitInterrupted)
	}
	if problems := rep.Problems(); len(problems) > 0 {
		return failf(exitFailed, "%s", strings.Join(problems, "; "))
	}
	return nil
}

// faultNames delivers the lines of in. A read of the standard input cannot be interrupted, so the goroutine
// may last until the process exits.
func faultNames(ctx context.Context, in io.Reader) <-chan string {
	names := make(chan string)
	go func() {
		defer close(names)
		for lines := bufio.NewScanner(in); lines.Scan(); {
			select {
			case names <- lines.Text():
			case <-ctx.Done():
				return
			}
		}
	}()
	return names
}

func reconnectConfig(c *cli.Context) (reconnect.Config, error) {
	opt, err := mqttOptions(c)
	if err != nil {
		return reconnect.Config{}, err
	}
	cfg := reconnect.Config{
		Version: opt.Version, Username: opt.Username, Password: opt.Password,
		CACert: c.String("cacert"), Cert: c.String("cert"), Key: c.String("key"),
		Devices: c.Int("devices"), Workers: c.Int("workers"), Processes: c.Int("processes"),
		Clean: c.Bool("clean"), RetainedConfig: c.Bool("retained-config"), Commands: c.Int("commands"),
		Size: c.Int("size"), Window: c.Int("window"), NoShare: c.Bool("no-share"),
	}
	if cfg.URLs, err = brokers(c); err != nil {
		return cfg, err
	}
	if cfg.Prefix, err = idPrefixOf(c); err != nil {
		return cfg, err
	}
	if cfg.Rate, err = benchRate(c, "rate"); err != nil {
		return cfg, err
	}
	if cfg.Load, err = benchRate(c, "load"); err != nil {
		return cfg, err
	}
	times := map[string]*time.Duration{
		"keep-alive": &cfg.KeepAlive, "give-up": &cfg.GiveUp, "interval": &cfg.Interval,
		"load-time": &cfg.LoadTime, "timeout": &cfg.Timeout, "drain": &cfg.Drain,
	}
	if c.String("hold") != "stdin" {
		times["hold"] = &cfg.Hold
	}
	for flag, at := range times {
		if *at, err = timeFlag(c, flag); err != nil {
			return cfg, err
		}
	}
	shortest, longest, isRange := strings.Cut(c.String("retry"), "-")
	if !isRange {
		longest = shortest
	}
	if cfg.RetryMin, err = config.ParseDuration(shortest); err == nil {
		cfg.RetryMax, err = config.ParseDuration(longest)
	}
	if err != nil {
		return cfg, usagef("--retry: %w", err)
	}
	return cfg, nil
}
